//! The encoding of a membership change, with bounded lengths.

use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::frames::bounded;
use crate::membership::{ADDRESS_BYTES_MAX, MEMBERS_MAX};
use crate::{Incarnation, MembershipChange, NodeId};

/// A [`MembershipChange`] as encoded in a header.
///
/// The order of the variants is part of the wire format and changes only with the version.
#[derive(Debug, Serialize, Deserialize)]
pub enum WireMembershipChange {
    AddLearner {
        node: NodeId,
        incarnation: Incarnation,
        /// The learner's address, or an empty string if none was given.
        #[serde(deserialize_with = "bounded::text::<_, ADDRESS_BYTES_MAX>")]
        address: String,
    },
    Reconfigure {
        #[serde(deserialize_with = "bounded::vec::<_, _, MEMBERS_MAX>")]
        promote: Vec<NodeId>,
        #[serde(deserialize_with = "bounded::vec::<_, _, MEMBERS_MAX>")]
        remove: Vec<NodeId>,
    },
    Revert,
}

impl WireMembershipChange {
    pub fn of(change: &MembershipChange) -> Self {
        match change {
            MembershipChange::AddLearner { node, incarnation, address } => {
                let address = address.clone().unwrap_or_default();
                Self::AddLearner { node: *node, incarnation: *incarnation, address }
            }
            MembershipChange::Reconfigure { promote, remove } => {
                let promote = promote.iter().copied().collect();
                let remove = remove.iter().copied().collect();
                Self::Reconfigure { promote, remove }
            }
            MembershipChange::Revert => Self::Revert,
        }
    }

    pub fn change(self) -> MembershipChange {
        match self {
            Self::AddLearner { node, incarnation, address } => {
                let address = Some(address).filter(|address| !address.is_empty());
                MembershipChange::AddLearner { node, incarnation, address }
            }
            Self::Reconfigure { promote, remove } => {
                let promote = promote.into_iter().collect();
                let remove = remove.into_iter().collect();
                MembershipChange::Reconfigure { promote, remove }
            }
            Self::Revert => MembershipChange::Revert,
        }
    }
}
