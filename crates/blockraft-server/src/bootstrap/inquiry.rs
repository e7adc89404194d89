//! The inquiry, a request for a member's identity and state. Empty and running members respond to it on the lane for
//! native clients.
//!
//! Responses are TOML, so that later releases can add fields.

use core::time::Duration;
use std::collections::BTreeMap;

use anyhow::{Context, anyhow};
use blockraft_node::{ActiveMembership, MembershipStatus, Node};
use blockraft_transport::PeerAddress;
use blockraft_transport_quic::{ClientConnection, ConnectError, Credentials};
use blockraft_types::{ClusterId, Incarnation, NodeId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::address_file::{self, MemberAddresses};
use crate::bootstrap::volume::MemberVolume;
use crate::data_dir::{DataDir, MemberEntry, hex};

/// A member's response to a bootstrap inquiry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum BootstrapInquiryResponse {
    Empty(UninitializedMember),
    Running(RunningMember),
}

/// A member without a data directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct UninitializedMember {
    pub(crate) name: String,
    #[serde(with = "hex")]
    pub(crate) incarnation: Incarnation,
    /// The member list that this member was started with: addresses by member name.
    pub(crate) listed: BTreeMap<String, String>,
    /// Why the member must not take part in a bootstrap, if there is a reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) veto: Option<String>,
}

/// A member that has a data directory, and its current Raft configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunningMember {
    #[serde(with = "hex")]
    pub(crate) incarnation: Incarnation,
    /// The log index of the member's current Raft configuration.
    pub(crate) index: u64,
    pub(crate) is_committed: bool,
    pub(crate) next_id: NodeId,
    pub(crate) genesis: Vec<MemberEntry>,
    pub(crate) members: Vec<KnownMember>,
    /// The member list that this member was started with: addresses by member name. Empty if it was started without
    /// one.
    #[serde(default)]
    pub(crate) listed: BTreeMap<String, String>,
}

/// A member of a configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownMember {
    pub(crate) node: NodeId,
    #[serde(with = "hex")]
    pub(crate) incarnation: Incarnation,
    /// Whether the member is a voter and the configuration isn't joint.
    pub(crate) is_voter: bool,
    pub(crate) address: Option<String>,
}

impl RunningMember {
    pub(crate) fn addresses(&self) -> MemberAddresses {
        self.members.iter().filter_map(|member| Some((member.node, member.address.as_ref()?.parse().ok()?))).collect()
    }

    /// Finds the member with this incarnation in the reported Raft configuration. Returns `None` while that
    /// configuration is uncommitted.
    pub(crate) fn member(&self, incarnation: Incarnation) -> Option<&KnownMember> {
        self.members.iter().find(|member| self.is_committed && member.incarnation == incarnation)
    }

    /// The members that have `address`.
    pub(crate) fn at(&self, address: &str) -> impl Iterator<Item = &KnownMember> {
        self.members
            .iter()
            .filter(move |member| member.address.as_ref().is_some_and(|own| own.eq_ignore_ascii_case(address)))
    }
}

impl BootstrapInquiryResponse {
    pub(crate) fn encode(&self) -> Option<Bytes> {
        toml::to_string(self).ok().map(Bytes::from)
    }

    pub(crate) const fn running(&self) -> Option<&RunningMember> {
        match self {
            Self::Running(running) => Some(running),
            Self::Empty(_) => None,
        }
    }
}

/// Asks the member at `address` for its identity and state.
pub(crate) async fn ask(
    address: &PeerAddress,
    credentials: &Credentials,
    cluster: ClusterId,
) -> Result<BootstrapInquiryResponse, anyhow::Error> {
    // Don't wrap the connect in a timeout: it has its own timeouts, which allow for a slow DNS lookup and for several
    // addresses.
    let connection = ClientConnection::connect(address, credentials, cluster).await.map_err(|error| match error {
        ConnectError::Handshake { .. } => {
            anyhow!(error).context("the handshake failed; compare the members' secrets and clocks")
        }
        _ => anyhow!(error),
    })?;
    let result = timeout(RESPONSE_TIMEOUT, connection.request(Bytes::from_static(INQUIRY_HEAD), Bytes::new())).await;
    connection.close().await;
    let result = result.ok().with_context(|| format!("no answer from {address} in time"))?;
    toml::from_slice(&result?.0)
        .ok()
        .with_context(|| format!("the response from {address} is unreadable: is it a blockraft node?"))
}

/// Returns a handler that responds to bootstrap inquiries for a running node. It takes a request's head, and returns
/// `None` for other requests.
///
/// The handler runs in the loop that accepts all native requests, so it reads no file.
pub(crate) fn responder(
    directory: &DataDir,
    node: &Node,
    pending_addresses: watch::Receiver<MemberAddresses>,
) -> impl Fn(&[u8]) -> Option<Bytes> + Send + use<> {
    let path = directory.path().to_owned();
    let file = directory.identity.clone();
    let memberships = node.memberships();
    // Read the member list from the volume's `plan.toml`. An error can be ignored: this member wouldn't have started if
    // the file were unreadable.
    let listed = MemberVolume::listed_around(&path).unwrap_or_default();
    move |head| {
        if head != INQUIRY_HEAD {
            return None;
        }
        let ActiveMembership { membership, membership_status: status, index, .. } = memberships.borrow().clone();
        let addresses = address_file::of_members_with(pending_addresses.borrow().clone(), &file, &membership);
        let known = |(node, incarnation)| KnownMember {
            node,
            incarnation,
            is_voter: membership.is_voter(node) && !membership.is_joint(),
            address: addresses.get(&node).map(ToString::to_string),
        };
        let running = RunningMember {
            incarnation: file.incarnation,
            index: index.0,
            is_committed: status == MembershipStatus::Committed,
            next_id: membership.next_id(),
            genesis: file.members.clone(),
            members: membership.members().map(known).collect(),
            listed: listed.clone(),
        };
        BootstrapInquiryResponse::Running(running).encode()
    }
}

/// The request head that identifies a bootstrap inquiry.
pub(crate) const INQUIRY_HEAD: &[u8] = b"blockraft inquiry 1";

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
