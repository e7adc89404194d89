//! Fences a running node when it detects a second, diverged cluster with the same cluster id.
//!
//! Two clusters can have the same id, and neither counts the other's nodes as members. The one that the operator didn't
//! intend must stop acknowledging writes:
//!
//! - [`second_cluster`]: it was bootstrapped on empty volumes while members of the first one were out of reach.
//! - [`undone_recovery`]: it comes from a forced recovery that the operator has undone.
//!
//! Both store the same fence as a removed node does. Here, though, the node that caused the fence isn't in this node's
//! own configuration, which is how `status` tells these cases from a removal.

pub(crate) mod former_members;
pub(crate) mod second_cluster;
pub(crate) mod undone_recovery;
