//! A broken rule, with evidence.

use serde::Serialize;

use crate::files::operation::Operation;

#[derive(Debug, Serialize)]
pub(crate) struct Violation<'a> {
    pub(crate) kind: Kind,
    /// The offending operation comes last.
    pub(crate) evidence: Vec<&'a Operation>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    /// An acknowledged pin is gone without a removal.
    PinLost,
    /// A pin exists without a request, or after its removal.
    PinUnexplained,
    /// A pinned tree can't be read.
    GraphLost,
    /// An upload lost blocks inside its import.
    UploadLost,
    /// A success with other bytes or another root.
    WrongContent,
    ReferenceNotLinearizable,
    /// An unknown outcome, though the node and a quorum were up.
    NeedlessUnknown,
    /// The healed cluster fails a request.
    Unanswered,
    GarbageStays,
    ImportStays,
}

impl Kind {
    pub(crate) fn shown_by<'a>(self, evidence: impl IntoIterator<Item = &'a Operation>) -> Violation<'a> {
        Violation { kind: self, evidence: evidence.into_iter().collect() }
    }
}
