//! Metrics and log events name their group. The test has its own process, because durable members log from other threads.

use std::fs::{self, File};
use std::io;

use blockraft_groups::{Host, HostId};
use blockraft_log_file::FileLog;
use blockraft_raft::{App, Network, NodeId, RaftNode, Snapshot, SnapshotReader};
use metrics_exporter_prometheus::PrometheusBuilder;

struct Stateless;

impl App for Stateless {
    type Command = u8;
    type Reply = ();

    fn apply(&mut self, _: u8) {}

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items([0u8])
    }

    fn restore(&mut self, _: SnapshotReader<'_>) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test]
async fn metrics_and_log_events_name_their_group() {
    let root = tempfile::tempdir().unwrap();
    let log = root.path().join("log");
    tracing_subscriber::fmt().with_ansi(false).with_writer(File::create(&log).unwrap()).init();
    let metrics = PrometheusBuilder::new().install_recorder().unwrap();

    let network = Network::new();
    let mut nodes = Vec::new();
    for id in [1, 2] {
        let directory = root.path().join(id.to_string());
        let host = Host::start(HostId(id), format!("host-{id}:1"), directory, network.clone()).await.unwrap();
        host.add_host(HostId(3 - id), format!("host-{}:1", 3 - id)).unwrap();
        for name in ["a", "b"] {
            let group = host.group(name, NodeId(id)).await.unwrap().with_metrics();
            let builder = RaftNode::builder(NodeId(id), Stateless).members("1=host-1:1,2=host-2:1");
            let builder = builder.on_disk(group.directory(), FileLog::opener());
            nodes.push(group.start(builder).await.unwrap());
        }
    }
    for node in [0, 1, 1] {
        nodes[node].append_entry(7).await.unwrap();
    }

    let log = fs::read_to_string(log).unwrap();
    for (name, writes) in [("a", 1), ("b", 2)] {
        let series = format!("blockraft_requests_total{{group=\"{name}\",kind=\"write\",outcome=\"ok\"}} {writes}");
        assert!(metrics.render().contains(&series), "{}", metrics.render());
        let span = format!("group{{name=\"{name}\"}}");
        assert!(log.lines().any(|line| line.contains(&span) && line.contains("became_leader")), "{log}");
    }
    assert!(log.lines().all(|line| line.contains("group{name=")), "{log}");
}
