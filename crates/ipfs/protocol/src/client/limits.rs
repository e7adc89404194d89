//! Limits on the number of elements in a request, a response or a status.

/// The maximum number of blocks in a request, and in a response.
pub const BLOCKS_MAX: usize = 1_024;

/// The maximum number of groups in a [`NodeStatus`](crate::client::NodeStatus), and of members in a group.
pub const STATUS_ROWS_MAX: usize = 16;

/// The longest name of a release in a [`NodeStatus`](crate::client::NodeStatus), in bytes.
pub const RELEASE_BYTES_MAX: usize = 64;
