//! Why an account has refused bytes.

use blockraft_catalog::ForeignRecord;
use blockraft_input::size::human;
use blockraft_member::write_error::WriteError;
use thiserror::Error;

use crate::gc::owner_garbage::{DELAYED_QUOTAS_MAX, WASTE_QUOTAS_MAX};
use crate::read::read_error::ReadError;

/// The reason why bytes were neither charged nor stored.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ChargeError {
    /// The bytes exceed the token's quota.
    #[error("the token's quota of {quota} bytes is used up: {used} bytes are stored, and {wanted} more were requested")]
    UsedUp {
        /// The quota.
        quota: u64,
        /// The bytes charged so far.
        used: u64,
        /// The bytes that didn't fit.
        wanted: u64,
    },
    /// The usage couldn't be read.
    #[error("reading the token's usage")]
    Read(#[from] ReadError),
    /// A newer release wrote the usage.
    #[error("reading the token's usage")]
    Foreign(#[from] ForeignRecord),
    /// The charge isn't known to have happened.
    #[error("updating the token's usage")]
    Write(#[from] WriteError),
    /// Other charges came first too often.
    #[error("too many writes with the token at a time")]
    Contended,
    /// The token doesn't exist any more.
    #[error("the token was removed meanwhile")]
    Ended,
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
    /// The blocks exceed the owner's quota.
    #[error(
        "the owner's quota has no room for the blocks: remove pins, or ask the operator to raise the quota; \
         `ipfs repo stat` shows the usage"
    )]
    OverQuota,
    /// The owner doesn't exist.
    #[error("the owner doesn't exist: make it with `blockraft owner set`")]
    OwnerAbsent,
    /// The owner's incomplete pin requests hold too much data outside its quota.
    #[error("the owner's incomplete pin requests exceed {WASTE_QUOTAS_MAX} times its quota: remove the failed ones")]
    TooMuchGarbage,
    /// The owner has too much garbage, which can't be deleted now.
    #[error(
        "the owner's garbage exceeds {DELAYED_QUOTAS_MAX} times its quota, and garbage collection is delayed: retry \
         later, or ask the operator to end the uploads and pins that delay it"
    )]
    GarbageDelayed,
    /// As [`OverQuota`](Self::OverQuota), with the sizes.
    #[error(
        "the owner's quota has no room for the blocks (the next ones need up to {}, and {} of {} are used, including \
         this upload): remove pins, or ask the operator to raise the quota",
        human(*.wanted),
        human(*.used),
        human(*.quota)
    )]
    #[non_exhaustive]
    QuotaExceeded {
        /// The quota.
        quota: u64,
        /// The owner's usage.
        used: u64,
        /// The bytes that didn't fit.
        wanted: u64,
    },
}

impl ChargeError {
    /// Whether a quota, or a limit that follows from it, has refused the bytes.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::UsedUp { .. }
                | Self::OverQuota
                | Self::QuotaExceeded { .. }
                | Self::TooMuchGarbage
                | Self::GarbageDelayed
        )
    }
}
