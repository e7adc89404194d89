//! Restores from the checkpoints in a cluster's prefix, and into a bucket.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, HashCode};
use blockraft_blocks_segment::{OpenFileLimits, Options};
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_node::{BucketOpener, BucketOperation, BucketPhase, Consistency};
use blockraft_objects::{FaultyObjectStore, MemoryObjectStore, ObjectError, ObjectStore};
use blockraft_objects_s3::S3Settings;
use futures::TryStreamExt;
use tempfile::TempDir;

use super::buckets::{assert_has, attach, blocks, builder, checkpoint, hurry, put};
use super::stored_cluster::{files, stop, until};
use crate::backup::repository::{OnMissingBlocks, Repository, VerifyDepth};
use crate::backup::{BucketTakeover, RestoreOptions, RestoreOutcome, restore, s3_opener};
use crate::blocks::BlockStore;
use crate::location::lasting_address;
use crate::parts::segments::{MissingSegments, open_segments};
use crate::tests::settle::{WATCHDOG, settle};
use crate::{Server, ServerError};

/// A cluster with evicted blocks, a pinned file, a reference and a checkpoint.
struct Original {
    home: TempDir,
    /// The cluster's prefix in the bucket.
    prefix: PathBuf,
    root: Cid,
    state: String,
}

impl Original {
    async fn start(more: Vec<Block>) -> (Self, Server) {
        let home = tempfile::tempdir().unwrap();
        let server = builder(&home.path().join("old")).create_if_missing().start().await.unwrap();
        fs::create_dir(home.path().join("bucket")).unwrap();
        fs::write(home.path().join("file"), content()).unwrap();
        let root = server.add(home.path().join("file")).await.unwrap();
        let change = ReferenceChange { name: www(), expected: None, target: Some(ReferenceTarget(root.clone())) };
        server.node().change_reference(change).await.unwrap();
        put(&server, blocks(0..40)).await;
        put(&server, more).await;
        hurry(&server);
        attach(&server, &home.path().join("bucket")).await;
        until(|| server.node().bucket_status().traffic.evicted_bytes > 1 << 20).await;
        // The keeper measures the reference's pin a second or two after the change, which would outdate the checkpoint.
        let pins = server.node().pin_set();
        let are_measured = async || pins.of(&root).await.unwrap().iter().all(|pin| pin.is_measured).then_some(());
        settle("the pins are measured", WATCHDOG, are_measured).await;
        checkpoint(&server).await;
        let prefix = server.node().bucket_status().folder.into();
        let state = state(&server, &root).await;
        (Self { home, prefix, root, state }, server)
    }

    async fn destroyed(more: Vec<Block>) -> Self {
        let (original, server) = Self::start(more).await;
        stop([server]).await;
        fs::remove_dir_all(original.path("old")).unwrap();
        original
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    fn repository(&self) -> Repository {
        repository(&self.prefix)
    }

    fn with_bucket(&self) -> RestoreOptions {
        RestoreOptions { bucket: Some(self.path("bucket").display().to_string()), ..RestoreOptions::default() }
    }

    async fn restore(&self, name: &str, options: RestoreOptions) -> Result<RestoreOutcome, ServerError> {
        let repository = self.repository();
        let is_repeated = self.path(name).exists();
        let options = RestoreOptions { address: (!is_repeated).then(|| lasting_address().into()), ..options };
        restore(&repository, &repository.find(None).await.unwrap(), &self.path(name), &options).await
    }

    async fn assert_is_in(&self, server: &Server) {
        assert_eq!(state(server, &self.root).await, self.state);
        assert_has(server, blocks(0..40)).await;
        let copy = self.path(&server.cluster().to_string());
        server.restore(&self.root, &copy).await.unwrap();
        assert!(fs::read(copy).unwrap() == content().as_bytes());
    }
}

fn content() -> String {
    (0..100_000).map(|number| number.to_string()).collect()
}

fn www() -> Label {
    Label::new("www").unwrap()
}

async fn state(server: &Server, root: &Cid) -> String {
    let node = server.node();
    let rows = node.list(None, 1_000, Consistency::Linearizable).await.unwrap().value.entries;
    let reference = node.reference(www(), Consistency::Linearizable).await.unwrap().value.unwrap();
    let pins = node.pin_set().of(root).await.unwrap();
    assert_eq!(pins.len(), 2, "the pins of the upload and of the reference");
    format!("{rows:?} {reference:?} {pins:?}")
}

fn copy_directory(from: &Path, to: &Path) {
    for path in files(from) {
        let to = to.join(path.strip_prefix(from).unwrap());
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        // The cluster may have removed the object.
        drop(fs::copy(path, to));
    }
}

fn repository(prefix: &Path) -> Repository {
    let target: blockraft_objects_s3::Target = prefix.to_str().unwrap().parse().unwrap();
    Repository::new(target.open(&S3Settings::new()).unwrap())
}

fn objects(prefix: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    files(prefix).into_iter().map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_destroyed_cluster_returns_from_its_checkpoint_to_a_disk_or_a_bucket() {
    // More than a page of rows, and more than a pack.
    let large = (0..21).map(|byte| Block::hash(HashCode::Blake3, vec![byte; 2 << 20]));
    let small = (0..1_100_u32).map(|number| Block::hash(HashCode::Sha2_256, number.to_string()));
    let more: Vec<Block> = large.chain(small).collect();
    let original = Original::destroyed(more.clone()).await;
    let before = objects(&original.prefix);

    assert_eq!(original.restore("disk", RestoreOptions::default()).await.unwrap().bucket_folder, None);
    let server = builder(&original.path("disk")).start().await.unwrap();
    original.assert_is_in(&server).await;
    assert_has(&server, more.clone()).await;
    assert_eq!(server.node().bucket_status().phase, BucketPhase::None);
    stop([server]).await;

    let restored = original.restore("cold", original.with_bucket()).await.unwrap();
    let local = open_segments(
        &original.path("cold/node-1/blocks"),
        Options::default(),
        OpenFileLimits::default(),
        MissingSegments::Refuse,
    )
    .unwrap();
    assert_eq!(local.count().await.unwrap(), 0);
    local.close().await.unwrap();
    drop(local);
    let server = builder(&original.path("cold")).start().await.unwrap();
    let status = server.node().bucket(BucketOperation::Status).await.unwrap();
    assert_eq!((status.phase, status.backlog_blocks, status.packs), (BucketPhase::Attached, 0, 2));
    assert_eq!(restored.bucket_folder, Some(status.folder));
    original.assert_is_in(&server).await;
    assert_has(&server, more).await;
    stop([server]).await;
    assert!(objects(&original.prefix) == before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_cluster_changes_no_object_of_its_living_original() {
    let (original, living) = Original::start(Vec::new()).await;
    // At rest, the original has one checkpoint, and changes no object itself.
    let count = |name: &str| fs::read_dir(original.prefix.join(name)).unwrap().count();
    until(|| !living.node().bucket_status().has_changed && (count("manifests"), count("catalogs")) == (1, 1)).await;
    let id = original.repository().find(None).await.unwrap().id;
    until(|| original.prefix.join("points").join(&id).exists() && count("points") == 1).await;
    let before = objects(&original.prefix);

    let prefix = PathBuf::from(original.restore("new", original.with_bucket()).await.unwrap().bucket_folder.unwrap());
    let server = builder(&original.path("new")).start().await.unwrap();
    let first_packs = objects(&prefix.join("packs"));
    hurry(&server);
    for block in blocks(0..40) {
        server.node().delete_once(*block.multihash()).await.unwrap();
    }
    put(&server, blocks(40..60)).await;
    let wanted = server.node().bucket(BucketOperation::Purge).await.unwrap().purge_wanted;
    until(|| wanted <= server.node().bucket_status().purge_done).await;
    assert!(!first_packs.is_empty() && first_packs.keys().all(|pack| !pack.exists()));
    assert_has(&server, blocks(40..60)).await;

    assert!(objects(&original.prefix) == before);
    let verified = original.repository().verify(VerifyDepth::Blocks).await.unwrap();
    assert!(verified.damaged.is_empty() && matches!(verified.backups[..], [(_, Ok(()))]));
    original.assert_is_in(&living).await;
    stop([server, living]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_takeover_copies_no_block_shuts_the_original_out_and_moves_only_to_a_complete_copy() {
    let (original, living) = Original::start(Vec::new()).await;
    let name = original.prefix.file_name().unwrap().to_str().unwrap();
    let taking = |seconds| RestoreOptions {
        takeover: Some(BucketTakeover { wait: Duration::from_secs(seconds), ..BucketTakeover::new(name) }),
        ..original.with_bucket()
    };
    let refused = original.restore("first", taking(60)).await.unwrap_err();
    assert!(
        matches!(refused.find_cause(), Some(blockraft_node_core::tiering::TieringError::InUse { .. })),
        "{refused:?}"
    );
    checkpoint(&living).await;
    stop([living]).await;

    let packs = objects(&original.prefix.join("packs"));
    for heir in ["first", "second"] {
        original.restore(heir, taking(0)).await.unwrap();
    }
    assert_eq!(files(&original.prefix.join("holders")).len(), 1);
    let returned = builder(&original.path("old")).start().await.unwrap();
    let refused = returned.node().bucket(BucketOperation::Attach(original.with_bucket().bucket.unwrap())).await;
    assert!(refused.unwrap_err().to_string().contains("has taken over"));
    stop([returned]).await;

    let server = builder(&original.path("second")).start().await.unwrap();
    checkpoint(&server).await;
    let status = server.node().bucket_status();
    assert!(
        status.awaits_adoption && 50 * (status.traffic.read_bytes + status.traffic.written_bytes) < status.cold_bytes
    );
    hurry(&server);
    original.assert_is_in(&server).await;
    assert!(objects(&original.prefix.join("packs")) == packs);
    assert_eq!(original.repository().find(None).await.unwrap().cluster, server.cluster().to_string());

    let copy = original.path("copy");
    let moved = original.path("copy").join(name);
    let move_there = async || server.node().bucket(BucketOperation::Move(copy.display().to_string())).await;
    copy_directory(&original.prefix, &moved);
    put(&server, blocks(40..42)).await;
    checkpoint(&server).await;
    assert!(move_there().await.unwrap_err().to_string().contains("the copy lacks packs/"));
    copy_directory(&original.prefix, &moved);
    assert_eq!(Path::new(&move_there().await.unwrap().folder), moved);
    fs::rename(original.path("bucket"), original.path("gone")).unwrap();

    server.node().bucket(BucketOperation::Adopt).await.unwrap();
    server.node().delete_once(*blocks(0..1)[0].multihash()).await.unwrap();
    let wanted = server.node().bucket(BucketOperation::Purge).await.unwrap().purge_wanted;
    until(|| wanted <= server.node().bucket_status().purge_done).await;
    assert!(packs.keys().any(|pack| !moved.join("packs").join(pack.file_name().unwrap()).exists()));
    assert_has(&server, blocks(1..42)).await;
    stop([server]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_takeover_is_undone_only_if_the_new_cluster_is_stopped_and_has_not_adopted() {
    let (original, server) = Original::start(Vec::new()).await;
    stop([server]).await;
    let name = original.prefix.file_name().unwrap().to_str().unwrap();
    let takeover = |seconds| BucketTakeover { wait: Duration::from_secs(seconds), ..BucketTakeover::new(name) };
    let opener = s3_opener(S3Settings::new());
    let bucket = original.with_bucket().bucket.unwrap();
    let undo = async |seconds: u64, accepts_loss: bool| {
        let undone = takeover(seconds).undo(&*opener, &bucket, accepts_loss).await;
        undone.map_or_else(|error| error.to_string(), |()| "undone".to_owned())
    };
    assert!(undo(0, true).await.contains("no takeover"));

    original.restore("new", RestoreOptions { takeover: Some(takeover(0)), ..original.with_bucket() }).await.unwrap();
    let new = builder(&original.path("new")).start().await.unwrap();
    hurry(&new);
    put(&new, blocks(40..41)).await;
    checkpoint(&new).await;
    assert!(undo(60, true).await.contains("is running"));
    stop([new]).await;
    assert!(undo(0, false).await.contains("--accept-data-loss"));

    let marker = files(&original.prefix.join("holders")).remove(0);
    let adoption = original.prefix.join("adoptions").join(marker.to_str().unwrap().rsplit('-').next().unwrap());
    fs::create_dir_all(adoption.parent().unwrap()).unwrap();
    fs::write(&adoption, "\n").unwrap();
    assert!(undo(0, true).await.contains("bucket adopt") && marker.exists());
    fs::remove_file(adoption).unwrap();

    assert_eq!(undo(0, true).await, "undone");
    let returned = builder(&original.path("old")).start().await.unwrap();
    returned.node().bucket(BucketOperation::Attach(bucket.clone())).await.unwrap();
    assert!(original.prefix.join("cluster").exists() && !marker.exists());
    stop([returned]).await;
}

#[derive(Debug)]
struct Opened(Arc<dyn ObjectStore>);

#[async_trait]
impl BucketOpener for Opened {
    async fn open(&self, _: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        Ok(Arc::clone(&self.0))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_restore_keeps_its_packs_and_leaves_a_prefix_that_another_attempt_has_completed() {
    let original = Original::destroyed(Vec::new()).await;
    let memory = MemoryObjectStore::new();
    let keys = async || memory.list("").map_ok(|object| object.key).try_collect::<Vec<_>>().await.unwrap();
    let through = |store: Arc<dyn ObjectStore>| RestoreOptions {
        bucket: Some("memory:".to_owned()),
        bucket_opener: Some(Arc::new(Opened(store))),
        ..RestoreOptions::default()
    };
    let counted = FaultyObjectStore::new(Arc::new(MemoryObjectStore::new()));
    original.restore("whole", through(Arc::new(counted.clone()))).await.unwrap();
    let interrupt = async |name: &str| {
        let faulty = FaultyObjectStore::new(Arc::new(memory.clone()));
        faulty.cut_at(counted.requests() - 1, name == "completed");
        original.restore(name, through(Arc::new(faulty))).await.unwrap_err();
    };
    interrupt("completed").await;
    let abandoned = keys().await;
    let pack = abandoned.iter().find(|key| key.ends_with(".car")).unwrap();
    let restored = original.restore("completed", through(Arc::new(memory.clone()))).await.unwrap();
    assert!(restored.abandoned_prefix.unwrap().ends_with(pack.split('/').next().unwrap()));
    let kept = keys().await;
    assert!(abandoned.iter().all(|key| kept.contains(key)));

    interrupt("new").await;
    let again = FaultyObjectStore::new(Arc::new(memory.clone()));
    let options = through(Arc::new(again.clone()));
    let restored = original.restore("new", options.clone()).await.unwrap();
    assert_eq!((restored.abandoned_prefix, again.bytes_put()), (None, 0));
    let server = builder(&original.path("new")).bucket_opener(options.bucket_opener.unwrap()).start().await.unwrap();
    original.assert_is_in(&server).await;
    stop([server]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_bucket_forms_no_node_and_a_lost_block_stays_queued() {
    let original = Original::destroyed(Vec::new()).await;
    for wrong in [Path::new("bucket"), &original.prefix, &original.path("unmounted")] {
        let options = RestoreOptions { bucket: Some(wrong.display().to_string()), ..RestoreOptions::default() };
        original.restore("new", options).await.unwrap_err();
        assert!(!original.path("new").exists());
    }
    for (path, mut pack) in objects(&original.prefix.join("packs")) {
        if let Some(at) = pack.windows(64).position(|bytes| bytes == [39; 64]) {
            pack[at + 100] ^= 1;
            fs::write(path, pack).unwrap();
        }
    }
    original.restore("new", original.with_bucket()).await.unwrap_err();
    let options = RestoreOptions { on_missing: OnMissingBlocks::GoOn, ..original.with_bucket() };
    assert_eq!(original.restore("new", options).await.unwrap().lack.blocks, 1);
    let server = builder(&original.path("new")).start().await.unwrap();
    assert_eq!(server.node().bucket(BucketOperation::Status).await.unwrap().backlog_blocks, 1);
    assert_has(&server, blocks(0..39)).await;
    hurry(&server);
    put(&server, blocks(39..40)).await;
    until(|| server.node().bucket_status().backlog_blocks == 0).await;
    original.assert_is_in(&server).await;
    stop([server]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_that_was_restored_without_many_blocks_saves_its_later_writes() {
    let small = (0..1_100_u32).map(|number| Block::hash(HashCode::Sha2_256, number.to_string()));
    let original = Original::destroyed(small.collect()).await;
    fs::remove_dir_all(original.prefix.join("packs")).unwrap();
    let lossy = RestoreOptions { on_missing: OnMissingBlocks::GoOn, ..original.with_bucket() };
    let lost = original.restore("new", lossy.clone()).await.unwrap().lack.blocks;
    let server = builder(&original.path("new")).start().await.unwrap();
    let status = server.node().bucket(BucketOperation::Status).await.unwrap();
    assert!(lost > 1_100 && status.backlog_blocks == 0 && status.damaged_packs > 0, "{status:?}");
    put(&server, blocks(40..42)).await;
    checkpoint(&server).await;
    stop([server]).await;

    let new = Original { prefix: status.folder.into(), ..original };
    let again = new.restore("again", RestoreOptions { bucket: None, ..lossy }).await.unwrap();
    assert_eq!(again.lack.blocks, lost);
    let server = builder(&new.path("again")).start().await.unwrap();
    assert_has(&server, blocks(40..42)).await;
    stop([server]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_bucket_is_replaced_by_an_outdated_mirror_or_an_empty_bucket() {
    let original = Original::destroyed(Vec::new()).await;
    let start = async || {
        let server = builder(&original.path("new")).start().await.unwrap();
        let mut policy = blockraft_node::TieringPolicy::default();
        (policy.beat, policy.local_bytes) = (Duration::from_millis(5), Some(1 << 30));
        server.node().set_cold_policy(policy);
        server
    };
    let move_to = |name| BucketOperation::MoveAcceptingLoss(original.path(name).display().to_string());
    // The restored blocks have no local copies.
    original.restore("new", original.with_bucket()).await.unwrap();
    copy_directory(&original.path("bucket"), &original.path("mirror"));
    let server = start().await;
    put(&server, blocks(40..42)).await;
    checkpoint(&server).await;
    let before = state(&server, &original.root).await;
    let refused = server.node().bucket(move_to("mirror")).await.unwrap_err().to_string();
    assert!(refused.contains("the old bucket still has"), "{refused}");
    stop([server]).await;

    fs::remove_dir_all(original.path("bucket")).unwrap();
    let server = start().await;
    server.node().bucket(BucketOperation::Detach).await.unwrap();
    let prefix = server.node().bucket(move_to("mirror")).await.unwrap().folder;
    checkpoint(&server).await;
    until(|| server.node().bucket_status().damaged_packs == 0).await;
    assert_eq!(state(&server, &original.root).await, before);
    assert_has(&server, blocks(0..42)).await;
    server.restore(&original.root, &original.path("read")).await.unwrap();
    assert!(fs::read(original.path("read")).unwrap() == content().as_bytes());
    stop([server]).await;

    fs::remove_dir_all(&prefix).unwrap();
    let server = start().await;
    assert_eq!(server.node().bucket(move_to("mirror")).await.unwrap().folder, prefix);
    checkpoint(&server).await;
    assert_has(&server, blocks(40..42)).await;
    stop([server]).await;
    assert!(repository(Path::new(&prefix)).find(None).await.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_refuses_a_held_copy_and_only_an_abandoned_prefix_names_its_successor() {
    let (original, server) = Original::start(Vec::new()).await;
    let old = &original.prefix;
    let new = &original.path("copy").join(original.prefix.file_name().unwrap());
    let move_to =
        async |name| server.node().bucket(BucketOperation::Move(original.path(name).display().to_string())).await;
    let successor = async |prefix: &Path| repository(prefix).moved_to().await.unwrap().map(PathBuf::from);
    let stored = server.node().bucket_status().last_checkpoint;
    until(|| stored <= server.node().bucket_status().last_point).await;
    move_to("copy").await.unwrap_err();
    assert_eq!(successor(old).await.as_ref(), Some(new));
    attach(&server, &original.path("bucket")).await;
    assert_eq!(successor(old).await, None);

    move_to("copy").await.unwrap_err();
    copy_directory(old, new);
    fs::create_dir(new.join("holders")).unwrap();
    fs::write(new.join("holders/rehearsal"), "marker").unwrap();
    assert!(move_to("copy").await.unwrap_err().to_string().contains("another cluster owns the copied bucket prefix"));
    fs::remove_dir_all(new.join("holders")).unwrap();
    copy_directory(old, new);
    move_to("copy").await.unwrap();
    assert_eq!((successor(old).await.as_ref(), successor(new).await), (Some(new), None));
    checkpoint(&server).await;
    stop([server]).await;
    copy_directory(&old.join("notices"), &new.join("notices"));
    assert_eq!(successor(new).await, None);
}
