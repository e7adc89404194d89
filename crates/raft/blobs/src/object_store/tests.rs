//! Tests what the integration tests of `object_store` leave open. Those run in `tests/object-store`.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;

use blockraft_raft::{ErrorKind, MemoryStorage, Network, NodeId, RaftNode};
use blockraft_raft_blocks::{BlockError, BlocksWithState, ByMultihash, CidBlocks, MemoryStore};
use futures::TryStreamExt;
use futures::future::try_join_all;
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, Error, GetOptions, ObjectMeta, ObjectStore, ObjectStoreExt, PutMode, PutPayload,
    UpdateVersion,
};

use crate::blobs::Blobs;
use crate::error::BlobError;
use crate::logic::PlainBlobs;
use crate::object_store::{convert, listing};
use crate::options::Condition;

#[tokio::test(start_paused = true)]
async fn listings_skip_only_the_names_that_no_path_can_address() {
    let member = Member::with_names(["/a", "a/", "a//b", "a/../b", "a/b", "a/c\n", "a/d/e", "a-b/c", "./f", "z"]).await;
    let all: Vec<_> = member.store.list(None).try_collect().await.unwrap();
    assert_eq!(names(&all), ["a-b/c", "a/b", "a/d/e", "z"]);
    let root = member.store.list_with_delimiter(None).await.unwrap();
    assert_eq!((names(&root.objects), &root.common_prefixes[..]), (vec!["z"], &["a".into(), "a-b".into()][..]));
    let inner = member.store.list_with_delimiter(Some(&"a".into())).await.unwrap();
    assert_eq!((names(&inner.objects), &inner.common_prefixes[..]), (vec!["a/b"], &["a/d".into()][..]));
}

#[tokio::test(start_paused = true)]
async fn listings_continue_across_pages_and_skip_over_a_large_directory() {
    let in_directory = (0..1_100).map(|number| format!("a/{number}"));
    let stored = BTreeSet::from_iter(in_directory.chain(["a", "a0", "b/c"].map(String::from)));
    let member = Member::with_names(stored.iter().map(String::as_str)).await;
    let all: Vec<_> = member.store.list(None).try_collect().await.unwrap();
    assert!(names(&all).into_iter().eq(&stored));
    let rest: Vec<_> = member.store.list_with_offset(None, &"a/999".into()).try_collect().await.unwrap();
    assert_eq!(names(&rest), ["a0", "b/c"]);
    assert_eq!(member.store.list_with_delimiter(Some(&"a".into())).await.unwrap().objects.len(), 1_100);

    let mut entries_requested = 0;
    let blobs = &member.blobs;
    let list_page = |prefix: String, first: Bound<String>, limit| {
        entries_requested += limit;
        async move { blobs.list_page(&prefix, first.as_ref().map(String::as_str), limit).await }
    };
    let root = listing::children(None, list_page).await.unwrap();
    assert_eq!((names(&root.objects), &root.common_prefixes[..]), (vec!["a", "a0"], &["a".into(), "b".into()][..]));
    assert!(entries_requested < 100, "{entries_requested}");
}

#[tokio::test(start_paused = true)]
async fn attributes_are_stored_under_fixed_keys() {
    let Member { store, blobs, .. } = Member::with_names([]).await;
    let attributes =
        Attributes::from_iter([(Attribute::ContentType, "one"), (Attribute::Metadata("content-type".into()), "two")]);
    store.put_opts(&"a".into(), "".into(), attributes.clone().into()).await.unwrap();
    assert_eq!(store.get_opts(&"a".into(), GetOptions::new().with_head(true)).await.unwrap().attributes, attributes);
    assert!(blobs.head("a").await.unwrap().metadata.keys().eq([":content-type", "content-type"]));
}

#[tokio::test(start_paused = true)]
async fn a_failed_precondition_is_reported_before_a_range_that_no_longer_fits() {
    let member = Member::with_names([]).await;
    let first = member.store.put(&"a".into(), "a long text".into()).await.unwrap();
    member.store.put(&"a".into(), "short".into()).await.unwrap();
    let options = GetOptions::new().with_if_match(first.e_tag).with_range(Some(7..11));
    let result = member.store.get_opts(&"a".into(), options).await;
    assert!(matches!(result, Err(Error::Precondition { .. })), "{result:?}");
}

#[tokio::test(start_paused = true)]
async fn a_part_may_have_several_buffers_and_complete_may_be_repeated() {
    let member = Member::with_names([]).await;
    let mut upload = member.store.put_multipart(&"a".into()).await.unwrap();
    let first = upload.put_part(PutPayload::from_iter(["a", "", "b"].map(bytes::Bytes::from)));
    upload.put_part("c".into()).await.unwrap();
    first.await.unwrap();
    assert_eq!(upload.complete().await.unwrap(), upload.complete().await.unwrap());
    assert!(matches!(upload.put_part("d".into()).await, Err(Error::NotSupported { .. })));
    upload.abort().await.unwrap();
    assert_eq!(member.store.get(&"a".into()).await.unwrap().bytes().await.unwrap(), "abc");
}

#[tokio::test(start_paused = true)]
async fn only_errors_that_a_retry_can_fix_are_generic() {
    let Member { store, node, .. } = Member::with_names(["a"]).await;
    let path = Path::from("a");
    let put = async |key: &'static str, value: String| {
        let attributes = Attributes::from_iter([(Attribute::Metadata(key.into()), value)]);
        store.put_opts(&path, "".into(), attributes.into()).await.err()
    };
    let without_e_tag = PutMode::Update(UpdateVersion { e_tag: None, version: None });
    let mut errors = vec![
        store.put(&"a".repeat(2_000).into(), "".into()).await.err(),
        store.put(&Path::ROOT, "".into()).await.err(),
        store.put_opts(&path, "".into(), without_e_tag.into()).await.err(),
        put(":content-type", String::new()).await,
        put("large", "a".repeat(10_000)).await,
        store.get_opts(&path, GetOptions::new().with_version(Some("1"))).await.err(),
        store.get_range(&path, 9..10).await.err(),
    ];
    node.shutdown().await;
    errors.push(store.head(&path).await.err());
    assert!(errors.iter().all(|error| matches!(error, Some(Error::NotSupported { .. }))), "{errors:#?}");

    for kind in [ErrorKind::Unavailable, ErrorKind::Unknown, ErrorKind::StorageFull, ErrorKind::Unsupported] {
        let error = convert(BlobError::Block(BlockError::Raft(kind.saying("for now"))));
        assert!(matches!(error, Error::Generic { .. }), "{error:?}");
    }
}

struct Member {
    store: Arc<dyn ObjectStore>,
    blobs: Blobs,
    node: RaftNode<BlocksWithState<PlainBlobs, ByMultihash>>,
}

impl Member {
    async fn with_names(names: impl IntoIterator<Item = &str>) -> Self {
        let app = CidBlocks::volatile(ByMultihash::new(Arc::new(MemoryStore::new()))).with_state::<PlainBlobs>();
        let builder = RaftNode::builder(NodeId(1), app).members("1=a:7000").bootstrap();
        let node = builder.in_memory(&MemoryStorage::new()).transport(Network::new()).start().await.unwrap();
        let blobs = Blobs::new(&node);
        try_join_all(names.into_iter().map(|name| blobs.put(name, "", Condition::Always))).await.unwrap();
        Self { store: Arc::new(blobs.clone()), blobs, node }
    }
}

fn names(objects: &[ObjectMeta]) -> Vec<&str> {
    objects.iter().map(|object| object.location.as_ref()).collect()
}
