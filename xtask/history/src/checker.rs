//! Four checkers of a history.
//!
//! They share no code, so that a bug in one checker doesn't hide a bug in the store.
//!
//! | checker | input | finds |
//! |---|---|---|
//! | [`never_deleted`] | blocks without any attempted delete | an acknowledged block that is absent later |
//! | [`linearizable`] | each block's writes and up-to-date responses, without their positions | any response that no order of the operations explains |
//! | [`positions`] | only positions | outcomes that contradict the log, a log that contradicts time |
//! | [`confirmed`] | the blocks and positions in responses to reads | a block that a client saw deleted and sees again; a client or a node taken back in time |
//!
//! Bytes that do not match their multihash are a violation in any response. Operations with an unknown outcome stay
//! unknown: they excuse every effect that they may have had, at any later time.

pub mod confirmed;
pub mod linearizable;
pub mod never_deleted;
pub mod positions;

mod finding;
mod register;
mod verdict;

pub use finding::{Fault, Finding};
pub use register::{FinalState, Search, Step, Transition, search};
pub use verdict::{Verdict, check};
