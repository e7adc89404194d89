//! A cluster's claim on an S3 prefix that it didn't create at its current bucket address.

use serde::{Deserialize, Serialize};

use crate::pins::label::Label;

/// A cluster's S3 prefix after a takeover, or from the start of a move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BucketPrefixClaim {
    /// The name of the prefix.
    pub folder: Label,
    /// The name of the cluster's marker, if the prefix was taken over.
    pub holder: Option<Label>,
    /// During a move: the next [attachment](crate::tiering::BucketTier::id), and its address.
    pub destination: Option<(u64, Label)>,
}
