//! The start and the stop of a swarm, with a fake one.

use core::time::Duration;
use std::net::TcpListener;
use std::path::Path;
use std::sync::Arc;
use std::{fs, thread};

use async_trait::async_trait;
use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
use blockraft_node::Node;
use blockraft_node::swarm::{
    BlockSource, Publishing, ResolvedIpnsName, Swarm, SwarmConfig, SwarmError, SwarmErrorKind, SwarmKey, SwarmOpener,
    SwarmPeer, SwarmStatus,
};

use crate::tests::settle::settle;
use crate::{ErrorKind, Server, ServerBuilder};

/// Refuses the address `wrong` at the check, and the address `taken` at the start.
#[derive(Debug)]
struct Opener;

#[async_trait]
impl SwarmOpener for Opener {
    fn check(&self, config: &SwarmConfig) -> Result<(), SwarmError> {
        if config.listen == ["wrong"] { Err(SwarmErrorKind::Invalid.because("no address")) } else { Ok(()) }
    }

    async fn open(&self, node: Node, config: SwarmConfig) -> Result<Arc<dyn Swarm>, SwarmError> {
        let held = node.clone();
        tokio::spawn(async move {
            let _node = held;
            core::future::pending::<()>().await;
        });
        if config.listen == ["taken"] {
            return Err(SwarmErrorKind::Unreachable.because("the port is taken"));
        }
        fs::create_dir_all(&config.folder).expect("made");
        let thread = thread::current().name().unwrap_or_default().to_owned();
        let swarm: Arc<dyn Swarm> = Arc::new(Fake { thread, config: config.clone(), _node: node.clone() });
        tokio::spawn(node.attach_swarm(&swarm, &config));
        Ok(swarm)
    }
}

/// Shares all that isn't denied. Its peer id is the name of the thread that opened it.
#[derive(Debug)]
struct Fake {
    thread: String,
    config: SwarmConfig,
    _node: Node,
}

#[async_trait]
impl Swarm for Fake {
    fn status(&self) -> SwarmStatus {
        let mut status = SwarmStatus::default();
        status.id.clone_from(&self.thread);
        status
    }

    async fn shares(&self, name: Multihash) -> bool {
        !(self.config.is_denied)(&name)
    }

    fn peers(&self) -> Vec<SwarmPeer> {
        Vec::new()
    }

    async fn connect(&self, _: &str) -> Result<String, SwarmError> {
        off()
    }

    async fn disconnect(&self, _: &str) -> Result<String, SwarmError> {
        off()
    }

    fn usable_origin(&self, _: &str) -> Result<String, SwarmError> {
        off()
    }

    fn source(&self, _: &Cid) -> Box<dyn BlockSource> {
        unreachable!("no test orders a fetch")
    }

    async fn keys(&self) -> Result<Vec<SwarmKey>, SwarmError> {
        off()
    }

    async fn add_key(&self, _: &str, _: Option<Vec<u8>>) -> Result<SwarmKey, SwarmError> {
        off()
    }

    async fn export_key(&self, _: &str) -> Result<Vec<u8>, SwarmError> {
        off()
    }

    async fn remove_key(&self, _: &str) -> Result<SwarmKey, SwarmError> {
        off()
    }

    async fn publish(&self, _: &str, _: &str, _: Publishing) -> Result<SwarmKey, SwarmError> {
        off()
    }

    async fn unpublish(&self, _: &str) -> Result<SwarmKey, SwarmError> {
        off()
    }

    async fn resolve(&self, _: &str, _: bool) -> Result<ResolvedIpnsName, SwarmError> {
        off()
    }
}

fn off<T>() -> Result<T, SwarmError> {
    Err(SwarmErrorKind::Off.because("a fake"))
}

fn single_node(dir: &Path) -> ServerBuilder {
    Server::builder(dir).create_if_missing().set("disk_reserve_bytes", 0).swarm_opener(Arc::new(Opener))
}

#[tokio::test]
async fn a_swarm_needs_a_setting_runs_on_its_own_threads_and_ends_with_the_server() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let swarm_dir = dir.path().join("node-1/swarm");
    let server = single_node(dir.path()).set("swarm_fetch", false).start().await.expect("created");
    assert!(server.node().swarm().is_none() && !swarm_dir.exists());
    server.shutdown().await.expect("stopped");

    for _start in 0..2 {
        let server = single_node(dir.path()).set("swarm_fetch", true).start().await.expect("the stores were closed");
        let swarm = Arc::downgrade(&server.node().swarm().expect("attached and kept"));
        assert_eq!(swarm.upgrade().expect("kept").status().id, "swarm");
        assert!(swarm_dir.is_dir());
        server.shutdown().await.expect("stopped");
        assert!(swarm.upgrade().is_none());
    }
}

#[tokio::test]
async fn a_start_with_a_swarm_fails_cleanly() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let data = dir.path().join("data");
    let refused = async |builder: ServerBuilder, kind, words| {
        let error = builder.start().await.expect_err("refused");
        assert!(error.kind() == kind && format!("{error:#}").contains(words), "{error:?}");
    };
    let without_opener = Server::builder(&data).create_if_missing().set("swarm_fetch", true);
    refused(without_opener, ErrorKind::Configuration, "blockraft-swarm").await;
    refused(single_node(&data).set("swarm_listen", "wrong"), ErrorKind::Configuration, "no address").await;
    let without_list = single_node(&data).set("swarm_fetch", true).set("http_denylist", data.join("absent").display());
    refused(without_list, ErrorKind::Configuration, "absent").await;
    assert!(!data.exists());

    // The swarm's error comes first, as the swarm is opened before HTTP.
    let taken = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let without_http = || single_node(&data).set("http_api", taken.local_addr().expect("bound"));
    refused(without_http().set("swarm_listen", "taken"), ErrorKind::Network, "the port is taken").await;
    refused(without_http().set("swarm_fetch", true), ErrorKind::Network, "HTTP").await;
    let server = single_node(&data).start().await.expect("the failed starts have closed their parts");
    server.shutdown().await.expect("stopped");
}

#[tokio::test]
async fn a_swarm_follows_the_settings_of_the_cluster() {
    use blockraft_client::{Client, ClientConfig};
    use blockraft_node::swarm::SharingPolicy;

    use crate::cluster_settings::{DENYLIST, set};

    let dir = tempfile::tempdir().expect("a temporary directory");
    let server = single_node(dir.path()).set("swarm_share", "all").start().await.expect("created");
    let config = ClientConfig::load(server.client_dir().expect("made")).expect("readable");
    let client = Client::connect(config).await.expect("connected");
    let node = server.node();
    let name = Multihash::of(HashCode::Sha2_256, b"denied");
    let state = async || (node.sharing(), node.swarm().expect("attached").shares(name).await);
    assert_eq!(state().await, (SharingPolicy::All, true));
    set(&client, "swarm_share", "marked").await.expect("set");
    set(&client, DENYLIST, &format!("/ipfs/{}", Cid::v1(Codec::RAW, name))).await.expect("set");
    node.until_settings_hold().await.expect("in force");
    assert_eq!(state().await, (SharingPolicy::Marked, false));
    set(&client, "swarm_share", "pinned").await.expect("set");
    node.until_settings_hold().await.expect("in force");
    assert_eq!(node.sharing(), SharingPolicy::Pinned);
    server.shutdown().await.expect("stopped");
}

#[tokio::test]
async fn a_swarm_without_a_gateway_follows_the_denylist() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let [first, second] = ["first", "second"].map(|text| Multihash::of(HashCode::Sha2_256, text.as_bytes()));
    let list = dir.path().join("denied.txt");
    let deny = |name| fs::write(&list, format!("/ipfs/{}", Cid::v1(Codec::DAG_PB, name))).expect("written");
    deny(first);
    let builder = single_node(&dir.path().join("data")).set("swarm_share", "all").set("http_denylist", list.display());
    let server = builder.start().await.expect("created");
    let swarm = server.node().swarm().expect("attached");
    assert_eq!((swarm.shares(first).await, swarm.shares(second).await), (false, true));
    deny(second);
    let follows = async || (!swarm.shares(second).await).then_some(());
    settle("the new list is obeyed", Duration::from_secs(60), follows).await;
    assert!(swarm.shares(first).await);
    drop(swarm);
    server.shutdown().await.expect("stopped");
}
