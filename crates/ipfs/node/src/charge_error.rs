//! The errors of charging a quota account.

use blockraft_catalog::UnrecognizedRecordError;
use blockraft_input::size::human;
use blockraft_node_core::member::write_error::WriteError;
use thiserror::Error;

use crate::node::gc::{DELAYED_QUOTAS_MAX, WASTE_QUOTAS_MAX};
use crate::read::read_error::ReadError;

/// The reason why bytes were neither charged nor stored.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum QuotaChargeError {
    /// The bytes exceed the token's quota.
    #[error("the token's quota of {quota} bytes is used up: {used} bytes are stored, and {wanted} more were requested")]
    UsedUp {
        /// The token's quota, in bytes.
        quota: u64,
        /// The bytes charged to the token so far.
        used: u64,
        /// The number of requested bytes that didn't fit into the token's quota.
        wanted: u64,
    },
    /// The current quota usage couldn't be read.
    #[error("reading the token's usage")]
    Read(#[from] ReadError),
    /// The token's usage record is in an unknown format, because a newer release wrote it.
    #[error("reading the token's usage")]
    Foreign(#[from] UnrecognizedRecordError),
    /// The write of the charge failed, or its outcome is unknown.
    #[error("updating the token's usage")]
    Write(#[from] WriteError),
    /// The charge lost too many races against concurrent charges.
    #[error("too many concurrent writes with the token")]
    Contended,
    /// The token doesn't exist any more.
    #[error("the token was removed meanwhile")]
    Ended,
    /// The node is stopping.
    #[error("the node is stopping")]
    Stopping,
    /// The blocks exceed the owner's quota.
    #[error("the owner's quota is too small for the blocks: {QUOTA_ADVICE}; `ipfs repo stat` shows the usage")]
    OverQuota,
    /// The owner doesn't exist.
    #[error("the owner doesn't exist: create it with `blockraft owner set`")]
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
        "the owner's quota is too small for the blocks (the next ones need up to {}, and {}; this upload is included): \
         {QUOTA_ADVICE}",
        human(*.wanted),
        usage_in_words(*.used, *.unpinned, *.quota)
    )]
    #[non_exhaustive]
    QuotaExceeded {
        /// The owner's quota, in bytes.
        quota: u64,
        /// The bytes charged to the owner so far.
        used: u64,
        /// The part of `used` that consists of unpinned uploads, in bytes.
        unpinned: u64,
        /// The number of requested bytes that didn't fit into the owner's quota.
        wanted: u64,
    },
}

impl QuotaChargeError {
    /// Whether the bytes were refused because of a quota, or of a limit derived from the quota.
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

pub(crate) fn usage_in_words(used: u64, unpinned: u64, quota: u64) -> String {
    let total = format!("{} of {} are used", human(used), human(quota));
    if unpinned == 0 { total } else { format!("{total}, {} of that by unpinned uploads", human(unpinned)) }
}

/// Advice on how an owner can free quota. It specifies the owner's token because, with a token that has no owner,
/// `ipfs repo gc` would delete all unpinned blocks of the cluster.
pub(crate) const QUOTA_ADVICE: &str = "remove pins, delete unpinned uploads (`ipfs repo gc` with the owner's token), \
    or ask the operator to raise the quota";
