//! How a server reaches the bucket of its cluster.

pub(crate) mod key_file;
pub(crate) mod opener;
mod threads;
