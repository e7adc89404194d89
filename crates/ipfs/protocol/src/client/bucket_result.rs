//! The response to a request about the bucket.

use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

use crate::client::bucket::BucketStatus;
use crate::client::inspection::{CAUSE_BYTES_MAX, shortened};

/// The response to a [`BucketOperation`](crate::client::BucketOperation).
///
/// The order of the variants is part of the wire format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum BucketResult {
    /// The request succeeded. Contains the bucket's status.
    Status(Box<BucketStatus>),
    /// Why the request failed; see [`failed`](Self::failed).
    Failed(#[serde(deserialize_with = "bounded::text::<_, CAUSE_BYTES_MAX>")] String),
    /// The request's outcome is unknown, for the given reason; see [`unknown`](Self::unknown). Another node may know
    /// the outcome.
    Unknown(#[serde(deserialize_with = "bounded::text::<_, CAUSE_BYTES_MAX>")] String),
}

impl BucketResult {
    /// Creates a `Failed` response, truncating `cause` to the length limit.
    #[must_use]
    pub fn failed(cause: &str) -> Self {
        Self::Failed(shortened(cause))
    }

    /// Creates an `Unknown` response, truncating `cause` to the length limit.
    #[must_use]
    pub fn unknown(cause: &str) -> Self {
        Self::Unknown(shortened(cause))
    }
}
