//! A cluster's hold on a folder that it didn't make at its present address.

use serde::{Deserialize, Serialize};

use crate::pins::label::Label;

/// The folder of a cluster after a takeover, or from the beginning of a move.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PrefixClaim {
    /// The name of the folder.
    pub folder: Label,
    /// The name of the cluster's marker, if the folder was taken over.
    pub holder: Option<Label>,
    /// During a move: the next [attachment](crate::tiering::BucketTier::id), and its address.
    pub destination: Option<(u64, Label)>,
}
