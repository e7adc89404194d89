//! Limits on the number of elements in a request, a response or a status.

/// The maximum number of blocks in a request, and in a response.
pub const BLOCKS_MAX: usize = 1_024;

/// The maximum number of Raft groups listed in a [`NodeStatus`](crate::client::NodeStatus), and of members listed per
/// group.
pub const STATUS_ROWS_MAX: usize = 16;

/// The maximum length of the release name in a [`NodeStatus`](crate::client::NodeStatus), in bytes.
pub const RELEASE_BYTES_MAX: usize = 64;
