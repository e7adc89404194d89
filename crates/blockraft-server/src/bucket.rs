//! How a server reaches the bucket of its cluster.

mod aside;
pub(crate) mod key_file;
pub(crate) mod opener;
