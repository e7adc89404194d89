//! Shared holds: the recursive pins hold each vertex once, however many of them cover the vertex.
//!
//! A [share](share::SharedHold) names the *referrers* of its vertex: the held parents, and the pins with that root. A new pin
//! stops at subgraphs that are held as a whole, and a release stops at vertices with another referrer. So both cost only
//! the difference between two versions of a graph.
//!
//! These invariants hold between any two commands:
//!
//! 1. A held vertex is a referrer of each of its links.
//! 2. All vertices below a whole vertex are held.
//! 3. A share without a referrer is on the frontier of a pin that is being released.
//!
//! Hashes can't form a cycle. If false links were recorded that do, the blocks of the cycle stay held after a release.

pub(crate) mod ancestry;
pub(crate) mod measure;
pub(crate) mod public;
pub(crate) mod share;
pub(crate) mod step;
pub(crate) mod view;
