//! A member on an empty volume beside the cluster that it belonged to.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use blockraft_client::ClientConfig;
use blockraft_node::Consistency;
use blockraft_types::NodeId;

use crate::bootstrap::inquiry::{BootstrapInquiryResponse, ask};
use crate::tests::addresses::member_addresses;
use crate::tests::settle::{WATCHDOG, eventually, settle};
use crate::{ClusterPlan, ClusterSecret, Server, admit};

/// The members `a` and `b`, of which `a` has bootstrapped the cluster alone.
struct Pair {
    root: tempfile::TempDir,
    secret: ClusterSecret,
    addresses: [SocketAddr; 2],
}

impl Pair {
    fn new() -> Self {
        let addresses = member_addresses(2).try_into().expect("two");
        let secret = ClusterSecret::generate().expect("made");
        Self { root: tempfile::tempdir().expect("made"), secret, addresses }
    }

    fn volume(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    fn short_plan(&self) -> ClusterPlan {
        ClusterPlan::new("a", &format!("a={}", self.addresses[0]), self.secret.clone()).expect("valid")
    }

    fn full_plan(&self, name: &str) -> ClusterPlan {
        let [a, b] = self.addresses;
        ClusterPlan::new(name, &format!("a={a},b={b}"), self.secret.clone()).expect("valid")
    }

    async fn start(&self, plan: ClusterPlan) -> Server {
        Server::builder(self.volume(&plan.name)).member_of(plan).start().await.expect("started")
    }

    /// Grows the cluster to both members, then replaces the disk of `a`. Returns `b`.
    async fn lose_first_disk(&self) -> Server {
        let first = self.start(self.short_plan()).await;
        let admitted = async {
            self.response_of(1).await;
            let client = ClientConfig::load(&self.volume("a").join("client")).expect("readable");
            admit(&client, &self.addresses[1].into()).await.expect("admitted");
        };
        let (second, ()) = tokio::join!(self.start(self.full_plan("b")), admitted);
        second.node().count(Consistency::Linearizable).await.expect("up to date");
        first.shutdown().await.expect("stopped");
        fs::remove_dir_all(self.volume("a")).expect("removed");
        second
    }

    async fn response_of(&self, member: usize) -> BootstrapInquiryResponse {
        let credentials = self.secret.admin().expect("issued");
        let address = self.addresses[member].into();
        settle("an answer", WATCHDOG, async || ask(&address, &credentials, self.secret.cluster()).await.ok()).await
    }

    /// Starts `a`, and waits until it says that it won't bootstrap.
    async fn assert_no_bootstrap(&self, plan: ClusterPlan) {
        let vetoed = settle("a veto", WATCHDOG, async || {
            matches!(self.response_of(0).await, BootstrapInquiryResponse::Empty(empty) if empty.veto.is_some())
                .then_some(())
        });
        let has_started = tokio::select! {
            _ = self.start(plan) => true,
            () = vetoed => false,
        };
        assert!(!has_started && !is_formatted(&self.volume("a")));
    }
}

fn is_formatted(volume: &Path) -> bool {
    volume.join("node").exists()
}

#[tokio::test]
async fn an_empty_member_that_unlisted_members_dial_bootstraps_nothing() {
    let pair = Pair::new();
    let second = pair.lose_first_disk().await;
    pair.assert_no_bootstrap(pair.short_plan()).await;
    assert!(pair.volume("a").join("node.new/cluster-exists").exists());
    second.shutdown().await.expect("stopped");
}

#[tokio::test]
async fn a_second_cluster_is_fenced_when_a_member_of_the_first_returns() {
    let pair = Pair::new();
    pair.lose_first_disk().await.shutdown().await.expect("stopped");
    let first = pair.start(pair.short_plan()).await;
    assert_eq!(first.node().superseded_by(), None);

    let second = pair.start(pair.full_plan("b")).await;
    let fence = pair.volume("a").join("node/fenced");
    eventually("the stored fence", WATCHDOG, || fence.exists().then_some(())).await;
    assert_eq!((first.node().superseded_by(), second.node().superseded_by()), (Some(NodeId(2)), None));
    first.shutdown().await.expect("stopped");
    second.shutdown().await.expect("stopped");
}

#[tokio::test]
async fn a_host_that_has_run_a_member_bootstraps_nothing_on_an_unmounted_volume() {
    let pair = Pair::new();
    let host = pair.root.path().join("host");
    let plan = pair.short_plan().with_host_state(&host);
    pair.start(plan.clone()).await.shutdown().await.expect("stopped");
    assert!(host.join(format!("member-of-{}", pair.secret.cluster())).exists());
    fs::rename(pair.volume("a"), pair.volume("unmounted")).expect("moved");
    pair.assert_no_bootstrap(plan).await;
}
