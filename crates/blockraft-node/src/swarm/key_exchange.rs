//! The calls with which a swarm replicates IPNS keys.

use blockraft_types::NodeId;
use blockraft_wire::client::KeyReport;
use tokio::sync::mpsc;
use tokio::time::timeout;

use crate::node::Node;
use crate::plane::exchange_frame::KEYS_SINCE;
use crate::runtime;
use crate::swarm::key_mail::{KeyCaller, KeyRequest, KeyResponse, Message, RESPONSE_TIMEOUT, send};

impl Node {
    /// The other members' requests for keys. Without a receiver, the response is [`KeyResponse::Unsupported`].
    #[doc(hidden)]
    #[must_use]
    pub fn key_requests(&self) -> mpsc::Receiver<(KeyCaller, KeyRequest)> {
        self.shared.swarm.key_mail.serve()
    }

    /// Responds to a request, unless the caller is no member.
    #[doc(hidden)]
    pub fn respond_with_keys(&self, KeyCaller(peer, number): KeyCaller, response: KeyResponse) {
        if self.memberships().borrow().membership.incarnation(peer).is_some() {
            let _lost_as_by_a_network = send(&*self.shared.transport, peer, number, &Message::Response(response));
        }
    }

    /// Asks another member. `None` if it isn't connected, or doesn't respond within ten seconds.
    #[doc(hidden)]
    pub async fn request_keys(&self, peer: NodeId, request: KeyRequest) -> Option<KeyResponse> {
        let transport = &*self.shared.transport;
        if transport.wire_version(peer) < KEYS_SINCE {
            // A peer that isn't connected has no version either.
            let is_connected = transport.peers().iter().any(|it| it.node == peer && it.connected.is_some());
            return is_connected.then_some(KeyResponse::Unsupported);
        }
        // Random, so that a response to an earlier process of this node matches nothing.
        let number = runtime::random();
        let response = self.shared.swarm.key_mail.expect(peer, number);
        send(transport, peer, number, &Message::Request(request))?;
        timeout(RESPONSE_TIMEOUT, response).await.ok()?.ok()
    }

    /// Sets what this node's health reports say about its keys.
    #[doc(hidden)]
    pub fn report_keys(&self, report: KeyReport) {
        self.shared.swarm.key_mail.set_report(report);
    }
}
