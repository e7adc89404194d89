//! The peers that DNS lists under `/dnsaddr/HOST`.
//!
//! In `swarm_peers` and `swarm_bootstrap`, such an address stands for up to 16 peers, refreshed every five minutes. In
//! `ipfs swarm connect`, it stands for the first peer that responds. Without `/p2p/ID`, it isn't valid as an origin.

use core::future::pending;
use core::sync::atomic::Ordering;
use core::time::Duration;
use std::sync::Arc;

use futures::StreamExt;
use futures::future::OptionFuture;
use libp2p::{Multiaddr, PeerId};
use tokio::time::{sleep, timeout};

use crate::address::PeerAddress;
use crate::counters::SwarmCounters;
use crate::dns::DnsResolver;
use crate::host::SwarmHost;

pub(crate) struct PeerList {
    pub(crate) dns: DnsResolver,
    pub(crate) address: Multiaddr,
}

impl PeerList {
    /// Connects to the peer that responds first.
    pub(crate) async fn connect(self, host: SwarmHost) -> Result<PeerId, String> {
        let dials =
            self.dns.peers(self.address.clone()).map(|listed| host.dial(listed.peer, Vec::from_iter(listed.address)));
        let mut dials = dials.buffer_unordered(usize::MAX).boxed();
        let mut reason = EMPTY.to_owned();
        while let Some(dialled) = dials.next().await {
            match dialled {
                Ok(peer) => {
                    peer.is_chosen.store(true, Ordering::Relaxed);
                    return Ok(peer.id);
                }
                Err(failed) => reason = failed,
            }
        }
        Err(format!("{}: {reason}", self.address))
    }

    /// Runs `keep` concurrently for each listed peer except `own`. After each [`PERIOD`], cancels those calls, resolves
    /// the list again, and starts over.
    pub(crate) async fn follow<F: Future<Output = ()>>(
        self,
        own: PeerId,
        counters: Arc<SwarmCounters>,
        keep: impl Fn(PeerAddress) -> F,
    ) {
        let subject = self.address.to_string();
        let mut former = Vec::new();
        loop {
            let mut found = Vec::new();
            let round = self.dns.peers(self.address.clone()).for_each_concurrent(None, |listed| {
                counters.note(&subject, None);
                found.push(listed.to_string());
                let kept = OptionFuture::from((listed.peer != own).then(|| keep(listed)));
                async {
                    kept.await;
                    pending::<()>().await;
                }
            });
            let is_empty = timeout(PERIOD, round).await.is_ok();
            former.iter().filter(|peer| !found.contains(peer)).for_each(|gone: &String| counters.note(gone, None));
            former = found;
            if is_empty {
                counters.note(&subject, Some(format!("{subject}: {EMPTY}")));
                sleep(PAUSE).await;
            }
        }
    }
}

const EMPTY: &str = "DNS lists no peer with TCP or WebSocket there";

const PERIOD: Duration = Duration::from_secs(300);

const PAUSE: Duration = Duration::from_secs(5);
