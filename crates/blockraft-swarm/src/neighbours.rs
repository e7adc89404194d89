//! Keeps the configured peers connected, and saves DHT peers for the next start.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::address::PeerAddress;
use crate::counters::SwarmCounters;
use crate::host::SwarmHost;
use crate::plan::ValidatedSwarmSettings;

/// Keeps a peer of `swarm_peers` connected.
pub(crate) async fn keep_connected(host: SwarmHost, counters: Arc<SwarmCounters>, named: PeerAddress) {
    let subject = named.to_string();
    let mut pause = PAUSE_MIN;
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

/// The file in which DHT peers are saved for the next start. Its first line records the DHT's settings, so that peers
/// saved for one DHT are never used to join another.
pub(crate) struct PeerCacheFile {
    path: PathBuf,
    heading: String,
}

impl PeerCacheFile {
    pub(crate) fn new(dir: &Path, plan: &ValidatedSwarmSettings) -> Self {
        Self { path: dir.join("peers"), heading: plan.network() }
    }

    pub(crate) fn read(&self) -> Vec<PeerAddress> {
        let text = fs::read_to_string(&self.path).unwrap_or_default();
        let mut lines = text.lines();
        let is_own = lines.next() == Some(&self.heading);
        lines.filter(|_| is_own).filter_map(|line| PeerAddress::parse(line).ok()).take(REMEMBERED_MAX).collect()
    }

    /// Periodically saves the responsive DHT peers to this node's file of known peers.
    pub(crate) async fn keep(self, host: SwarmHost) {
        let mut pause = FIRST_RECORD_AFTER;
        loop {
            sleep(core::mem::replace(&mut pause, RECORD_PERIOD)).await;
            let peers = host.table.lock().remembered();
            let lines: Vec<_> = peers.iter().take(REMEMBERED_MAX).map(ToString::to_string).collect();
            if !lines.is_empty() {
                let path = self.path.clone();
                let text = format!("{}\n{}\n", self.heading, lines.join("\n"));
                // Write without syncing, and ignore errors: a torn file loses only the saved peers, and the bootstrap
                // peers remain.
                let _bootstrap_peers_remain = spawn_blocking(move || fs::write(path, text)).await;
            }
        }
    }
}

const PAUSE_MIN: Duration = Duration::from_millis(500);

const PAUSE_MAX: Duration = Duration::from_secs(30);

const FIRST_RECORD_AFTER: Duration = Duration::from_secs(20);

const RECORD_PERIOD: Duration = Duration::from_secs(300);

const REMEMBERED_MAX: usize = 32;
