//! Limits on the number of elements in a request, an answer or a status.

/// The most blocks in a request, and in an answer.
pub const BLOCKS_MAX: usize = 1_024;

/// The most groups in a [`NodeStatus`](crate::client::NodeStatus), and the most members in a group.
pub const STATUS_ROWS_MAX: usize = 16;

/// The longest name of a release in a [`NodeStatus`](crate::client::NodeStatus), in bytes.
pub const RELEASE_BYTES_MAX: usize = 64;
