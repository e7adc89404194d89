//! Serves the requests that other members make with [`Peers::ask`](crate::Peers::ask).

use core::time::Duration;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_transport::{Bulk, Transport};
use blockraft_types::NodeId;
use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::external::store::ExternalStore;
use crate::message::Message;

/// Serves the requests of the other members, one at a time for each.
pub(crate) struct PeerResponder {
    store: Option<Arc<dyn ExternalStore>>,
    transport: Arc<dyn Transport>,
    /// Each peer's newest request, with its token.
    wanted: BTreeMap<NodeId, watch::Sender<(u64, Vec<u8>)>>,
}

impl PeerResponder {
    /// Creates the responder. Without a `store`, it sends an empty response to every request.
    pub(crate) fn new(store: Option<Arc<dyn ExternalStore>>, transport: Arc<dyn Transport>) -> Self {
        Self { store, transport, wanted: BTreeMap::new() }
    }

    /// Returns the future that serves a request, or `None` if a response to `peer` is in progress. That response's
    /// future then serves this request too.
    pub(crate) fn take(
        &mut self,
        peer: NodeId,
        token: u64,
        request: Vec<u8>,
    ) -> Option<impl Future<Output = ()> + use<>> {
        self.wanted.retain(|_, wanted| !wanted.is_closed());
        if let Some(wanted) = self.wanted.get(&peer) {
            wanted.send_replace((token, request));
            return None;
        }
        let (sender, mut wanted) = watch::channel((token, request));
        self.wanted.insert(peer, sender);
        let store = self.store.clone();
        let transport = Arc::clone(&self.transport);
        Some(async move {
            loop {
                let (token, request) = wanted.borrow_and_update().clone();
                let body = match &store {
                    Some(store) => store.respond(request).await,
                    None => Bytes::new(),
                };
                let notice = Message::Repairing { token };
                // Reply to each repetition of the request with a progress notice, so that the peer keeps waiting
                // however slow the link is. Cancel the transfer if the peer falls silent or sends a new request.
                let unwanted = async {
                    while timeout(SILENCE_MAX, wanted.changed()).await.is_ok_and(|changed| changed.is_ok())
                        && wanted.borrow_and_update().0 == token
                    {
                        notice.send(peer, transport.as_ref());
                    }
                };
                tokio::select! {
                    biased;
                    () = unwanted => {}
                    _repeated_if_lost = transport.bulk(peer, Bulk { header: notice.encode(), body }) => {}
                }
                // Stop unless the peer has sent a new request meanwhile. That can happen because the peer may receive
                // this response before the transport confirms its delivery.
                if wanted.borrow().0 == token {
                    break;
                }
            }
        })
    }
}

/// This member gives up a response in progress if the peer hasn't repeated its request for this long.
const SILENCE_MAX: Duration = Duration::from_secs(10);
