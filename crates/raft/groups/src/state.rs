//! A host's members and channels, and the handshake that opens a channel to each peer that has an address.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_transport::bulk_inbox::BulkInbox;
use blockraft_transport::connections::{Connections, OpenError};
use blockraft_transport::{IdentityPolicy, IdentityRefusal, Peer, PeerAddress, PeerProbeOutcome};
use blockraft_types::NodeId;
use tokio::sync::Mutex;

use crate::channel::{ChannelReceiver, ChannelSender};
use crate::message::{ChannelId, DialRequest, DialVerdict, HostMessage, PeerIdentity};
use crate::window::SendWindow;

#[derive(Debug, Default)]
pub(crate) struct HostState {
    pub(crate) own_address: String,
    /// The ids of the other hosts, by address.
    pub(crate) hosts: BTreeMap<PeerAddress, NodeId>,
    /// The hosts that this process has ever dialled. Any other host is connected because it has dialled this one.
    pub(crate) dialled: BTreeSet<NodeId>,
    /// The connected hosts.
    pub(crate) links: BTreeMap<NodeId, HostLink>,
    /// The running members, by the name of their group.
    pub(crate) members: BTreeMap<String, HostedMember>,
    pub(crate) newest_channel: u64,
    pub(crate) is_closed: bool,
}

#[derive(Debug)]
pub(crate) struct HostLink {
    pub(crate) window: Arc<SendWindow>,
    pub(crate) channels: BTreeMap<ChannelId, ChannelReceiver>,
    /// Whether a probe during this connection has confirmed that the host is at its configured address. Locked while a
    /// probe runs.
    pub(crate) is_confirmed: Arc<Mutex<bool>>,
}

/// A running member. Dropping it closes the member's transport.
#[derive(Debug)]
pub(crate) struct HostedMember {
    pub(crate) own: Peer,
    pub(crate) policy: Arc<dyn IdentityPolicy>,
    pub(crate) queues: Arc<MemberQueues>,
    /// The peers to which the member wants a channel.
    pub(crate) dials: BTreeMap<NodeId, DialState>,
}

#[derive(Debug)]
pub(crate) struct MemberQueues {
    pub(crate) connections: Connections<Arc<ChannelSender>>,
    pub(crate) bulks: BulkInbox,
}

#[derive(Debug)]
pub(crate) struct DialState {
    pub(crate) address: PeerAddress,
    /// The host and the channel id of a dial that hasn't had a reply yet.
    pub(crate) pending: Option<(NodeId, ChannelId)>,
    /// Why the reply to the last dial of this peer didn't open a channel.
    pub(crate) failure: Option<String>,
}

impl HostState {
    /// Dials every peer that has an address but no channel: for the group `only`, or for all groups if `None`.
    pub(crate) fn dial(&mut self, only: Option<&str>) {
        for (group, member) in self.members.iter_mut().filter(|(group, _)| only.is_none_or(|only| only == *group)) {
            let connections = &member.queues.connections;
            for (to, dial) in member.dials.iter_mut().filter(|(to, _)| connections.connected(**to).is_none()) {
                let Some(link) = self.hosts.get(&dial.address).and_then(|host| self.links.get(host)) else { continue };
                // Forget the pending dial only if it went to a different host. A repeated dial to the same host reuses
                // its channel id, so that even a very late reply is accepted.
                dial.pending.take_if(|(host, _)| *host != link.window.host);
                let (_, channel) = *dial.pending.get_or_insert_with(|| {
                    self.newest_channel = self.newest_channel.wrapping_add(1);
                    (link.window.host, ChannelId(self.newest_channel))
                });
                link.window.tell(&HostMessage::Dial(DialRequest {
                    channel,
                    group: group.clone(),
                    from: PeerIdentity(member.own),
                    to: *to,
                    from_address: self.own_address.clone(),
                    to_address: dial.address.to_string(),
                }));
            }
        }
    }

    pub(crate) fn take_dial(&mut self, host: NodeId, request: DialRequest) -> Option<()> {
        let DialRequest { mut channel, group, from: PeerIdentity(from), to, from_address, to_address } = request;
        let link = self.links.get_mut(&host)?;
        let is_known = self.hosts.iter().any(|(address, id)| *id == host && address.as_str() == from_address);
        let is_meant = to_address == self.own_address;
        let is_agreed = is_known && is_meant;
        // The request names another address than this host's, and this host has dialled the sender, so this host may be
        // a copy that was restored at another address. Such a copy dials the real hosts, and must not fence their
        // members by reporting them as removed.
        let may_be_copy = !is_meant && self.dialled.contains(&host);
        let verdict = match self.members.get_mut(&group) {
            _ if may_be_copy => DialVerdict::OtherAddress,
            // Tell a removed member of its removal even if its dial has the wrong addresses or the wrong member id:
            // after a forced recovery, only this reply stops the removed members from acknowledging writes.
            Some(member) if (!is_agreed || member.own.node != to) && member.has_removed(from) => {
                DialVerdict::Refused(PeerIdentity(member.own), IdentityRefusal::Removed)
            }
            _ if !is_agreed => DialVerdict::OtherAddress,
            None => DialVerdict::NotRunning,
            Some(member) if member.own.node != to => DialVerdict::OtherMember(member.own.node),
            Some(member) if link.channels.contains_key(&channel) => DialVerdict::Accepted(PeerIdentity(member.own)),
            Some(member) => match member.policy.admit(from) {
                Err(reason) => DialVerdict::Refused(PeerIdentity(member.own), reason),
                Ok(()) => {
                    if member.open(link, channel, from, from.node).is_err() {
                        // The member already has a channel to this peer, which takes precedence, so reply with that
                        // channel's id. If the dialling host no longer has that channel, it responds by closing it.
                        channel = member.queues.connections.route(from.node)?.channel;
                    }
                    DialVerdict::Accepted(PeerIdentity(member.own))
                }
            },
        };
        link.window.tell(&HostMessage::Reply { channel, group, verdict });
        Some(())
    }

    pub(crate) fn take_reply(
        &mut self,
        host: NodeId,
        channel: ChannelId,
        group: &str,
        verdict: DialVerdict,
    ) -> Option<()> {
        let link = self.links.get_mut(&host)?;
        if let Some(member) = self.members.get_mut(group) {
            member.take_reply(link, channel, verdict);
        }
        if matches!(verdict, DialVerdict::Accepted(_)) && !link.channels.contains_key(&channel) {
            link.window.tell(&HostMessage::Close { channel });
        }
        Some(())
    }
}

impl HostLink {
    /// Returns whether the host is confirmed to be at `address`, and starts a probe if not. Until it is confirmed, the
    /// connection may lead to a copy of the host.
    fn confirm_address(&self, address: PeerAddress) -> bool {
        let Ok(mut is_confirmed) = Arc::clone(&self.is_confirmed).try_lock_owned() else { return false };
        if *is_confirmed {
            return true;
        }
        let window = Arc::clone(&self.window);
        tokio::spawn(async move {
            let probe = window.transport.probe(&address).await;
            *is_confirmed = matches!(probe, PeerProbeOutcome::Reached { node, .. } if node == window.host)
                || probe == PeerProbeOutcome::Unsupported;
        });
        false
    }
}

impl HostedMember {
    fn has_removed(&self, peer: Peer) -> bool {
        self.policy.admit(peer) == Err(IdentityRefusal::Removed)
    }

    /// Handles the reply to a dial. Does nothing unless that dial is pending.
    fn take_reply(&mut self, link: &mut HostLink, channel: ChannelId, verdict: DialVerdict) {
        let pending = Some((link.window.host, channel));
        let Some((&to, dial)) = self.dials.iter().find(|(_, dial)| dial.pending == pending) else { return };
        let failure = match verdict {
            DialVerdict::Accepted(PeerIdentity(peer)) if peer.node == to && self.policy.admit(peer).is_ok() => {
                let _another_channel_may_stay = self.open(link, channel, peer, self.own.node);
                None
            }
            DialVerdict::Accepted(_) => Some("this node doesn't accept its process as that member".to_owned()),
            DialVerdict::OtherAddress => Some(OTHER_ADDRESS.to_owned()),
            DialVerdict::NotRunning => Some("its host hasn't started this group, or has deleted it".to_owned()),
            DialVerdict::OtherMember(other) => Some(format!("its host runs member {other} of this group")),
            DialVerdict::Refused(PeerIdentity(by), reason) => {
                // Act on a `Removed` refusal only once the refusing host's address is confirmed, because a copy of that
                // host must not fence this member. Skipping it for now is safe, since the next dial gets the same
                // refusal.
                if reason != IdentityRefusal::Removed || link.confirm_address(dial.address.clone()) {
                    self.report_refusal(by, reason);
                }
                Some(reason.connect_failure().to_owned())
            }
        };
        if let Some(dial) = self.dials.get_mut(&to) {
            dial.pending = None;
            dial.failure = failure;
        }
    }

    /// Tells this member that `by` refused it. Runs on a separate task, because a member that learns of its removal
    /// writes that to disk.
    fn report_refusal(&self, by: Peer, reason: IdentityRefusal) {
        let policy = Arc::clone(&self.policy);
        if reason != IdentityRefusal::Removed || policy.heeds_removal_by(by.node, by.incarnation) {
            tokio::spawn(async move { policy.refused_by(by.node, reason) });
        }
    }

    /// Opens a channel to `peer`, which replaces the channel to any earlier process of that node.
    fn open(&mut self, link: &mut HostLink, channel: ChannelId, peer: Peer, dialler: NodeId) -> Result<(), OpenError> {
        let sender = Arc::new(ChannelSender::new(channel, Arc::clone(&link.window)));
        let connection = self.queues.connections.open(peer, dialler, Arc::clone(&sender))?;
        link.channels.insert(channel, ChannelReceiver::start(connection, sender, self.queues.bulks.budget(peer)));
        self.dials.entry(peer.node).and_modify(|dial| dial.failure = None);
        Ok(())
    }
}

impl Drop for HostedMember {
    fn drop(&mut self) {
        self.queues.connections.close();
        self.queues.bulks.close();
    }
}

const OTHER_ADDRESS: &str = "its host hasn't added this one, or they use different addresses: on both hosts, call \
                             `Host::add_host` with the address that the other one gave to `Host::start`";
