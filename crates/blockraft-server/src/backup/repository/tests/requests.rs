//! Outages, denied deletes, wrong clocks, and the number of reads.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use blockraft_objects::{ErrorKind, FaultyObjectStore, MemoryObjectStore, ObjectError, ObjectInfo, ObjectStore};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::time::{Instant, advance};

use crate::backup::repository::clock::now;
use crate::backup::repository::tests::cluster::{Cluster, block, objects, repository, restored};
use crate::backup::repository::{BackupError, OutageRetry, Repository, RetentionPolicy, VerifyDepth};

#[tokio::test(start_paused = true)]
async fn jobs_and_their_locks_outlast_an_outage_at_any_request_and_say_so() {
    for first in 0.. {
        let store = MemoryObjectStore::new();
        let mut cluster = Cluster::with(0..3);
        let reports = Arc::new(Mutex::new(0));
        let mut numbers = 0..;
        let mut since = None;
        let said = Arc::clone(&reports);
        let line = line(&store, move |_, _| {
            let is_out = Some(first) <= numbers.next() && since.get_or_insert_with(Instant::now).elapsed() < 5 * MINUTE;
            is_out.then(|| ObjectError::outage("busy"))
        });
        let retrying =
            Repository::new(line).with_outage_retry(OutageRetry::new(15 * MINUTE, move |_, _| *said.lock() += 1));
        retrying.create(&mut cluster).await.unwrap();
        cluster.delete([1]);
        let backup = retrying.create(&mut cluster).await.unwrap().backup;
        assert_eq!(retrying.prune(&RetentionPolicy::default().keep_last(1)).await.unwrap().removed.len(), 1);
        retrying.verify(VerifyDepth::Blocks).await.unwrap();
        assert_eq!(restored(&store, &backup).await.unwrap(), cluster.names());
        assert!(objects(&store, "locks").await.is_empty() && *reports.lock() <= 11);
        if *reports.lock() == 0 {
            return assert!(first > 20);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_outage_is_waited_for_and_only_until_the_limit() {
    for (error, waited) in [(ObjectError::outage("busy"), 60), (ObjectError::new(ErrorKind::Unavailable, "full"), 0)] {
        let line = line(&MemoryObjectStore::new(), move |_, _| Some(error.clone()));
        let start = Instant::now();
        assert!(OutageRetry::new(MINUTE, |_, _| ()).around(line).put("x", "1".into()).await.is_err());
        assert_eq!(start.elapsed().as_secs(), waited);
    }
}

#[tokio::test(start_paused = true)]
async fn a_listing_that_begins_again_shows_each_object_once() {
    let store = MemoryObjectStore::new();
    let mut numbers = 0..;
    for key in ["a", "b", "c"] {
        store.put(key, "1".into()).await.unwrap();
    }
    let line = line(&store, move |_, _| (numbers.next() == Some(2)).then(|| ObjectError::outage("busy")));
    let listed: Vec<_> = OutageRetry::new(MINUTE, |_, _| ()).around(line).list("").try_collect().await.unwrap();
    assert_eq!(listed, store.list("").try_collect::<Vec<_>>().await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_prune_that_loses_its_lock_in_an_outage_repeats_no_delete() {
    let store = MemoryObjectStore::new();
    let mut is_broken = false;
    let id = repository(&store).create(&mut Cluster::with([1])).await.unwrap().backup.id;
    let line = line(&store, move |verb, key| match verb {
        "delete" if !std::mem::replace(&mut is_broken, true) => Some(ObjectError::outage("busy")),
        "get" if is_broken && key.starts_with("locks") => Some(ObjectError::new(ErrorKind::NotFound, "gone")),
        _ => None,
    });
    let retrying = Repository::new(line).with_outage_retry(OutageRetry::new(MINUTE, |_, _| ()));
    assert!(matches!(retrying.prune(&RetentionPolicy::default().remove(id)).await, Err(BackupError::LockLost)));
    assert_eq!(objects(&store, "manifests").await.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_long_backup_needs_no_right_to_delete() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with(0..10);
    *cluster.meanwhile.lock() = Some(advance(2 * MINUTE).then(|()| advance(2 * MINUTE)).boxed());
    let line = line(&store, |verb, _| (verb == "delete").then(|| ObjectError::new(ErrorKind::Refused, "denied")));
    Repository::new(line).create(&mut cluster).await.unwrap();
    assert!(objects(&store, "locks").await.len() > 1);
}

#[tokio::test]
async fn a_backup_replaces_an_unreadable_pack_but_blames_no_pack_for_an_outage_or_a_refusal() {
    let store = MemoryObjectStore::new();
    let mut cluster = Cluster::with(1..4);
    repository(&store).create(&mut cluster).await.unwrap();
    let (pack, _) = objects(&store, "packs").await.pop_first().unwrap();
    let failing = |error: ObjectError| {
        let pack = pack.clone();
        Repository::new(line(&store, move |verb, key| (verb == "get" && key == pack).then(|| error.clone())))
    };
    let indexes = objects(&store, "indexes").await;
    for error in [ObjectError::outage("busy"), ObjectError::new(ErrorKind::Refused, "access denied")] {
        assert!(matches!(failing(error).create(&mut cluster).await, Err(BackupError::Store(_))));
        assert_eq!(objects(&store, "indexes").await, indexes);
    }

    let with_bad_sector = failing(ObjectError::new(ErrorKind::Unavailable, "input/output error"));
    let created = with_bad_sector.create(&mut cluster).await.unwrap();
    assert_eq!((created.new_blocks, created.damaged_packs), (3, vec![pack.clone()]));
    let verified = with_bad_sector.verify(VerifyDepth::Blocks).await.unwrap();
    assert!(matches!(verified.backups[..], [(_, Ok(())), (_, Ok(()))]), "{verified:?}");
}

#[tokio::test]
async fn a_lock_of_tomorrow_ages_from_its_first_sight() {
    let store = MemoryObjectStore::new();
    store.put(&format!("locks/prune-{}-0123456789abcdef", now() + 86_400), "\n".into()).await.unwrap();
    for _ in 0..2 {
        assert!(matches!(repository(&store).create(&mut Cluster::with([1])).await, Err(BackupError::Locked { .. })));
        assert_eq!(objects(&store, "locks").await.len(), 2);
    }
    store.put(&format!("locks/seen-{}-0123456789abcdef", now() - 601), "\n".into()).await.unwrap();
    repository(&store).create(&mut Cluster::with([1])).await.unwrap();
    assert!(objects(&store, "locks").await.is_empty());
}

#[tokio::test]
async fn small_blocks_that_are_read_one_by_one_share_requests() {
    let store = MemoryObjectStore::new();
    repository(&store).create(&mut Cluster::with(0..60)).await.unwrap();
    let counted = Arc::new(FaultyObjectStore::new(Arc::new(store)));
    let blocks = Repository::new(counted.clone()).blocks().await.unwrap();
    let before = counted.requests();
    for block in (0..60).map(block) {
        assert_eq!(blocks.get_blocks(&[*block.multihash()]).await.unwrap(), [Some(block)]);
    }
    assert!(counted.requests() - before < 40, "{}", counted.requests() - before);
}

/// A store whose requests, and listed objects, fail as a rule on verb and key says.
#[derive(Clone)]
struct Line(MemoryObjectStore, Arc<Mutex<Rule>>);

type Rule = dyn FnMut(&str, &str) -> Option<ObjectError> + Send;

fn line(store: &MemoryObjectStore, rule: impl FnMut(&str, &str) -> Option<ObjectError> + Send + 'static) -> Arc<Line> {
    Arc::new(Line(store.clone(), Arc::new(Mutex::new(rule))))
}

impl Line {
    fn pass(&self, verb: &str, key: &str) -> Result<&MemoryObjectStore, ObjectError> {
        self.1.lock()(verb, key).map_or(Ok(&self.0), Err)
    }
}

impl std::fmt::Debug for Line {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for Line {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        self.pass("put", key)?.put(key, bytes).await
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.pass("get", key)?.get(key, range).await
    }

    fn list(&self, prefix: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let line = self.clone();
        self.0.list(prefix).map(move |object| line.pass("list", "").and(object)).boxed()
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.pass("delete", key)?.delete(key).await
    }
}

const MINUTE: Duration = Duration::from_secs(60);
