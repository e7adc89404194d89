//! Fences a running node that meets members of another history of the same cluster.
//!
//! Two clusters can have the same id, and neither counts the other's nodes as members. The one that the operator didn't
//! intend must stop acknowledging writes:
//!
//! - [`second_cluster`]: it was bootstrapped on empty volumes while members of the first one were out of reach.
//! - [`undone_recovery`]: it comes from a forced recovery that the operator has undone.
//!
//! Both use the stored fence of a removed node. Its reporter is then no member of the node's own configuration, which is
//! how `status` tells the cases apart.

pub(crate) mod former_members;
pub(crate) mod second_cluster;
pub(crate) mod undone_recovery;
