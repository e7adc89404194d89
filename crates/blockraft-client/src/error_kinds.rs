//! Classifies this crate's errors by `ErrorKind`.

use std::error::Error;

use blockraft_blocks::error_kind::ErrorKind::{
    self, Conflict, Expired, Failed, Forbidden, Invalid, MissingBlock, NotFound, StorageFull, TimedOut, Unknown,
    Unreachable, Unsupported,
};
use blockraft_blocks::error_kinds;
use blockraft_blocks::internal::first_kind;
use blockraft_protocol::client::swarm::SwarmFailureKind;
use blockraft_protocol::client::{GiveUpReason, Refusal, RetryLaterReason};

use crate::bucket::BucketError;
use crate::client::ConnectError;
use crate::credentials_dir::{LoadCredentialsError, SaveCredentialsError};
use crate::delete::outcome::DeleteError;
use crate::get::GetError;
use crate::inspection::InspectStorageError;
use crate::leadership::LeadershipTransferError;
use crate::list::ListError;
use crate::members::ChangeMembersError;
use crate::pins::DagError;
use crate::put::error::PutError;
use crate::stat::StatError;
use crate::status::StatusError;
use crate::swarm::SwarmError;
use crate::unavailable::{MemberFailureKind, Unavailable};

/// The kind of any error that a client's failure has caused, such as an error of `blockraft-files`.
///
/// The result is [`Failed`] if neither the error nor any of its causes comes from a client or from `blockraft-files`.
#[must_use]
pub fn error_kind(error: &(dyn Error + 'static)) -> ErrorKind {
    first_kind(error, |cause| listed_kind(cause).or_else(|| blockraft_files::internal::known_kind(cause)))
}

fn unavailable_kind(error: &Unavailable) -> ErrorKind {
    if error.is_unreachable() {
        Unreachable
    } else if error.members.iter().any(|member| member.failure.kind() == StorageFull) {
        StorageFull
    } else {
        TimedOut
    }
}

const fn refusal_kind(reason: GiveUpReason) -> ErrorKind {
    match reason {
        GiveUpReason::HashMismatch { .. } | GiveUpReason::BlockTooLong { .. } | GiveUpReason::Malformed => Invalid,
        GiveUpReason::Version { .. } => Unsupported,
        GiveUpReason::Forbidden => Forbidden,
        GiveUpReason::SessionExpired => Expired,
    }
}

error_kinds! {
    Unavailable {
        error => unavailable_kind(error),
    }
    MemberFailureKind {
        Self::NobodyListens | Self::Connect(_) | Self::Connecting | Self::OtherNode { .. } => Unreachable,
        Self::LostKey => Forbidden,
        Self::Refused(Refusal::RetryLater { reason: RetryLaterReason::DiskFull }) => StorageFull,
        Self::Refused(Refusal::RetryLater { .. } | Refusal::RetryElsewhere { .. }) => ErrorKind::Unavailable,
        Self::Refused(Refusal::OutcomeUnknown) => Unknown,
        Self::Refused(Refusal::GiveUp { reason }) => refusal_kind(*reason),
        Self::NoResponse => TimedOut,
        Self::Busy | Self::Unreadable | Self::Bucket { .. } => ErrorKind::Unavailable,
        Self::WrongBytes | Self::Malformed => Failed,
        Self::Declined { .. } => Unsupported,
    }
    BucketError {
        Self::Unavailable(error) => error.kind(),
        Self::Unknown { .. } => Unknown,
        Self::OldRelease { .. } => Unsupported,
        Self::Refused { reason, .. } => refusal_kind(*reason),
        Self::Failed { .. } => Failed,
    }
    ChangeMembersError {
        Self::LastCopy { .. } => Failed,
        Self::Unavailable(error) => error.kind(),
        Self::Unknown { .. } => Unknown,
        Self::Refused { reason, .. } => refusal_kind(*reason),
    }
    ConnectError {
        Self::NoMembers | Self::UnknownPreference { .. } | Self::Credentials(_) | Self::WrongSubject { .. } => Invalid,
        Self::Unreachable { .. } => Unreachable,
    }
    DeleteError {
        Self::Unavailable(error) => error.kind(),
        Self::Unknown { .. } => Unknown,
        Self::Inline => Invalid,
        Self::HeldByPin => Conflict,
        Self::Refused { reason, .. } => refusal_kind(*reason),
    }
    GetError {
        Self::Unavailable(error) => error.kind(),
        Self::Refused { reason, .. } => refusal_kind(*reason),
    }
    DagError {
        Self::Unavailable(error) => error.kind(),
        Self::Unknown { .. } => Unknown,
        Self::Incomplete { .. } => MissingBlock,
        Self::Impossible { .. } | Self::Unexpected { .. } => Failed,
        Self::NameTooLong { .. } => Invalid,
        Self::HeldByImport | Self::TooManyImports => ErrorKind::Unavailable,
        Self::ImportExpired => Expired,
        Self::ReferenceDiffers => Conflict,
        Self::MemberTooOld { .. } | Self::TooOld { .. } => Unsupported,
        Self::Refused { reason, .. } => refusal_kind(*reason),
    }
    InspectStorageError {
        Self::UnknownNode => NotFound,
        Self::OldRelease => Unsupported,
        Self::Forbidden => Forbidden,
        Self::Unavailable(failure) => failure.kind(),
        Self::Failed { .. } => Failed,
    }
    ListError {
        Self::Unavailable(error) => error.kind(),
        Self::Refused { reason, .. } => refusal_kind(*reason),
    }
    LoadCredentialsError {
        Self::Io { .. } | Self::Key(_) => Failed,
        Self::NotACredentialsDirectory { .. } => NotFound,
        Self::Format { .. } => Unsupported,
        Self::Toml { .. } | Self::Cluster { .. } | Self::Address { .. } | Self::Members { .. } => Invalid,
    }
    PutError {
        Self::Unavailable(error) => error.kind(),
        Self::Unknown { .. } => Unknown,
        Self::BlockTooLong { .. } | Self::TooLarge(_) => Invalid,
        Self::Refused { reason, .. } => refusal_kind(*reason),
    }
    SaveCredentialsError {
        Self::Io { .. } | Self::Toml(_) => Failed,
    }
    StatError {
        Self::Unavailable(error) => error.kind(),
        Self::Refused { reason, .. } => refusal_kind(*reason),
    }
    StatusError {
        Self::UnknownNode { .. } => NotFound,
        Self::Unreachable(member) => member.failure.kind(),
    }
    SwarmError {
        Self::Cluster(error) => error.kind(),
        Self::Away { failure, .. } => failure.kind(),
        Self::Invalid { .. } | Self::Failed { fault: SwarmFailureKind::Invalid, .. } => Invalid,
        Self::Failed { fault: SwarmFailureKind::Off, .. } => Unsupported,
        Self::NoKey { .. } | Self::Failed { fault: SwarmFailureKind::Absent, .. } => NotFound,
        Self::NoMember { .. } | Self::Failed { fault: SwarmFailureKind::Unreachable, .. } => ErrorKind::Unavailable,
        Self::Failed { .. } | Self::Unfetched { .. } => Failed,
        Self::Conflict { .. } => Conflict,
    }
    LeadershipTransferError {
        Self::Refused(_) => ErrorKind::Unavailable,
        Self::Forbidden => Forbidden,
        Self::OldRelease { .. } => Unsupported,
        Self::NoLeader => TimedOut,
        Self::Unknown { .. } => Unknown,
    }
}

#[cfg(test)]
mod tests {
    use blockraft_blocks::error_kind::ErrorKind;
    use blockraft_files::{AddError, BlockAccessError};
    use blockraft_protocol::client::{Refusal, RetryLaterReason};
    use blockraft_types::NodeId;

    use super::error_kind;
    use crate::put::error::PutError;
    use crate::unavailable::{MemberFailure, MemberFailureKind, Unavailable};

    #[test]
    fn the_kind_of_a_failed_put_shows_through_an_error_of_files() {
        for (failure, kind) in [
            (MemberFailureKind::NobodyListens, ErrorKind::Unreachable),
            (MemberFailureKind::NoResponse, ErrorKind::TimedOut),
            (
                MemberFailureKind::Refused(Refusal::RetryLater { reason: RetryLaterReason::DiskFull }),
                ErrorKind::StorageFull,
            ),
        ] {
            let members = vec![MemberFailure { node: NodeId(1), address: "127.0.0.1:4001".parse().unwrap(), failure }];
            let put = PutError::Unavailable(Unavailable { members });
            assert_eq!(put.kind(), kind);
            assert_eq!(error_kind(&AddError::from(BlockAccessError::new("putting blocks", put))), kind);
        }
    }
}
