//! Writes: from a client's call to the entry in the log.

pub(crate) mod distance;
pub(crate) mod late_puts;
pub(crate) mod once;
pub(crate) mod put_timer;
pub(crate) mod register;
pub(crate) mod rounds;
pub mod session;
pub mod verifier;
pub(crate) mod writer;
