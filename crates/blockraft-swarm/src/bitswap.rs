//! Bitswap 1.2: wants and blocks, on streams that each go one way.

pub(crate) mod answers;
pub(crate) mod asking;
mod burst;
pub(crate) mod exchange;
pub(crate) mod inbox;
pub(crate) mod intake;
pub(crate) mod lanes;
pub(crate) mod ledger;
pub(crate) mod message;
pub(crate) mod outlet;
pub(crate) mod peer;
pub(crate) mod places;
pub(crate) mod protocol;
pub(crate) mod pulse;
pub(crate) mod room;
pub(crate) mod wants;
