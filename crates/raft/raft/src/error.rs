//! Why a request failed, or a member stopped.

use core::error::Error as StdError;
use core::fmt;
use std::io;
use std::sync::Arc;

use blockraft_driver::{RestoreFailure, StopReason};
use blockraft_log::{CompactError, DataDamageError, LoadError, ReadError};
use blockraft_transport::Transport;
use blockraft_types::NodeId;

/// Why a request failed, or a member stopped. The text includes all causes.
///
/// A failed command has no effect, now or later, unless the kind is [`ErrorKind::Unknown`].
#[derive(Clone)]
pub struct Error {
    kind: ErrorKind,
    text: Arc<str>,
}

/// The kinds of errors, grouped by how the caller can react.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// No majority responded in time, or the member is [superseded](crate::RaftNode::superseded_by). Repeat the
    /// request, here or at another member.
    Unavailable,
    /// The command may have taken effect, or may still do so, but at most once. A retry would be executed as a separate
    /// command.
    Unknown,
    /// The command has more than [`COMMAND_BYTES_MAX`](crate::COMMAND_BYTES_MAX) bytes.
    TooLarge,
    /// The request or an option is wrong, or the block store rejects the block.
    Invalid,
    /// The member was shut down.
    Stopped,
    /// The member's storage, transport or application failed. Fix the cause, and start the member again.
    ///
    /// `snapshot`, `backup` and `compare_replicas` also return this kind for a failure that leaves the member running.
    Failed,
    /// The member's data is lost, damaged, rolled back, or in use twice. Replace it by a member with a new id.
    ///
    /// That covers its log, snapshot, identity and replicated block list. A damaged block is repaired instead.
    DataLost,
    /// The member was removed from its group.
    Removed,
    /// A member runs a version of the program that doesn't know this request. Repeat it once all members are upgraded.
    ///
    /// A member whose program is too old for its group also stops with this kind.
    Unsupported,
    /// Another call changed the voters during [`set_voters`](crate::RaftNode::set_voters). A retry would override it.
    Conflict,
    /// The block store of this member or of a voter is full, or the volume of its block list nearly is. Reads and
    /// removals still work. Puts and commands that enlarge the state work again once there is space.
    ///
    /// A start, a snapshot or a backup also fails with this kind if the disk is full, and a member stops with it if it can't
    /// write its log. Free some space, and repeat the call or start the member again.
    StorageFull,
}

impl Error {
    /// Creates the error of a stopped member. `blockraft-raft-blocks` needs it, because its reads can outlast their
    /// member.
    #[doc(hidden)]
    #[must_use]
    pub fn stopped() -> Self {
        ErrorKind::Stopped.saying("this member has stopped")
    }

    /// Returns the kind of this error.
    #[must_use]
    pub const fn kind(&self) -> ErrorKind {
        self.kind
    }
}

impl ErrorKind {
    #[doc(hidden)]
    #[must_use]
    pub fn saying(self, text: impl fmt::Display) -> Error {
        Error { kind: self, text: text.to_string().into() }
    }

    /// Creates an error whose text is `what`, followed by `cause` and its sources. If `self` is
    /// [`Failed`](Self::Failed), the kind is derived [from the causes](Self::of_causes) instead.
    #[doc(hidden)]
    #[must_use]
    pub fn because(self, what: impl fmt::Display, cause: &(dyn StdError + 'static)) -> Error {
        let kind = if self == Self::Failed { Self::of_causes(cause) } else { self };
        let causes = core::iter::successors(Some(cause), |cause| (*cause).source());
        kind.saying(causes.fold(what.to_string(), |text, cause| format!("{text}: {cause}")))
    }

    /// Classifies `error` by its chain of causes: returns `DataLost` or `StorageFull` for the outermost cause that
    /// indicates one of them, and otherwise `Failed`.
    #[doc(hidden)]
    #[must_use]
    pub fn of_causes(error: &(dyn StdError + 'static)) -> Self {
        core::iter::successors(Some(error), |cause| next_cause(*cause)).find_map(kind_of).unwrap_or(Self::Failed)
    }
}

/// Like `Error::source`, but also returns the error that an `io::Error` or an `Arc` holds, which `source` skips.
fn next_cause<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a (dyn StdError + 'static)> {
    if let Some(held) = find::<io::Error>(error).and_then(io::Error::get_ref) {
        return Some(held);
    }
    match error.downcast_ref::<Arc<dyn StdError + Send + Sync>>() {
        Some(held) => Some(&**held),
        None => error.source(),
    }
}

fn kind_of(cause: &(dyn StdError + 'static)) -> Option<ErrorKind> {
    let is_damage = cause.is::<DataDamageError>()
        || matches!(find(cause), Some(ReadError::Damaged { .. }))
        || matches!(find(cause), Some(LoadError::Damaged { .. }))
        || matches!(find(cause), Some(CompactError::Damaged { .. }))
        || matches!(find(cause), Some(StopReason::LogContradicted { .. }));
    if is_damage {
        return Some(ErrorKind::DataLost);
    }
    if let Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded) = find(cause).map(io::Error::kind) {
        return Some(ErrorKind::StorageFull);
    }
    find(cause).map(Error::kind).filter(|kind| matches!(kind, ErrorKind::DataLost | ErrorKind::StorageFull))
}

fn find<'a, E: StdError + 'static>(cause: &'a (dyn StdError + 'static)) -> Option<&'a E> {
    cause.downcast_ref().or_else(|| cause.downcast_ref::<Arc<E>>().map(Arc::as_ref))
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}: {}", self.kind, self.text)
    }
}

impl StdError for Error {}

/// Returns a function for `map_err` that prefixes an error with `what`, and derives [its kind](ErrorKind::of_causes)
/// from its causes.
pub fn failed<E: StdError + 'static>(what: impl fmt::Display) -> impl FnOnce(E) -> Error {
    move |cause| ErrorKind::Failed.because(what, &cause)
}

pub(crate) fn unavailable() -> Error {
    ErrorKind::Unavailable.saying(
        "no answer in time: a majority of the members must be up and connected (all, for a new group), and this member must \
         have joined and caught up",
    )
}

/// Creates the error for a member that is fenced because member `by` reports it as removed. `kind` is
/// [`ErrorKind::Unavailable`] or [`ErrorKind::Unknown`].
pub(crate) fn superseded(kind: ErrorKind, by: NodeId) -> Error {
    let outcome = if kind == ErrorKind::Unknown { "the command may have taken effect, but " } else { "" };
    kind.saying(format_args!(
        "{outcome}member {by} reports that this member was removed from the group: use member {by}. If it was \
         recovered by mistake, stop it, and restart this member with `lift_fence`"
    ))
}

pub(crate) fn removed() -> Error {
    ErrorKind::Removed.saying("this member was removed from its group")
}

/// Creates an [`ErrorKind::DataLost`] error about the storage at `location`, with advice on how to replace the member.
#[must_use]
pub fn lost(location: impl fmt::Display, what: impl fmt::Display) -> Error {
    ErrorKind::DataLost.saying(format_args!("{location}: {what}; {REPLACE}"))
}

/// Creates the error for a member that can't start because its log is unreadable, or doesn't match the stored state.
pub(crate) fn unrestorable(location: impl fmt::Display, failure: &RestoreFailure) -> Error {
    match failure {
        RestoreFailure::Gap { applied, .. }
        | RestoreFailure::AppliedBeyondLog { applied, .. }
        | RestoreFailure::Conflict { applied } => {
            lost(location, format_args!("the stored state, at entry {}, doesn't fit the log", applied.index))
        }
        RestoreFailure::Inconsistent { .. } | RestoreFailure::Unreadable { source: ReadError::Damaged { .. }, .. } => {
            lost(location, failure)
        }
        _ => ErrorKind::Failed.because(location, failure),
    }
}

const REPLACE: &str = "if the member's newest data is gone, call `remove_member` with its id at another member; \
    then start it in an empty directory under a new id, and call `add_member` with that id";

/// Why `transport` can't connect to `node`, in parentheses after a space. Empty if the transport doesn't know.
pub(crate) fn cause_in_parentheses(transport: &dyn Transport, node: NodeId) -> String {
    transport.connect_error(node).map(|cause| format!(" ({cause})")).unwrap_or_default()
}
