//! Snapshot transfers between members.
//!
//! A member that lacks compacted entries asks the leader for one chunk after the other. Both ends keep the snapshot in
//! a file. The leader keeps all later entries until the member has caught up, so the snapshot is still useful after a
//! long transfer.
//!
//! With files, memory use stays bounded, a slow receiver doesn't hold a view of the application open, and `restore` sees only
//! verified bytes. The receiver renames the file to `snapshot` before it calls `restore`, so after a crash it restores again and
//! reconciles its log. It abandons the transfer if another leader supplies the entries.

pub(crate) mod export;
pub(crate) mod gate;
pub(crate) mod import;
