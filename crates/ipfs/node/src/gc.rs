//! Garbage collection, and the imports that protect blocks from it.

pub(crate) mod continuous;
pub(crate) mod import;
pub(crate) mod import_watch;
pub(crate) mod pause;
pub(crate) mod policy;
pub(crate) mod renewals;
pub(crate) mod scoped_import;
pub(crate) mod sweep;
