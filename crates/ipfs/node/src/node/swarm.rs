//! The public IPFS network: fetches, shared blocks and IPNS keys.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_catalog::{Label, ReservedReferenceKind};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::{IpnsKeyReport, MissingKey};
use blockraft_types::NodeId;
use multibase::Base;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::runtime;
use crate::swarm::config::{SharingPolicy, SwarmConfig};
use crate::swarm::fetches::{beat, run_own, take_over};
use crate::swarm::key_requests::{
    IpnsKeyProblems, KeyMessage, KeyRequest, KeyRequestSender, KeyResponse, RESPONSE_TIMEOUT, send,
};
use crate::swarm::status::FetchCounts;
use crate::swarm::traits::Swarm;

impl Node {
    /// Makes `swarm` the node's peer on the IPFS network, for as long as the caller keeps the swarm.
    ///
    /// The returned future runs the node's fetches until the node stops. Fetches hash and decode, so run the future on
    /// a different runtime than the node.
    pub fn attach_swarm(&self, swarm: &Arc<dyn Swarm>, config: &SwarmConfig) -> impl Future<Output = ()> + use<> {
        *self.shared.swarm.swarm.lock() = Some((Arc::downgrade(swarm), config.clone()));
        let node = self.clone();
        let config = config.clone();
        async move {
            tokio::select! {
                biased;
                () = node.shared.writer.closed() => {}
                () = beat(&node), if config.fetch => {}
                () = take_over(&node), if config.fetch => {}
                () = run_own(&node, &config), if config.fetch => {}
            }
        }
    }
}

impl Node {
    /// The node's peer on the IPFS network, if one is attached.
    #[must_use]
    pub fn swarm(&self) -> Option<Arc<dyn Swarm>> {
        self.shared.swarm.swarm.lock().as_ref()?.0.upgrade()
    }

    /// Whether pin requests submitted through this node fetch their blocks from the IPFS network.
    #[must_use]
    pub fn fetches(&self) -> bool {
        self.shared.swarm.swarm.lock().as_ref().is_some_and(|(swarm, config)| config.fetch && swarm.strong_count() > 0)
    }

    /// The policy for which blocks are served to IPFS peers; `Off` if no swarm is attached.
    #[must_use]
    pub fn sharing(&self) -> SharingPolicy {
        let attached = self.shared.swarm.swarm.lock();
        let attached = attached.as_ref().filter(|(swarm, _)| swarm.strong_count() > 0);
        attached.map_or(SharingPolicy::Off, |(_, config)| self.cluster_sharing().unwrap_or(config.share))
    }

    /// The counters of this node's fetches from the IPFS network.
    #[must_use]
    pub fn fetch_counts(&self) -> FetchCounts {
        *self.shared.swarm.counts.lock()
    }
}

// Checks of whether a block is covered by a pin that is shared on the IPFS network.
impl Node {
    /// Whether a pin whose name begins with [`SHARED_PREFIX`](crate::swarm::SHARED_PREFIX) covers the block, in this
    /// node's replica.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn is_marked_shared(&self, multihash: Multihash) -> Result<bool, ReadError> {
        let searches = &self.shared.swarm.searches;
        searches.find(&self.shared.reader, &searches.marked, multihash).await
    }

    /// Whether [`SharingPolicy::Pinned`] includes the block, in this node's replica.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn is_pinned_shared(&self, multihash: Multihash) -> Result<bool, ReadError> {
        let searches = &self.shared.swarm.searches;
        searches.find(&self.shared.reader, &searches.pinned, multihash).await
    }
}

// The calls with which a swarm replicates IPNS keys.
impl Node {
    /// Returns a receiver for the other members' IPNS key requests. While there is no receiver, the node responds with
    /// [`KeyResponse::Unsupported`].
    #[doc(hidden)]
    #[must_use]
    pub fn key_requests(&self) -> mpsc::Receiver<(KeyRequestSender, KeyRequest)> {
        self.shared.swarm.key_request_router.serve()
    }

    /// Responds to an IPNS key request, unless the requesting peer isn't a cluster member.
    #[doc(hidden)]
    pub fn respond_with_keys(&self, KeyRequestSender(peer, number): KeyRequestSender, response: KeyResponse) {
        if self.memberships().borrow().membership.incarnation(peer).is_some() {
            let _lost_as_by_a_network = send(&*self.shared.transport, peer, number, &KeyMessage::Response(response));
        }
    }

    /// Sends an IPNS key request to another member. Returns `None` if that member isn't connected, or doesn't respond
    /// within ten seconds.
    #[doc(hidden)]
    pub async fn request_keys(&self, peer: NodeId, request: KeyRequest) -> Option<KeyResponse> {
        let transport = &*self.shared.transport;
        // Use a random request number, so that a late response to a request from before a restart can't match this one.
        let number = runtime::random();
        let response = self.shared.swarm.key_request_router.expect(peer, number);
        send(transport, peer, number, &KeyMessage::Request(request))?;
        timeout(RESPONSE_TIMEOUT, response).await.ok()?.ok()
    }

    /// Sets what this node's health reports say about its IPNS keys.
    #[doc(hidden)]
    pub fn report_keys(&self, report: IpnsKeyReport, problems: IpnsKeyProblems) {
        self.shared.swarm.key_request_router.set_report(report, problems);
    }

    /// The swarm's latest report on this node's IPNS keys. If no swarm is attached, every key that isn't deleted is
    /// reported as missing.
    pub(crate) async fn key_report(&self) -> Option<(IpnsKeyReport, IpnsKeyProblems)> {
        if self.shared.swarm.key_request_router.running_server().is_some() {
            return self.shared.swarm.key_request_router.report();
        }
        let mut lacking = Vec::new();
        let mut after = None;
        loop {
            let page = self
                .references(ReservedReferenceKind::IpnsKey.prefix().to_owned(), after, KEY_PAGE, Consistency::Local)
                .await
                .ok()?
                .value;
            for (label, reference) in page.references {
                // Check that the key hasn't been deleted. The tuple mirrors `SettingHeadRecord` in `blockraft-swarm`:
                // the key's name, and whether the key is deleted.
                let is_live = matches!(reference.target.record::<(String, bool)>(), Ok((_, false)));
                if !is_live || lacking.len() == IpnsKeyReport::LACKING_MAX {
                    continue;
                }
                let peer_id = label.as_str().strip_prefix(ReservedReferenceKind::IpnsKey.prefix())?;
                let binding = Label::new(format!("{}{peer_id}", ReservedReferenceKind::IpnsName.prefix())).ok()?;
                let is_published = self.reference(binding, Consistency::Local).await.ok()?.value.is_some();
                lacking.extend(ipns_name(peer_id).map(|id| MissingKey::new(id, is_published)));
            }
            after = page.next;
            if after.is_none() {
                let report = if lacking.is_empty() { IpnsKeyReport::NoSwarm } else { IpnsKeyReport::Lacks(lacking) };
                return Some((report, IpnsKeyProblems::default()));
            }
        }
    }
}

/// Converts a peer id to a CID of version 1 with the codec `libp2p-key`, in base 36.
fn ipns_name(peer_id: &str) -> Option<String> {
    let multihash = Base::Base58Btc.decode(peer_id).ok()?;
    Some(multibase::encode(Base::Base36Lower, [&[1, 0x72][..], &multihash].concat()))
}

const KEY_PAGE: usize = 1_000;
