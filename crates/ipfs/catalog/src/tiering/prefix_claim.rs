//! The record of the S3 prefix that a cluster has taken over from another cluster, or is moving to a copy of.

use serde::{Deserialize, Serialize};

use crate::pins::label::Label;

/// Identifies the S3 prefix that a cluster uses after taking it over from another cluster, or after starting to move to
/// a copy of it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BucketPrefixClaim {
    /// The name of the S3 prefix.
    pub folder: Label,
    /// The name of the marker object that identifies this cluster as the prefix's user. Set only after a takeover.
    pub holder: Option<Label>,
    /// While the prefix is being moved: the [attachment id](crate::tiering::BucketTier::id) and the address of the
    /// destination.
    pub destination: Option<(u64, Label)>,
}
