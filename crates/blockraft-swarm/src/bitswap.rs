//! Bitswap 1.2: wants and blocks, on streams that each go one way.

mod burst;
pub(crate) mod connection_slots;
pub(crate) mod exchange;
pub(crate) mod inbox;
pub(crate) mod lanes;
pub(crate) mod ledger;
pub(crate) mod liveness;
pub(crate) mod message;
pub(crate) mod outbound_stream;
pub(crate) mod peer;
pub(crate) mod protocol;
pub(crate) mod receive_budget;
pub(crate) mod requester;
pub(crate) mod responder;
pub(crate) mod shared_budget;
pub(crate) mod wants;
