//! Runs groups in memory on a paused clock, and reads their metrics as Prometheus would.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use blockraft_raft::{
    App, COMMAND_BYTES_MAX, ErrorKind, MemoryStorage, Network, NodeId, RaftNode, Snapshot, SnapshotReader,
};
use blockraft_raft_blocks::{BlockNode, Bytes, Cid, CidBlocks, CidStore, StoreResult};
use metrics::set_default_local_recorder;
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::{BUCKETS, connect, connect_with_labels};

struct Length(usize);

impl App for Length {
    type Command = String;
    type Reply = ();

    fn apply(&mut self, text: String) {
        assert_ne!(text, FATAL);
        self.0 += text.len();
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items([self.0])
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0 = snapshot.item()?;
        Ok(())
    }
}

const FATAL: &str = "panic";

type Node = RaftNode<Length>;

fn recorder() -> PrometheusRecorder {
    PrometheusBuilder::new().set_buckets(BUCKETS).unwrap().build_recorder()
}

async fn start(id: u64, members: &str, network: &Network) -> Node {
    let builder = RaftNode::builder(NodeId(id), Length(0)).members(members).transport(network.clone());
    builder.in_memory(&MemoryStorage::new()).start().await.unwrap()
}

async fn single() -> Node {
    let node = start(1, "1=a:1", &Network::new()).await;
    node.append_entry(String::new()).await.unwrap();
    node
}

/// Three connected members with the label `id`. The leader comes first.
async fn three() -> [Node; 3] {
    let network = Network::new();
    let members = "1=a:1,2=b:1,3=c:1";
    let mut nodes =
        [start(1, members, &network).await, start(2, members, &network).await, start(3, members, &network).await];
    for node in &nodes {
        connect_with_labels(node, &[("id", &id(node).to_string())]).unwrap();
    }
    nodes[0].append_entry(String::new()).await.unwrap();
    next_status().await;
    nodes.sort_by_key(|node| !node.is_leader());
    nodes
}

fn id(node: &Node) -> NodeId {
    node.stats().node_id
}

async fn next_status() {
    sleep(Duration::from_secs(2)).await;
}

/// The value of a series as the exporter prints it, without the prefix `blockraft_` and without quotes.
fn value(recorder: &PrometheusRecorder, series: &str) -> String {
    let page = recorder.handle().render().replace('"', "");
    let start = format!("blockraft_{series} ");
    let found = page.lines().find_map(|line| line.strip_prefix(&start));
    found.unwrap_or_else(|| panic!("no {series} in\n{page}")).to_owned()
}

fn number(recorder: &PrometheusRecorder, series: &str) -> u64 {
    value(recorder, series).parse().unwrap()
}

#[tokio::test(start_paused = true)]
async fn writes_reads_and_snapshots_are_measured() {
    let recorder = recorder();
    let _installed = set_default_local_recorder(&recorder);
    let node = single().await;
    connect(&node).unwrap();
    assert_eq!(number(&recorder, "role{role=leader}"), 1, "the gauges are set at once");

    for _ in 0..3 {
        node.append_entry("x".repeat(1000)).await.unwrap();
    }
    node.append_entries(["a".into(), "b".into()]).await.unwrap();
    node.read(|_| ()).await.unwrap();
    node.read_blocking(|_| ()).await.unwrap();
    next_status().await;

    assert_eq!(number(&recorder, "requests_total{kind=write,outcome=ok}"), 4);
    assert_eq!(number(&recorder, "requests_total{kind=read,outcome=ok}"), 2);
    assert_eq!(number(&recorder, "requests_total{kind=write,outcome=unknown}"), 0);
    assert_eq!(number(&recorder, "request_seconds_bucket{kind=write,le=67.108864}"), 4);
    assert!(number(&recorder, "apply_seconds_count") >= 4);
    assert!(number(&recorder, "put_stage_seconds_count{stage=log_write}") >= 4);
    assert!((3000..4000).contains(&number(&recorder, "log_bytes")));
    let stats = node.stats();
    assert_eq!(number(&recorder, "log_entries"), stats.log_size);
    assert_eq!(number(&recorder, "commit_index"), stats.commit_index.0);
    assert_eq!(number(&recorder, "applied_index"), stats.last_applied.0);
    assert_eq!(number(&recorder, "term"), stats.term.0);
    assert_eq!(number(&recorder, "apply_backlog_seconds"), 0);

    node.snapshot().await.unwrap();
    next_status().await;
    assert_eq!(number(&recorder, "snapshot_seconds_count"), 1);
    assert!(number(&recorder, "log_bytes") < 3000);
}

#[tokio::test(start_paused = true)]
async fn failed_and_cancelled_requests_are_counted_by_outcome() {
    let recorder = recorder();
    let _installed = set_default_local_recorder(&recorder);
    // The other member never starts.
    let node = start(1, "1=a:1,2=b:1", &Network::new()).await;
    connect(&node).unwrap();

    node.append_entry("x".repeat(COMMAND_BYTES_MAX + 1)).await.unwrap_err();
    node.read(|_| ()).await.unwrap_err();
    timeout(Duration::from_secs(1), node.append_entry(String::new())).await.unwrap_err();

    assert_eq!(number(&recorder, "requests_total{kind=write,outcome=too_large}"), 1);
    assert_eq!(number(&recorder, "requests_total{kind=read,outcome=unavailable}"), 1);
    assert_eq!(number(&recorder, "requests_total{kind=write,outcome=cancelled}"), 1);
    assert_eq!(number(&recorder, "requests_total{kind=write,outcome=ok}"), 0);
    assert_eq!(number(&recorder, "request_seconds_sum{kind=write}"), 1);
    assert_eq!(number(&recorder, "leader_known"), 0);
}

#[tokio::test(start_paused = true)]
async fn leader_changes_in_quick_succession_are_all_counted() {
    let recorder = recorder();
    let _installed = set_default_local_recorder(&recorder);
    let [first, second, third] = &three().await;
    let changes = |node| number(&recorder, &format!("leader_changes_total{{id={}}}", id(node)));
    let before = [first, second, third].map(changes);

    for (from, to) in [(first, second), (second, first), (first, second)] {
        from.transfer_leadership(id(to)).await.unwrap();
        third.read(|_| ()).await.unwrap();
    }

    assert_eq!([first, second, third].map(changes), before.map(|count| count + 3));
    let leads = |node| number(&recorder, &format!("role{{id={},role=leader}}", id(node)));
    assert_eq!([first, second, third].map(leads), [0, 1, 0]);
    assert_eq!(value(&recorder, &format!("member_lag_entries{{id={},member={}}}", id(first), id(third))), "NaN");
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_down_lags_until_it_is_removed() {
    let recorder = recorder();
    let _installed = set_default_local_recorder(&recorder);
    let [leader, up, down] = &three().await;
    let of = |name, peer| value(&recorder, &format!("{name}{{id={},member={}}}", id(leader), id(peer)));

    down.shutdown().await;
    for _ in 0..5 {
        leader.append_entry(String::new()).await.unwrap();
    }
    next_status().await;
    next_status().await;
    assert_eq!([of("member_lag_entries", up), of("peer_connected", up)], ["0", "1"]);
    assert_eq!([of("member_lag_entries", down), of("peer_connected", down)], ["5", "0"]);

    leader.remove_member(id(down)).await.unwrap();
    next_status().await;
    assert_eq!([of("member_lag_entries", down), of("peer_connected", down)], ["NaN", "NaN"]);

    leader.shutdown().await;
    assert_eq!([of("member_lag_entries", up), of("peer_connected", up)], ["NaN", "NaN"]);
}

#[tokio::test(start_paused = true)]
async fn dropping_the_last_handle_stops_a_connected_member_and_ends_its_gauges() {
    let recorder = recorder();
    let _installed = set_default_local_recorder(&recorder);
    let node = single().await;
    connect(&node).unwrap();
    let mut leadership = node.leadership();

    drop(node);
    let freed = async { while leadership.changed().await.is_ok() {} };
    timeout(Duration::from_secs(60), freed).await.unwrap();

    assert_gauges_ended(&recorder);
    assert_eq!(number(&recorder, "stops_total{reason=stopped}"), 1);
    assert_eq!(number(&recorder, "stops_total{reason=failed}"), 0);
}

fn assert_gauges_ended(recorder: &PrometheusRecorder) {
    let page = recorder.handle().render();
    let gauges = Vec::from_iter(page.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" gauge")));
    assert!(gauges.contains(&"blockraft_leader_known"), "{page}");
    for line in page.lines().filter(|line| line.split(['{', ' ']).next().is_some_and(|name| gauges.contains(&name))) {
        assert!(line.ends_with(" NaN"), "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failure_is_counted_although_the_gauges_end() {
    let recorder = recorder();
    let _installed = set_default_local_recorder(&recorder);
    let node = single().await;
    connect(&node).unwrap();

    node.append_entry(FATAL.to_owned()).await.unwrap_err();
    node.stopped().await;

    assert_gauges_ended(&recorder);
    assert_eq!(number(&recorder, "stops_total{reason=failed}"), 1);
}

#[derive(Default)]
struct Store(Mutex<BTreeMap<Cid, Bytes>>);

impl CidStore for Store {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.0.lock().extend(blocks.iter().cloned());
        Ok(())
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        Ok(self.0.lock().get(cid).cloned())
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.0.lock().contains_key(cid))
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.0.lock().retain(|cid, _| !cids.contains(cid));
        Ok(())
    }

    async fn flush(&self) -> StoreResult<()> {
        Ok(())
    }
}

/// A connected single member with two blocks. One of them is lost.
async fn with_lost_block() -> RaftNode<CidBlocks<Arc<Store>>> {
    let store = Arc::new(Store::default());
    let builder = RaftNode::builder(NodeId(1), CidBlocks::durable(Arc::clone(&store)));
    let builder = builder.members("1=a:1").transport(Network::new()).in_memory(&MemoryStorage::new());
    let node = builder.start().await.unwrap();
    connect(&node).unwrap();
    node.put("kept").await.unwrap();
    let lost = node.put("lost").await.unwrap();
    node.snapshot().await.unwrap();
    store.0.lock().remove(&lost).unwrap();
    node.get(&lost).await.unwrap_err();
    next_status().await;
    node
}

#[tokio::test(start_paused = true)]
async fn the_gauges_of_a_block_store_follow_it_until_the_member_stops() {
    let recorder = recorder();
    let _installed = set_default_local_recorder(&recorder);
    let node = with_lost_block().await;
    let series = [
        "blocks",
        "blocks_missing",
        "blocks_lost",
        "blocks_repaired_total",
        "store_state{state=working}",
        "store_state{state=full}",
    ];
    assert_eq!(series.map(|series| number(&recorder, series)), [2, 1, 1, 0, 1, 0]);

    node.shutdown().await;
    assert_gauges_ended(&recorder);
}

#[tokio::test(start_paused = true)]
async fn a_stopped_member_can_be_connected_but_only_once() {
    let recorder = recorder();
    let _installed = set_default_local_recorder(&recorder);
    let node = single().await;
    node.shutdown().await;

    connect(&node).unwrap();
    assert_eq!(connect(&node).unwrap_err().kind(), ErrorKind::Invalid);
    node.append_entry(String::new()).await.unwrap_err();

    assert_gauges_ended(&recorder);
    assert_eq!(number(&recorder, "requests_total{kind=write,outcome=stopped}"), 1);
}

#[tokio::test(start_paused = true)]
async fn an_observer_that_panics_does_not_stop_the_member() {
    let node = single().await;
    node.observe(|_| panic!("a bug in the observer")).unwrap();
    node.append_entry(String::new()).await.unwrap();
    node.shutdown().await;
    assert_eq!(node.stopped().await.kind(), ErrorKind::Stopped);
}

#[tokio::test(start_paused = true)]
async fn every_metric_has_a_help_text_and_is_in_the_manual_with_its_type() {
    let recorder = recorder();
    let _installed = set_default_local_recorder(&recorder);
    let _nodes = three().await;
    let _store = with_lost_block().await;
    let page = recorder.handle().render();
    let manual =
        |name| std::fs::read_to_string(format!("{}/../../../docs/{name}", env!("CARGO_MANIFEST_DIR"))).unwrap();
    let own = manual("rust/metrics.md");
    let of_ipfs_node = manual("reference/metrics.md");

    let mut new = BTreeSet::new();
    for (name, kind) in page.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' ')) {
        assert!(page.contains(&format!("# HELP {name} ")), "{name}");
        let is_row = |line: &str| line.contains(&format!("`{name}`")) && line.contains(&format!("| {kind} |"));
        assert!(own.lines().any(is_row), "{name}");
        if !of_ipfs_node.lines().any(is_row) {
            new.insert(name.trim_start_matches("blockraft_"));
        }
    }
    let expected = [
        "apply_backlog_seconds",
        "apply_seconds",
        "blocks_lost",
        "blocks_missing",
        "leader_changes_total",
        "request_seconds",
        "requests_total",
        "snapshot_seconds",
        "stops_total",
    ];
    assert_eq!(new, expected.into());
}

#[cfg(mutations)]
#[test]
fn gauges_that_outlive_their_member_are_caught() {
    crate::mutations::choose(Some("GaugesOutliveMember"));
    assert!(std::panic::catch_unwind(a_failure_is_counted_although_the_gauges_end).is_err());
}
