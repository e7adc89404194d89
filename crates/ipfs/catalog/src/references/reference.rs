//! Named references to CIDs.

use blockraft_blocks::cid::ParseCidError;
use blockraft_blocks::{Cid, HashCode, Multihash};
use blockraft_types::Position;
use serde::{Deserialize, Serialize};

use crate::pins::label::Label;
use crate::references::reserved::ReservedReferenceKind;

/// A named reference to a CID.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Reference {
    /// The CID that the reference points to.
    pub target: ReferenceTarget,
    /// The position of the log entry that set the reference to its current CID.
    pub set: Position,
    /// The previous CIDs with the entries that set them, newest first: at most [`HISTORY_MAX`].
    pub history: Vec<(ReferenceTarget, Position)>,
}

/// The CID that a reference points to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "Vec<u8>", try_from = "Vec<u8>")]
pub struct ReferenceTarget(pub Cid);

/// A change of a reference, carried out only if the reference has the expected value.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReferenceChange {
    /// The name of the reference.
    pub name: Label,
    /// The CID before the change; `None` if the reference must not exist.
    pub expected: Option<ReferenceTarget>,
    /// The CID after the change; `None` deletes the reference and its history.
    pub target: Option<ReferenceTarget>,
}

impl Reference {
    /// Returns the updated reference after the entry at `position` has set it to `target`. The previous target moves
    /// into the history.
    pub(crate) fn moved(before: Option<Self>, target: ReferenceTarget, position: Position) -> Self {
        let mut history = Vec::new();
        if let Some(Self { target, set, history: older }) = before {
            history.push((target, set));
            history.extend(older);
            history.truncate(HISTORY_MAX);
        }
        Self { target, set: position, history }
    }
}

impl Label {
    /// The prefix of each [`times_reference`](Self::times_reference).
    pub const TIMES_PREFIX: &str = ReservedReferenceKind::ReferenceTimes.prefix();

    /// The name of the companion reference that records when this reference was changed; `None` for a reserved
    /// reference.
    ///
    /// Each of its targets, current or previous, is a [record](ReferenceTarget::record) of two `u64`: the log index of a change,
    /// and its time in seconds since 1970. A change may have no record.
    #[must_use]
    pub fn times_reference(&self) -> Option<Self> {
        if ReservedReferenceKind::covers(self.as_str()) {
            return None;
        }
        // Hash this reference's name, because a name of maximum length would leave no space for `TIMES_PREFIX`.
        Self::new(format!("{}{}", Self::TIMES_PREFIX, Multihash::of(HashCode::Sha2_256, self.as_str().as_bytes()))).ok()
    }
}

impl From<ReferenceTarget> for Vec<u8> {
    fn from(ReferenceTarget(cid): ReferenceTarget) -> Self {
        cid.to_bytes()
    }
}

impl TryFrom<Vec<u8>> for ReferenceTarget {
    type Error = ParseCidError;

    fn try_from(bytes: Vec<u8>) -> Result<Self, ParseCidError> {
        Cid::from_bytes(&bytes).map(Self)
    }
}

/// The maximum number of previous CIDs of a reference.
pub const HISTORY_MAX: usize = 8;
