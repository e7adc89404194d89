//! The MFS root: a reference, and the pin that protects its target.
//!
//! From `ClusterVersion::Requests` on, three rules protect the content from garbage collection, whichever command is
//! applied:
//!
//! 1. The reference moves only to a root with a complete pin named [`MFS_PIN`].
//! 2. That pin isn't released while the reference points to its root.
//! 3. The command that moves the reference to another root also begins the release of the old pin.
//!
//! So a node may safely try to release any pin of that name at any time, such as the pin of a change that a crash left
//! behind.

use serde::{Deserialize, Serialize};

use crate::dag::node_id::DagNodeId;
use crate::pins::label::Label;
use crate::references::reference::{ReferenceChange, ReferenceTarget};
use crate::references::reserved::ReservedReferenceKind;

/// A new MFS root, with the links that its pin needs.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MfsCommit {
    /// The MFS root that the changes were applied to; `None` if MFS has never been changed.
    pub expected: Option<ReferenceTarget>,
    /// The new root.
    pub root: ReferenceTarget,
    /// The new blocks, each with its links.
    pub links: Vec<(DagNodeId, Vec<DagNodeId>)>,
}

impl MfsCommit {
    /// Creates a commit that moves the MFS root from `expected` to `root`.
    #[must_use]
    pub const fn new(
        expected: Option<ReferenceTarget>,
        root: ReferenceTarget,
        links: Vec<(DagNodeId, Vec<DagNodeId>)>,
    ) -> Self {
        Self { expected, root, links }
    }

    /// The compare-and-swap on the MFS reference that this commit makes.
    #[must_use]
    pub fn change(&self) -> ReferenceChange {
        let expected = self.expected.clone();
        let target = Some(self.root.clone());
        ReferenceChange { name: Label::mfs_reference(), expected, target }
    }
}

/// The reference that points to the MFS root.
pub const MFS_REFERENCE: &str = ReservedReferenceKind::MfsRoot.prefix();

/// The name of MFS pins. Pin listings, and unpinning by root CID, skip these pins. A command line can't contain the
/// name's first byte (NUL), so no user's pin has this name.
pub const MFS_PIN: &str = "\0blockraft/files";

impl Label {
    /// [`MFS_REFERENCE`] as a label.
    #[must_use]
    pub fn mfs_reference() -> Self {
        Self::new(MFS_REFERENCE).expect("the name fits into a label")
    }

    /// [`MFS_PIN`] as a label.
    #[must_use]
    pub fn mfs_pin() -> Self {
        Self::new(MFS_PIN).expect("the name fits into a label")
    }
}
