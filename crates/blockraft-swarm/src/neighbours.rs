//! Configured peers, and the remembered peers of the DHT.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use libp2p::kad::NodeStatus;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::address::{PeerAddress, without_id};
use crate::counters::Counters;
use crate::host::{Host, Kademlia};
use crate::plan::Plan;

/// Keeps a peer of `swarm_peers` connected.
pub(crate) async fn keep_connected(host: Host, counters: Arc<Counters>, named: PeerAddress) {
    let (subject, mut pause) = (named.to_string(), PAUSE_MIN);
    loop {
        match host.dial(named.peer, named.address.clone().into_iter().collect()).await {
            Ok(peer) => {
                counters.note(&subject, None);
                peer.is_chosen.store(true, Ordering::Relaxed);
                peer.gone.cancelled().await;
                pause = PAUSE_MIN;
            }
            Err(reason) => counters.note(&subject, Some(format!("{named} of swarm_peers: {reason}"))),
        }
        sleep(pause).await;
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// The file of remembered peers. The first line has the settings of the DHT, so that the peers of one DHT never lead
/// into another.
pub(crate) struct Remembered {
    path: PathBuf,
    heading: String,
}

impl Remembered {
    pub(crate) fn new(folder: &Path, plan: &Plan) -> Self {
        let protocol = plan.dht.iter().map(ToString::to_string);
        let heading = protocol.chain(plan.bootstrap.iter().map(ToString::to_string)).collect::<Vec<_>>().join(" ");
        Self { path: folder.join("peers"), heading }
    }

    pub(crate) fn read(&self) -> Vec<PeerAddress> {
        let text = fs::read_to_string(&self.path).unwrap_or_default();
        let mut lines = text.lines();
        let is_own = lines.next() == Some(&self.heading);
        lines.filter(|_| is_own).filter_map(|line| PeerAddress::parse(line).ok()).take(REMEMBERED_MAX).collect()
    }

    /// Records the connected peers of the DHT, and brings back bootstrap peers that the routing table has dropped.
    pub(crate) async fn keep(self, host: Host, bootstrap: Vec<PeerAddress>) {
        let mut pause = FIRST_RECORD_AFTER;
        loop {
            sleep(core::mem::replace(&mut pause, RECORD_PERIOD)).await;
            let bootstrap = bootstrap.clone();
            let lines = host.with(move |driver| {
                let kademlia = driver.kademlia()?;
                add_peers(kademlia, &bootstrap);
                let mut lines = Vec::new();
                for bucket in kademlia.kbuckets() {
                    lines.extend(bucket.iter().filter(|entry| entry.status == NodeStatus::Connected).map(|entry| {
                        let (peer, address) = (*entry.node.key.preimage(), without_id(entry.node.value.first()));
                        PeerAddress { peer, address: Some(address) }.to_string()
                    }));
                }
                lines.truncate(REMEMBERED_MAX);
                Some(lines)
            });
            if let Some(lines) = lines.await.flatten().filter(|lines| !lines.is_empty()) {
                let (path, text) = (self.path.clone(), format!("{}\n{}\n", self.heading, lines.join("\n")));
                // A torn file costs only the remembered peers.
                let _bootstrap_peers_remain = spawn_blocking(move || fs::write(path, text)).await;
            }
        }
    }
}

pub(crate) fn add_peers(kademlia: &mut Kademlia, peers: &[PeerAddress]) {
    for PeerAddress { peer, address } in peers {
        if let Some(address) = address {
            kademlia.add_address(peer, address.clone());
        }
    }
}

const PAUSE_MIN: Duration = Duration::from_millis(500);

const PAUSE_MAX: Duration = Duration::from_secs(30);

const FIRST_RECORD_AFTER: Duration = Duration::from_secs(20);

const RECORD_PERIOD: Duration = Duration::from_secs(300);

const REMEMBERED_MAX: usize = 32;
