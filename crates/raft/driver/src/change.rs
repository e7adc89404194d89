//! The outcome of a membership change.

use blockraft_core::ready::MembershipChangeOutcome;
use blockraft_types::MembershipChangeRefusal;
use thiserror::Error;
use tokio::sync::oneshot;

/// Why a membership change was not started, as far as the driver knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum MembershipChangeError {
    /// The core refused the change and appended no entry.
    #[error("the change was refused: {0}")]
    Refused(MembershipChangeRefusal),
    /// The driver has stopped. The change may have been started; retrying is safe.
    #[error("the driver has stopped")]
    Stopped,
}

pub(crate) type ChangeResponder = oneshot::Sender<Result<MembershipChangeOutcome, MembershipChangeError>>;
