//! Tiered storage on a node. The `tiering` module of `blockraft-node-core` makes the decisions; these modules connect
//! it to the node's parts.

pub(crate) mod admin;
pub(crate) mod bucket;
pub(crate) mod cache;
mod counting_store;
pub(crate) mod fence;
pub(crate) mod host;
mod pacing;
pub(crate) mod stop_notice;
