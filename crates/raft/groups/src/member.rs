//! The transport of one member: its channels to the other members of its group.

use std::io;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_transport::ConnectFailure;
use blockraft_transport::bulk_inbox::BulkInbox;
use blockraft_transport::connections::{ConnectionLimits, Connections};
use blockraft_transport::{
    Binding, Bulk, BulkError, Incoming, Peer, PeerAddress, PeerProbeOutcome, PeerStatus, SendError, Transport,
};
use blockraft_types::NodeId;
use bytes::Bytes;
use parking_lot::Mutex;

use crate::channel::ChannelSender;
use crate::claim::ExclusiveGroupLock;
use crate::router::HostMessageRouter;
use crate::state::{DialState, HostState, HostedMember, MemberQueues};

#[derive(Debug)]
pub(crate) struct MemberTransport {
    router: Arc<HostMessageRouter>,
    queues: Arc<MemberQueues>,
    /// The exclusive lock on the group; `None` once this transport is closed, so that another member of the group may
    /// run on this host.
    claim: Mutex<Option<ExclusiveGroupLock>>,
}

impl MemberTransport {
    pub(crate) fn open(claim: ExclusiveGroupLock, binding: &Binding) -> io::Result<Self> {
        let own = binding.peer();
        let connections = Connections::new(own.node, ConnectionLimits::default());
        let queues = Arc::new(MemberQueues { connections, bulks: BulkInbox::new(UNREAD_BULK_BYTES_MAX) });
        let member = HostedMember { own, policy: binding.policy(), queues: Arc::clone(&queues), dials: [].into() };
        let router = Arc::clone(&claim.host.router);
        let mut state = router.state.lock();
        if state.is_closed {
            return Err(io::Error::other("the host has stopped"));
        }
        state.members.insert(claim.group.clone(), member);
        drop(state);
        Ok(Self { router, queues, claim: Mutex::new(Some(claim)) })
    }

    /// Calls `change` with the host's state and the group's name, unless this transport is closed.
    fn with_state<T>(&self, change: impl FnOnce(&mut HostState, &str) -> Option<T>) -> Option<T> {
        let claim = self.claim.lock();
        change(&mut self.router.state.lock(), &claim.as_ref()?.group)
    }

    fn leave(&self) {
        if let Some(claim) = self.claim.lock().take() {
            self.router.state.lock().members.remove(&claim.group);
        }
    }
}

#[async_trait]
impl Transport for MemberTransport {
    fn send(&self, to: NodeId, frame: Bytes) -> Result<(), SendError> {
        self.queues.connections.send(to, frame)
    }

    async fn bulk(&self, to: NodeId, transfer: Bulk) -> Result<(), BulkError> {
        let send = |sender: Arc<ChannelSender>, transfer| async move { sender.send_transfer(to, transfer).await };
        self.queues.connections.carry_bulk(to, transfer, send).await
    }

    async fn receive(&self) -> Option<Incoming> {
        self.queues.connections.receive().await
    }

    async fn receive_bulk(&self) -> Option<(Peer, Bulk)> {
        self.queues.bulks.receive().await
    }

    fn set_peer(&self, node: NodeId, address: Option<PeerAddress>) {
        self.with_state(|state, group| {
            let member = state.members.get_mut(group)?;
            self.queues.connections.set_address(node, address.clone());
            let Some(address) = address else { return member.dials.remove(&node).map(drop) };
            if member.dials.get(&node).is_none_or(|dial| dial.address != address) {
                member.dials.insert(node, DialState { address, pending: None, failure: None });
                state.dial(Some(group));
            }
            Some(())
        });
    }

    fn peers(&self) -> Vec<PeerStatus> {
        let hosts = self.router.transport.peers();
        let path = |sender: Arc<ChannelSender>| hosts.iter().find(|host| host.node == sender.window.host)?.path;
        let peers = self.queues.connections.peers().into_iter();
        peers.map(|(status, sender)| PeerStatus { path: sender.and_then(path), ..status }).collect()
    }

    fn connect_failure(&self, peer: NodeId) -> Option<String> {
        if self.queues.connections.connected(peer).is_some() {
            return None;
        }
        self.with_state(|state, group| {
            let dial = state.members.get(group)?.dials.get(&peer)?;
            match state.hosts.get(&dial.address) {
                None if dial.address.as_str() == state.own_address => Some("its address is this host's own".to_owned()),
                None => Some("its address belongs to no known host: correct it, or call `Host::add_host`".to_owned()),
                Some(host) if state.links.contains_key(host) => dial.failure.clone(),
                Some(host) => self.router.transport.connect_failure(*host),
            }
        })
    }

    /// Reports the member at `address` only if it already has a channel to this member. Doesn't open a new channel.
    async fn probe(&self, address: &PeerAddress) -> PeerProbeOutcome {
        let host = self.router.state.lock().hosts.get(address).copied();
        let leads_there =
            |sender: &Option<Arc<ChannelSender>>| sender.as_ref().is_some_and(|to| Some(to.window.host) == host);
        let found = self.queues.connections.peers().into_iter().find(|(_, sender)| leads_there(sender));
        match found.and_then(|(status, _)| status.connected) {
            Some(Peer { node, incarnation, .. }) => PeerProbeOutcome::Reached { node, incarnation },
            None => PeerProbeOutcome::Failed(ConnectFailure::Other(
                "no member of the group is connected from that address".to_owned(),
            )),
        }
    }

    async fn close(&self) {
        self.leave();
    }
}

impl Drop for MemberTransport {
    fn drop(&mut self) {
        self.leave();
    }
}

/// Maximum total size of received bulk transfers that aren't read yet: twice the bytes that a peer has in flight.
const UNREAD_BULK_BYTES_MAX: u32 = 16 << 20;
