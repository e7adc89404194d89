//! Reads: read indexes, look-ups in the catalog, and the bytes of blocks.

pub(crate) mod batch;
mod cold;
pub(crate) mod disk_stall;
mod local_copy;
pub(crate) mod read_error;
pub(crate) mod reader;
pub(crate) mod uptime;
