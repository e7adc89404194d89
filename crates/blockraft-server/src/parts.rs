//! The four parts of a node, default or custom, and the safety rules around custom parts.

pub(crate) mod custom;
pub(crate) mod file_watch;
pub(crate) mod record;
pub(crate) mod stores;
