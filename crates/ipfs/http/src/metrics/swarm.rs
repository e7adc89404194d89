//! The metrics of the node's peer on the IPFS network.

use blockraft_node::swarm::{FetchCounts, SwarmStatus};

use crate::metrics::text::MetricsPage;

impl MetricsPage {
    pub(super) fn swarm(&mut self, status: &SwarmStatus, fetches: &FetchCounts) {
        self.gauge("blockraft_swarm_peers", "Connected IPFS peers.", status.peers);
        self.gauge("blockraft_swarm_dht_peers", "Peers in the DHT routing table.", status.dht_peers);
        let help = "Current IPFS network problems. The node's console lists them.";
        self.gauge("blockraft_swarm_troubles", help, status.problems.len());
        self.fetches(fetches);
        self.counter("blockraft_swarm_served_blocks_total", "Blocks sent to peers.", status.served_blocks);
        self.counter("blockraft_swarm_served_bytes_total", "Block bytes sent to peers.", status.served_bytes);
        let help = "Invalid or unrequested blocks received from peers.";
        self.counter("blockraft_swarm_dropped_blocks_total", help, status.dropped_blocks);
        let help = "Oversized or malformed messages received from peers.";
        self.counter("blockraft_swarm_bad_messages_total", help, status.bad_messages);
        self.counter("blockraft_swarm_announced_total", "Keys announced in the DHT.", status.announced);
        let help = "Keys known to be waiting for announcement.";
        self.gauge("blockraft_swarm_announce_backlog", help, status.announce_backlog);
        let help = "Blocks skipped in this round because of swarm_announce_blocks, excluding their descendants.";
        self.gauge("blockraft_swarm_announce_left_out", help, status.announce_left_out);
        self.counter(
            "blockraft_swarm_published_total",
            "IPNS records published to the DHT or a router.",
            status.published,
        );
    }

    fn fetches(&mut self, fetches: &FetchCounts) {
        self.gauge("blockraft_swarm_fetches_running", "Pins that the node is fetching.", fetches.running);
        let help = "Running fetches that have waited several seconds for a block.";
        self.gauge("blockraft_swarm_fetches_stuck", help, fetches.stuck);
        let help = "Fetches that completed their pin.";
        self.counter("blockraft_swarm_fetches_completed_total", help, fetches.completed);
        self.counter("blockraft_swarm_fetches_failed_total", "Fetches that failed.", fetches.failed);
        self.counter("blockraft_swarm_fetched_blocks_total", "Blocks fetched and stored.", fetches.blocks);
        self.counter("blockraft_swarm_fetched_bytes_total", "Block bytes fetched and stored.", fetches.bytes);
    }
}
