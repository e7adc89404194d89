//! Connections between nodes, from the first datagram to the last frame.

pub(crate) mod backoff;
pub(crate) mod bulk_lane;
pub(crate) mod connect_failure;
pub(crate) mod dialling;
pub(crate) mod handshake;
pub(crate) mod link;
pub(crate) mod liveness;
pub(crate) mod pairing;
