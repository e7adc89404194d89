//! Configurations of a group: voters, outgoing voters of a joint configuration, and learners, with their incarnations.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::digest::BodyDigest;
use crate::id::{Incarnation, NodeId};

/// A configuration of a group (Raft paper, section 6).
///
/// While `outgoing` is not empty the configuration is *joint*: elections and commitment need a majority of `voters`
/// *and* a majority of `outgoing`. A node is never in both `learners` and `voters`. A voter that is being demoted is in
/// both `learners` and `outgoing`, and counts as a voter until the joint configuration is left.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Membership {
    /// The voters; in a joint configuration, the incoming voters.
    pub voters: BTreeMap<NodeId, Incarnation>,
    /// The voters of the configuration being left; empty unless joint.
    pub outgoing: BTreeMap<NodeId, Incarnation>,
    /// Members that receive the log and respond to vote requests, but don't count towards a quorum.
    pub learners: BTreeMap<NodeId, Incarnation>,
    /// The highest removed id. Ids are assigned in ascending order and never reused, so a non-member with this id or a
    /// lower id was removed, or can never become a member.
    pub removed_through: Option<NodeId>,
    /// The addresses of members: text of at most [`ADDRESS_BYTES_MAX`] bytes, never read by consensus. A member without
    /// an entry is reached at the address that its peers were given when their data directories were created.
    pub addresses: BTreeMap<NodeId, String>,
}

impl Membership {
    /// Creates a configuration with these voters and no learners.
    #[must_use]
    pub fn of_voters(voters: impl IntoIterator<Item = (NodeId, Incarnation)>) -> Self {
        Self { voters: voters.into_iter().collect(), ..Self::default() }
    }

    /// Whether a membership change is in progress.
    #[must_use]
    pub fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Whether `node` counts in elections and commitment, as an incoming or an outgoing voter.
    #[must_use]
    pub fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains_key(&node) || self.outgoing.contains_key(&node)
    }

    /// Whether `node` is not a member and can never become a member again.
    #[must_use]
    pub fn is_removed(&self, node: NodeId) -> bool {
        self.removed_through.is_some_and(|highest| node <= highest) && self.incarnation(node).is_none()
    }

    /// The lowest id never assigned to a node.
    #[must_use]
    pub fn next_id(&self) -> NodeId {
        let halves = [&self.voters, &self.outgoing, &self.learners];
        let highest =
            halves.into_iter().filter_map(|half| half.keys().next_back().copied()).chain(self.removed_through);
        NodeId(highest.max().map_or(1, |highest| highest.0.saturating_add(1)))
    }

    /// Iterates over all voters and learners, sorted by id and without duplicates.
    pub fn members(&self) -> impl Iterator<Item = (NodeId, Incarnation)> + '_ {
        let mut all: BTreeMap<NodeId, Incarnation> = self.learners.clone();
        all.extend(&self.outgoing);
        all.extend(&self.voters);
        all.into_iter()
    }

    /// The incarnation of the member `node`, if any.
    #[must_use]
    pub fn incarnation(&self, node: NodeId) -> Option<Incarnation> {
        let halves = [&self.voters, &self.outgoing, &self.learners];
        halves.into_iter().find_map(|half| half.get(&node).copied())
    }

    /// Computes the digest of the bytes that [`encode`](Self::encode) returns.
    #[must_use]
    pub fn digest(&self) -> BodyDigest {
        BodyDigest::of(&self.encode())
    }

    /// The canonical encoding, used on disk and for digests.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let number = |bytes: &mut Vec<u8>, number: u64| bytes.extend_from_slice(&number.to_le_bytes());
        for half in [&self.voters, &self.outgoing, &self.learners] {
            number(&mut bytes, half.len() as u64);
            for (node, incarnation) in half {
                number(&mut bytes, node.0);
                bytes.extend_from_slice(incarnation.as_bytes());
            }
        }
        // Write the removed id and the addresses only if either is set, so that other memberships keep the original
        // encoding, which had neither field.
        if self.removed_through.is_some() || !self.addresses.is_empty() {
            number(&mut bytes, self.removed_through.map_or(0, |node| node.0));
            for (node, address) in &self.addresses {
                number(&mut bytes, node.0);
                number(&mut bytes, address.len() as u64);
                bytes.extend_from_slice(address.as_bytes());
            }
        }
        bytes
    }

    /// Decodes the output of [`encode`](Self::encode). Trailing bytes are an error.
    ///
    /// # Errors
    ///
    /// [`DecodeMembershipError`] for any other input. Element counts in the input aren't trusted.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeMembershipError> {
        let mut rest = bytes;
        let mut half = || {
            let count = take_u64(&mut rest)?;
            let mut members = BTreeMap::new();
            for _ in 0..count {
                members.insert(NodeId(take_u64(&mut rest)?), Incarnation::from_bytes(take(&mut rest)?));
            }
            Ok(members)
        };
        let mut membership = Self { voters: half()?, outgoing: half()?, learners: half()?, ..Self::default() };
        if !rest.is_empty() {
            membership.removed_through = Some(NodeId(take_u64(&mut rest)?)).filter(|node| *node != NodeId(0));
        }
        while !rest.is_empty() {
            let node = NodeId(take_u64(&mut rest)?);
            let length = take_u64(&mut rest)?;
            let length = usize::try_from(length).map_err(|_| DecodeMembershipError)?;
            let (address, left) = rest.split_at_checked(length).ok_or(DecodeMembershipError)?;
            let address = core::str::from_utf8(address).map_err(|_| DecodeMembershipError)?;
            membership.addresses.insert(node, address.to_owned());
            rest = left;
        }
        if membership.encode() == bytes { Ok(membership) } else { Err(DecodeMembershipError) }
    }
}

/// The error for bytes other than an encoded [`Membership`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("invalid membership encoding")]
pub struct DecodeMembershipError;

fn take<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], DecodeMembershipError> {
    let (taken, left) = rest.split_first_chunk::<N>().ok_or(DecodeMembershipError)?;
    *rest = left;
    Ok(*taken)
}

fn take_u64(rest: &mut &[u8]) -> Result<u64, DecodeMembershipError> {
    take(rest).map(u64::from_le_bytes)
}

/// The longest address of a member, in bytes.
pub const ADDRESS_BYTES_MAX: usize = 261;

/// The maximum number of members of a group, learners included.
pub const MEMBERS_MAX: usize = 16;
