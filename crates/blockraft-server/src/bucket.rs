//! How a server reaches the bucket of its cluster.

mod threads;
pub(crate) mod key_file;
pub(crate) mod opener;
