//! The interface between a member and an external block store: the replicated state only lists the blocks, and the
//! store keeps their bytes.
//!
//! `blockraft-raft-blocks` implements it, and its crate documentation has the safety argument. An application that only uses
//! such a store needs nothing but [`ExternalData::wrap`](data::ExternalData::wrap).

mod admission;
pub(crate) mod attachment;
pub(crate) mod command;
pub(crate) mod data;
mod growth;
pub(crate) mod lookup;
pub(crate) mod peers;
pub(crate) mod report;
pub(crate) mod responder;
pub(crate) mod salvage;
pub(crate) mod store;
