//! The Bitswap 1.2 protocol, which exchanges wants and blocks over one-way streams.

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
