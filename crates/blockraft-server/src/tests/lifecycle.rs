//! Starts, stops and restarts of a single-node server, and the kinds of errors.

use std::fs;
use std::net::TcpListener;
use std::path::Path;
use std::time::Duration;

use blockraft_blocks::{Block, HashCode};
use blockraft_client::{CanStopDecision, Client, ClientConfig, NodeId};
use blockraft_node::token::TokenScope;
use blockraft_types::Role;
use futures::TryStreamExt;

use crate::http_tokens::{self, HttpTokenError, TokenGrant};
use crate::{ErrorKind, RaftConfig, RaftStats, Server, ServerBuilder};

fn single_node(dir: &Path) -> ServerBuilder {
    Server::builder(dir).create_if_missing().set("disk_reserve_bytes", 0)
}

async fn a_directory_survives_restarts() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [data, photos] = ["data", "photos"].map(|name| dir.path().join(name));
    fs::create_dir_all(photos.join("may")).expect("made");
    fs::write(photos.join("may/1.jpg"), vec![7; 300_000]).expect("written");
    let mut server = single_node(&data).start().await.expect("created");
    assert_eq!((server.http_api(), server.http_gateway()), (None, None));
    let root = server.add(&photos).await.expect("added");
    let cluster = server.cluster();
    for round in 0..3 {
        let config = ClientConfig::load(server.client_dir().expect("made")).expect("readable");
        let _connected_during_the_stop = Client::connect(config).await.expect("connected");
        server.shutdown().await.expect("stopped");
        server = single_node(&data).set("http_api", "127.0.0.1:0").start().await.expect("opened at once");
        assert_eq!((server.cluster(), server.http_api().is_some()), (cluster, true));
        let copy = dir.path().join(format!("copy-{round}"));
        server.restore(&root, &copy).await.expect("restored");
        assert_eq!(fs::read(copy.join("may/1.jpg")).expect("readable"), vec![7; 300_000]);
    }
    server.shutdown().await.expect("stopped");
}

#[tokio::test]
async fn a_directory_survives_restarts_on_one_thread() {
    a_directory_survives_restarts().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_survives_restarts_in_a_spawned_task() {
    tokio::spawn(a_directory_survives_restarts()).await.expect("no panic");
}

#[tokio::test]
async fn a_server_takes_a_raft_config_and_reports_stats() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("data");
    let config = RaftConfig::default().with_heartbeat_interval(Duration::from_millis(75));
    let refusal = single_node(&data).raft_config(config).start().await.expect_err("too rare");
    assert_eq!((refusal.kind(), data.exists()), (ErrorKind::Configuration, false));

    // Rounded up to ticks of 10 ms, these times would not fit together.
    let config = config.with_election_timeout_min(Duration::from_millis(155));
    let server = single_node(&data).raft_config(config).start().await.expect("created");
    let written = server.node().put(Block::hash(HashCode::Blake3, vec![1])).await.expect("put").position;
    let stats = server.stats();
    assert_eq!((stats.node_id, stats.state, stats.leader), (server.id(), Role::Leader, Some(server.id())));
    assert!(written.term <= stats.term && stats.last_applied <= stats.commit_index, "{stats:?}");
    let text = toml::to_string(&stats).expect("serialized");
    assert!(text.starts_with("node_id = 1\nstate = \"Leader\"\n"), "{text}");
    assert_eq!(toml::from_str::<RaftStats>(&text).expect("parsed"), stats);
    server.shutdown().await.expect("stopped");
}

#[tokio::test]
async fn a_dead_task_stops_the_server_with_its_name() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = single_node(&dir.path().join("data")).start().await.expect("created");
    let mut tasks = crate::tasks::BackgroundTasks::of(server.node());
    tasks.spawn("doomed", async { panic!("planted") });
    server.stopped().await;
    let error = server.shutdown().await.expect_err("failed").into_anyhow();
    assert!(format!("{error:#}").contains("`doomed` panicked"), "{error:#}");
}

#[tokio::test]
async fn a_program_manages_tokens_and_asks_before_a_stop() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = single_node(&dir.path().join("data")).start().await.expect("created");
    let config = ClientConfig::load(server.client_dir().expect("made")).expect("readable");
    let client = Client::connect(config).await.expect("connected");
    let name = "ci".parse().expect("a name");
    let grant = TokenGrant { quota: Some(9), ..TokenGrant::new(TokenScope::Write) };
    http_tokens::add(&client, &name, grant).await.expect("made");
    assert!(matches!(http_tokens::add(&client, &name, grant).await, Err(HttpTokenError::Exists(_))));
    let listed: Vec<_> = http_tokens::list(&client).try_collect().await.expect("listed");
    assert_eq!((listed.len(), listed[0].token.quota, listed[0].used), (1, Some(9), Some(0)));
    for existed in [true, false] {
        assert_eq!(http_tokens::remove(&client, &name).await.expect("answered"), existed);
    }
    assert_eq!(client.can_stop(NodeId(1), Duration::from_secs(20)).await.verdict, CanStopDecision::TooFewVoters);
    server.shutdown().await.expect("stopped");
}

#[tokio::test]
async fn a_refused_start_has_a_kind_and_leaves_nothing_behind() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("data");
    let kind = async |builder: ServerBuilder| builder.start().await.expect_err("refused").kind();
    assert_eq!(kind(Server::builder(&data)).await, ErrorKind::Missing);
    for (setting, value) in [("no_such", "1"), ("heartbeat_ms", "1s"), ("block_bytes_max", "0"), ("http_key", "absent")]
    {
        assert_eq!(kind(single_node(&data).set(setting, value)).await, ErrorKind::Configuration, "{setting}");
    }
    assert!(!data.exists());

    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    assert_eq!(kind(single_node(&data).set("http_api", taken.local_addr().expect("bound"))).await, ErrorKind::Network);
    let server = single_node(&data).start().await.expect("the failed start has closed its parts");
    assert_eq!(kind(single_node(&data)).await, ErrorKind::Locked);
    server.shutdown().await.expect("stopped");
}

#[tokio::test]
async fn a_server_notices_the_end_of_its_node() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    fs::write(dir.path().join("blockraft.toml"), "http_gateway = '127.0.0.1:0'").expect("written");
    let server = single_node(dir.path()).start().await.expect("created beside its settings");
    assert!(server.http_gateway().is_some());
    server.node().shutdown().await;
    server.stopped().await;
    server.shutdown().await.expect("a shutdown is no failure");
    single_node(dir.path()).start().await.expect("opened").shutdown().await.expect("stopped");
}
