//! The node's use of a bucket. `blockraft-cold` decides; these files connect it with the node's parts.

pub(crate) mod admin;
pub(crate) mod bucket;
pub(crate) mod cache;
mod counting_store;
pub(crate) mod fence;
pub(crate) mod host;
mod pacing;
pub(crate) mod stop_notice;
