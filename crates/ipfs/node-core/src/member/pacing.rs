//! Decisions that trade a short wait or a longer way for less work. The caller passes the time.
//!
//! The module is public only for the node and the simulator, and may change in any release.

pub mod inlining;
pub mod notices;
pub mod rounds;
