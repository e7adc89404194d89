//! Policies that accept a short delay or a longer path in exchange for less work. The caller passes in the time.
//!
//! The module is public only for the node and the simulator, and may change in any release.

pub mod inlining;
pub mod notices;
pub mod rounds;
