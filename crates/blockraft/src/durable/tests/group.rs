//! The members of a test, and checks of their directories.

use core::fmt::Debug;
use core::time::Duration;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use blockraft_raft::{App, Error, ErrorKind, Network, NodeId, RaftConfig, RaftNode};
use blockraft_raft_blocks::{AttachedBlock, BlockNode, Cid, CidBlocks, CidStore, StateLogic, Transaction};
use tempfile::TempDir;
use tokio::time::{pause, resume, timeout};

use crate::durable::app::MemberLogic;
use crate::durable::default_store::DefaultStore;
use crate::durable::member::DurableMember;

pub(super) type PlainNode = RaftNode<CidBlocks<DefaultStore>>;

pub(super) struct TestGroup {
    pub(super) root: TempDir,
    pub(super) network: Network,
}

impl TestGroup {
    pub(super) fn new() -> Self {
        Self { root: tempfile::tempdir().unwrap(), network: Network::new() }
    }

    pub(super) fn path(&self, id: u64) -> PathBuf {
        self.root.path().join(format!("data-{id}"))
    }

    pub(super) fn member(&self, id: u64) -> DurableMember {
        patient(DurableMember::new(self.path(id), self.network.clone()))
    }

    /// Creates the members 1 and 2, and stores a block.
    pub(super) async fn pair(&self) -> ([PlainNode; 2], Cid) {
        let one = self.member(1).create(NodeId(1), PAIR).await.unwrap();
        let two = self.member(2).create(NodeId(2), PAIR).await.unwrap();
        let cid = one.put(TEXT).await.unwrap();
        assert_has(&two, &cid).await;
        ([one, two], cid)
    }

    /// As `pair`, and stops the members.
    pub(super) async fn stopped_pair(&self) -> Cid {
        let (nodes, cid) = self.pair().await;
        stop(nodes).await;
        cid
    }

    pub(super) async fn open_pair(&self) -> [PlainNode; 2] {
        [self.member(1).open().await.unwrap(), self.member(2).open().await.unwrap()]
    }

    /// Checks that `start` fails as expected, and leaves all files as they are.
    pub(super) async fn assert_refused<T: Debug>(
        &self,
        start: impl Future<Output = Result<T, Error>>,
        kind: ErrorKind,
        advice: &str,
    ) {
        let before = files(self.root.path());
        let error = start.await.unwrap_err();
        assert!(error.kind() == kind && error.to_string().contains(advice), "{error:?}");
        assert_eq!(files(self.root.path()), before);
    }
}

pub(super) fn patient(member: DurableMember) -> DurableMember {
    let mut config = RaftConfig::default();
    config.request_timeout = TEST_TIMEOUT;
    member.configure(move |builder| builder.config(config))
}

/// Creates a group of one, and skips its wait for former peers.
pub(super) async fn create_alone<L: MemberLogic, S: CidStore>(
    member: DurableMember<L, S>,
    id: u64,
) -> Result<RaftNode<L::App<S>>, Error> {
    pause();
    let node = member.create(NodeId(id), format!("{id}=alone:7000")).await;
    resume();
    node
}

pub(super) async fn stop<A: App>(nodes: impl IntoIterator<Item = RaftNode<A>>) {
    for node in nodes {
        node.shutdown().await;
    }
}

pub(super) async fn assert_has<S: CidStore>(node: &RaftNode<CidBlocks<S>>, cid: &Cid) {
    assert_eq!(node.get(cid).await.unwrap().unwrap(), TEXT);
}

pub(super) async fn in_time<T>(work: impl Future<Output = T>) -> T {
    timeout(TEST_TIMEOUT, work).await.unwrap()
}

/// Every path below `directory`, with the length of each file.
pub(super) fn files(directory: &Path) -> BTreeMap<PathBuf, Option<u64>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(directory).unwrap().map(Result::unwrap) {
        let metadata = entry.metadata().unwrap();
        if metadata.is_dir() {
            found.extend(files(&entry.path()));
        }
        found.insert(entry.path(), metadata.is_file().then_some(metadata.len()));
    }
    found
}

/// Keeps the text of the last command.
pub(super) struct LastText;

impl StateLogic for LastText {
    type Command = String;
    type Reply = ();

    fn apply(transaction: &mut Transaction<'_>, text: String, _: Vec<AttachedBlock>) {
        transaction.insert("last", text);
    }
}

#[test]
fn the_list_of_files_shows_a_new_directory_and_a_longer_file() {
    let root = tempfile::tempdir().unwrap();
    fs::create_dir(root.path().join("inner")).unwrap();
    let mut seen = vec![BTreeMap::new(), files(root.path())];
    for text in ["", "longer"] {
        fs::write(root.path().join("inner/file"), text).unwrap();
        seen.push(files(root.path()));
    }
    assert!(seen.windows(2).all(|pair| pair[0] != pair[1]));
}

pub(super) const PAIR: &str = "1=a:7000,2=b:7000";
pub(super) const TEXT: &str = "hello world";
const TEST_TIMEOUT: Duration = Duration::from_secs(60);
