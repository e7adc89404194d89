//! Shared holds: one record protects (*holds*) a DAG node on behalf of all the recursive pins that cover it.
//!
//! A [share](share::DagNodeHoldRecord) lists the *referrers* of its DAG node: the held parents, and the pins with that
//! root. A new pin stops at DAG nodes that are *whole*, meaning that their entire subgraph is held, and a release stops
//! at DAG nodes with another referrer. So both cost only the difference between two versions of a DAG.
//!
//! These invariants hold between any two commands:
//!
//! 1. A held DAG node is a referrer of each of its links.
//! 2. All DAG nodes below a whole DAG node are held.
//! 3. A share without a referrer is on the frontier of a pin that is being released.
//!
//! Hashes can't form a cycle. If false links were recorded that do, the blocks of the cycle stay held after a release.

pub(crate) mod ancestry;
pub(crate) mod measure;
pub(crate) mod public;
pub(crate) mod share;
pub(crate) mod step;
pub(crate) mod view;
