//! Snapshots between members.
//!
//! A member that lacks compacted entries asks the leader for one chunk after the other. Both ends keep the snapshot in a
//! file. The leader keeps all later entries until the member has caught up, so a long transfer is never in vain.

pub(crate) mod export;
pub(crate) mod gate;
pub(crate) mod import;
