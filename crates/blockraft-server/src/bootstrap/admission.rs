//! Admits a member that is waiting on an empty volume to its cluster.
//!
//! Any member that previously had the newcomer's address is removed first. That member can't vote any more, so its
//! removal never weakens the cluster, and the newcomer can later finish the change alone.

use core::time::Duration;
use std::collections::BTreeSet;
use std::error::Error;

use blockraft_client::{ChangeMembersError, ChangeMembersOutcome, Client, ClientConfig, ConnectError};
use blockraft_transport::PeerAddress;
use blockraft_types::{Incarnation, MembershipChange, MembershipChangeRefusal, NodeId};
use futures::future::join_all;
use thiserror::Error;
use tokio::time::{Instant, sleep};

use crate::bootstrap::inquiry::{BootstrapInquiryResponse, RunningMember, ask};

/// The member that [`admit`] has added to the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AdmittedMember {
    /// The member's id.
    pub node: NodeId,
    /// The members that this call removed, because they had the same address.
    pub replaced: BTreeSet<NodeId>,
    /// Whether the member is already a voter. If not, it is still catching up, and is promoted automatically.
    pub is_voter: bool,
    /// A warning for each IPNS key that couldn't be copied to the member.
    pub key_warnings: Vec<String>,
}

/// Why a member wasn't admitted. Repeating the call is safe.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AdmitMemberError {
    /// No member of this cluster responds at the address.
    #[error("querying the new member")]
    NoNewcomer(#[source] Box<dyn Error + Send + Sync>),
    /// The node at the address has a data directory, but isn't a member.
    #[error("the node at this address is not a member, and its volume isn't empty")]
    NotEmpty,
    /// The new member doesn't respond at the address that its own member list gives for its name.
    #[error(
        "the new member's name resolves to {0}, but the member doesn't respond there: check its name and its member list, or try again if the member was restarting"
    )]
    NotAtItsAddress(String),
    /// The cluster can't be reached.
    #[error("connecting to the cluster")]
    Connect(#[from] ConnectError),
    /// The membership change request failed.
    #[error("changing the members")]
    Change(#[from] ChangeMembersError),
    /// The leader refused a membership change.
    #[error("the leader refused: {0}")]
    Refused(MembershipChangeRefusal),
    /// The membership change wasn't committed in time.
    #[error("the change wasn't committed in time; a majority of the voters must be running")]
    TimedOut,
}

/// Admits the member that waits on an empty volume at `address`, in place of any member that had the address.
///
/// `config` must be the configuration of the client `admin`. The call waits up to the request timeout until the member
/// is a voter, and then copies the IPNS keys to it.
///
/// # Errors
/// See [`AdmitMemberError`].
pub async fn admit(config: &ClientConfig, address: &PeerAddress) -> Result<AdmittedMember, AdmitMemberError> {
    let response = ask(address, &config.credentials, config.cluster).await;
    let (incarnation, address) = match response.map_err(|error| AdmitMemberError::NoNewcomer(error.into()))? {
        // Take the address from the new member's own member list, because the Raft configuration has the address in
        // that form.
        BootstrapInquiryResponse::Empty(mut empty) => (empty.incarnation, empty.listed.remove(&empty.name)),
        BootstrapInquiryResponse::Running(running) => (running.incarnation, None),
    };
    if let Some(address) = &address {
        check_holder(config, address, incarnation).await?;
    }
    let client = Client::connect_within(config.clone(), config.options.request_time_max).await?;
    let mut admitted = change_members(&client, config, incarnation, address).await;
    if let Ok(admitted) = &mut admitted {
        admitted.key_warnings = client.copy_keys_to(admitted.node).await;
    }
    client.close().await;
    admitted
}

/// Repeatedly reads the newest configuration and requests the next membership change, until the new member is a voter.
/// `address` is given only if the member's volume is still empty.
async fn change_members(
    client: &Client,
    config: &ClientConfig,
    incarnation: Incarnation,
    address: Option<String>,
) -> Result<AdmittedMember, AdmitMemberError> {
    let deadline = Instant::now() + config.options.request_time_max;
    let mut replaced = BTreeSet::new();
    let mut admitted = None;
    while Instant::now() < deadline {
        let Some(running) = newest(client, config).await else {
            sleep(PAUSE).await;
            continue;
        };
        if let Some(member) = running.member(incarnation) {
            admitted = Some(member.node);
            if member.is_voter {
                return Ok(AdmittedMember { node: member.node, replaced, is_voter: true, key_warnings: Vec::new() });
            }
        } else if admitted.is_none() {
            let address = address.as_ref().ok_or(AdmitMemberError::NotEmpty)?;
            let remove: BTreeSet<NodeId> = running.at(address).map(|member| member.node).collect();
            if !remove.is_empty() {
                // Check again that the empty member is still the one at this address, before removing the old member:
                // the old member's volume may have been remounted there meanwhile.
                check_holder(config, address, incarnation).await?;
            }
            replaced.extend(&remove);
            let change = match remove.is_empty() {
                true => {
                    MembershipChange::AddLearner { node: running.next_id, incarnation, address: Some(address.clone()) }
                }
                false => MembershipChange::Reconfigure { promote: BTreeSet::new(), remove },
            };
            match client.change_members(change).await? {
                // Another member took the proposed node id. Retry with the next one.
                ChangeMembersOutcome::Refused {
                    refusal: MembershipChangeRefusal::IdUsed { .. } | MembershipChangeRefusal::OtherIncarnation { .. },
                } => {}
                ChangeMembersOutcome::Refused { refusal } => return Err(AdmitMemberError::Refused(refusal)),
                ChangeMembersOutcome::NotYet { .. }
                | ChangeMembersOutcome::AlreadySo
                | ChangeMembersOutcome::Changed => {}
            }
        }
        sleep(PAUSE).await;
    }
    admitted
        .map(|node| AdmittedMember { node, replaced, is_voter: false, key_warnings: Vec::new() })
        .ok_or(AdmitMemberError::TimedOut)
}

/// Checks that the member responding at `address` has `incarnation`, which proves that the member it replaces isn't
/// running there.
async fn check_holder(config: &ClientConfig, address: &str, incarnation: Incarnation) -> Result<(), AdmitMemberError> {
    let elsewhere = || AdmitMemberError::NotAtItsAddress(address.to_owned());
    match ask(&address.parse().map_err(|_| elsewhere())?, &config.credentials, config.cluster).await {
        Ok(BootstrapInquiryResponse::Empty(empty)) if empty.incarnation == incarnation => Ok(()),
        Ok(BootstrapInquiryResponse::Running(running)) if running.incarnation == incarnation => Ok(()),
        _ => Err(elsewhere()),
    }
}

/// The newest committed configuration that a member reports.
///
/// The configuration may be outdated. That is safe: the leader refuses to add a member under the reported `next_id`
/// unless that id is still free.
async fn newest(client: &Client, config: &ClientConfig) -> Option<RunningMember> {
    let members = client.members();
    let responses =
        join_all(members.iter().map(|member| ask(&member.address, &config.credentials, config.cluster))).await;
    let running = responses.iter().flatten().filter_map(BootstrapInquiryResponse::running);
    running.filter(|running| running.is_committed).max_by_key(|running| running.index).cloned()
}

const PAUSE: Duration = Duration::from_millis(200);
