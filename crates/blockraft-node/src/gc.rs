//! Garbage collection, and the imports that protect blocks from it.

pub mod collection;
pub mod collection_policy;
pub mod import;
pub mod import_watch;
pub(crate) mod owner_garbage;
pub(crate) mod pause;
pub(crate) mod paused_imports;
pub(crate) mod renewals;
pub(crate) mod scoped_import;
pub(crate) mod sweep;
