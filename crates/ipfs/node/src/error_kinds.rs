//! Maps this crate's errors to an `ErrorKind`.

use std::error::Error;

use blockraft_blocks::error_kind::ErrorKind::{
    self, Conflict, Expired, Failed, Forbidden, Invalid, MissingBlock, NotFound, QuotaExceeded, Stopped, TimedOut,
    Unavailable, Unknown, Unsupported,
};
use blockraft_blocks::error_kinds;
use blockraft_blocks::internal::first_kind;
use blockraft_node_core::member::write_error::{NotProposedReason, WriteError};

use crate::charge_error::QuotaChargeError;
use crate::gc::import::ImportError;
use crate::gc::sweep::GcPageError;
use crate::members_error::MembersError;
use crate::mfs::root::NodeMfsError;
use crate::owners::OwnerError;
use crate::pins::dag::{PinError, RecordLinksError};
use crate::pins::pin_request::PinRequestError;
use crate::pins::references::{PublishError, ReferenceError};
use crate::read::read_error::ReadError;
use crate::swarm::fetch_requests::FetchError;
use crate::swarm::traits::{SwarmError, SwarmErrorKind};
use crate::tiering::admin::BucketError;

/// Classifies an error by searching its chain of causes for a node error, which may be wrapped in an error of
/// `blockraft-files`, for example.
///
/// The result is [`Failed`] if neither the error nor any of its causes comes from a node or from `blockraft-files`.
#[must_use]
pub fn error_kind(error: &(dyn Error + 'static)) -> ErrorKind {
    first_kind(error, |cause| {
        listed_kind(cause)
            .or_else(|| cause.downcast_ref().map(WriteError::kind))
            .or_else(|| cause.downcast_ref().map(members_kind))
            .or_else(|| blockraft_files::internal::known_kind(cause))
    })
}

impl SwarmErrorKind {
    /// An error of this kind, with the text of `error` and of its causes.
    pub fn from_error(self, error: &(dyn Error + 'static)) -> SwarmError {
        let causes = core::iter::successors(Some(error), |&error| error.source()).map(ToString::to_string);
        let message = causes.filter(|cause| !cause.is_empty()).collect::<Vec<_>>().join(": ");
        SwarmError { kind: self, message, cause: error_kind(error) }
    }
}

const fn members_kind(error: &MembersError) -> ErrorKind {
    match error {
        MembersError::Refused(_) => Invalid,
        MembersError::LastCopy { .. } | MembersError::CopiesUnconfirmed { .. } => Failed,
        MembersError::Stopping => Stopped,
        // The outcome is unknown, because a membership change that has begun continues by itself.
        MembersError::NotYet { .. } => Unknown,
    }
}

/// Derives the error kind of a failed fetch from its message. The catalog stores only that text, which another member
/// of any release may have written.
fn stored_failure_kind(reason: &str) -> ErrorKind {
    if reason.ends_with(&NotProposedReason::DiskFull.to_string()) { ErrorKind::StorageFull } else { Failed }
}

error_kinds! {
    BucketError {
        Self::NotAttached | Self::OtherBucket { .. } | Self::AwaitsAdoption | Self::Outdated => Conflict,
        Self::Moving { .. } | Self::LaterState { .. } | Self::OldClusterRuns => Conflict,
        Self::LongAddress | Self::NoSpace { .. } => Invalid,
        Self::Unusable { .. } | Self::NoCopy { .. } => Failed,
        Self::Silent { .. } => Unavailable,
        // `Unavailable` is used for failed reads and writes alike, so the outcome is unknown: a write may have taken
        // effect.
        Self::Unavailable { .. } => Unknown,
    }
    QuotaChargeError {
        Self::UsedUp { .. } | Self::OverQuota | Self::QuotaExceeded { .. } => QuotaExceeded,
        Self::TooMuchGarbage | Self::GarbageDelayed => QuotaExceeded,
        Self::Read(error) => error.kind(),
        Self::Write(error) => error.kind(),
        Self::Foreign(_) => Failed,
        Self::Contended => Conflict,
        Self::Ended | Self::OwnerAbsent => Forbidden,
        Self::Stopping => Stopped,
    }
    GcPageError {
        Self::Held | Self::Pinning => Unavailable,
        Self::Suspect => Failed,
        Self::Write(error) => error.kind(),
        Self::Read(error) => error.kind(),
    }
    FetchError {
        Self::Off => Unsupported,
        Self::Origin { .. } => Invalid,
        Self::Failed { reason } => stored_failure_kind(reason),
        Self::Stopping => Stopped,
        Self::Pin(error) => error.kind(),
    }
    NodeMfsError {
        Self::Change(error) => error_kind(error),
        Self::Pin(error) => error.kind(),
        Self::Read(error) => error.kind(),
        Self::Write(error) => error.kind(),
        Self::Contended => Conflict,
    }
    ImportError {
        Self::TooMany => Unavailable,
        Self::Expired => Expired,
        Self::Write(error) => error.kind(),
    }
    RecordLinksError {
        Self::Absent => MissingBlock,
        Self::TooManyCodecs => Conflict,
        Self::Write(error) => error.kind(),
    }
    PinRequestError {
        Self::NameTaken(_) | Self::KeyTaken | Self::TooMuchMeta => Invalid,
        Self::OtherMeta(_) => Conflict,
        Self::Fetch(error) => error.kind(),
        Self::Pin(error) => error.kind(),
        Self::Read(error) => error.kind(),
        Self::Write(error) => error.kind(),
    }
    OwnerError {
        Self::InUse | Self::HasToken(_) => Conflict,
        Self::Rights => Invalid,
        Self::Write(error) => error.kind(),
    }
    PinError {
        Self::Incomplete { .. } => MissingBlock,
        Self::TooLarge | Self::Links { .. } | Self::Options { .. } => Invalid,
        Self::TooManyCodecs | Self::OtherNotes | Self::PinnedRecursively | Self::NoSuccessor | Self::Kept => Conflict,
        Self::Gone { .. } => NotFound,
        Self::OverQuota => QuotaExceeded,
        Self::OwnerAbsent | Self::NotAllowed => Forbidden,
        Self::Write(error) => error.kind(),
        Self::Read(error) => error.kind(),
        Self::Import(error) => error.kind(),
    }
    PublishError {
        Self::ImportExpired => Expired,
        Self::PinAbsent => NotFound,
        Self::PinIncomplete => MissingBlock,
        Self::ReferenceDiffers => Conflict,
        Self::NotAllowed => Forbidden,
        Self::Write(error) => error.kind(),
    }
    ReadError {
        Self::NotConfirmed { .. } => TimedOut,
        Self::NoCopy { .. } | Self::Bucket { .. } => Unavailable,
        Self::Storage { .. } => Failed,
        Self::Stopping => Stopped,
    }
    ReferenceError {
        Self::Differs { .. } => Conflict,
        Self::NotPinned => Invalid,
        Self::Write(error) => error.kind(),
    }
    SwarmError {
        Self { kind: SwarmErrorKind::Invalid, .. } => Invalid,
        Self { kind: SwarmErrorKind::Off, .. } => Unsupported,
        Self { kind: SwarmErrorKind::Absent, .. } => NotFound,
        Self { kind: SwarmErrorKind::Unreachable, .. } => Unavailable,
        Self { kind: SwarmErrorKind::Failed, cause, .. } => *cause,
    }
}

#[cfg(test)]
mod tests {
    use std::io;
    use std::time::Duration;

    use blockraft_blocks::error_kind::ErrorKind;
    use blockraft_files::mfs::MfsError;
    use blockraft_files::{AddError, BlockAccessError};
    use blockraft_node_core::member::write_error::{NotProposedReason, WriteError};

    use super::error_kind;
    use crate::mfs::root::NodeMfsError;
    use crate::pins::dag::PinError;
    use crate::pins::pin_request::PinRequestError;
    use crate::swarm::traits::SwarmErrorKind;

    #[test]
    fn the_kind_of_a_failed_write_shows_through_every_wrapper() {
        for (reason, kind) in
            [(NotProposedReason::DiskFull, ErrorKind::StorageFull), (NotProposedReason::NoLeader, ErrorKind::TimedOut)]
        {
            let write = WriteError::NotProposed { within: Duration::from_secs(1), reason, leader: None };
            let access = BlockAccessError::new("putting blocks", PinError::from(write.clone()));
            assert_eq!(PinRequestError::from(PinError::from(write.clone())).kind(), kind);
            assert_eq!(SwarmErrorKind::Failed.from_error(&write).kind(), kind);
            assert_eq!(NodeMfsError::from(MfsError::from(access.clone())).kind(), kind);
            assert_eq!(error_kind(&AddError::from(access)), kind);
        }
    }

    #[test]
    fn the_wording_of_a_foreign_error_gives_it_no_kind() {
        let foreign =
            BlockAccessError::new("putting blocks", io::Error::other(NotProposedReason::DiskFull.to_string()));
        assert_eq!(error_kind(&foreign), ErrorKind::Failed);
    }
}
