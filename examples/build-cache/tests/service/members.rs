//! Runs three members in one process, for tests in virtual time.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use blockraft_raft::{MemoryStorage, Network, NodeId, RaftNode};
use blockraft_raft_blocks::{ByMultihash, Bytes, CidBlocks, CidStore, MemoryStore};
use build_cache::cache::Cache;
use build_cache::cleanup;
use build_cache::error::Error;
use build_cache::records::{Usage, blob_name, usage};
use data_encoding::HEXLOWER;
use futures::stream::{self, TryStreamExt};
use ring::digest::{SHA256, digest};
use tokio::time::timeout;

pub(crate) type Member<S = ByMultihash> = Arc<Cache<S>>;

pub(crate) async fn start(limit: u64) -> [Member; 3] {
    let network = Network::new();
    let mut members = Vec::new();
    for id in 1..=3 {
        let app = CidBlocks::volatile(ByMultihash::new(Arc::new(MemoryStore::new()))).with_state();
        let builder = RaftNode::builder(NodeId(id), app).members("1=a:1,2=b:1,3=c:1").transport(network.clone());
        let member = Cache::new(builder.in_memory(&MemoryStorage::new()).start().await.unwrap());
        tokio::spawn(cleanup::run(member.clone(), limit));
        members.push(member);
    }
    until(&members[0], |usage| usage.limit > 0).await;
    std::array::from_fn(|index| members[index].clone())
}

pub(crate) async fn put<S: CidStore>(member: &Member<S>, name: &str, content: &[u8]) -> Result<(), Error> {
    member.put(name, content.len() as u64, stream::iter([Ok::<_, Infallible>(Bytes::copy_from_slice(content))])).await
}

/// Returns once the upload's lease has ended, so that entries enter the eviction queue in the order of the calls.
pub(crate) async fn store(member: &Member, name: &str, content: &[u8]) {
    put(member, name, content).await.unwrap();
    until(member, |usage| usage.leased == 0).await;
}

pub(crate) async fn get<S: CidStore>(member: &Member<S>, name: &str) -> Result<Vec<u8>, Error> {
    Ok(member.get(name).await?.1.try_collect::<Vec<_>>().await?.concat())
}

/// The names of all entries. Listing them is no use of them.
pub(crate) async fn names<S: CidStore>(member: &Member<S>) -> Vec<String> {
    let name = |(key, _): (Vec<u8>, _)| String::from_utf8(key["name/".len()..].to_vec()).unwrap();
    member.read(move |state| state.scan("name/").map(name).collect()).await.unwrap()
}

pub(crate) async fn until(member: &Member, is_reached: impl Fn(Usage) -> bool) {
    let reached = member.node.wait_for(|app| is_reached(usage(&app.state())).then_some(()));
    timeout(Duration::from_secs(200), reached).await.unwrap().unwrap();
}

pub(crate) fn hash_of(content: &[u8]) -> String {
    HEXLOWER.encode(digest(&SHA256, content).as_ref())
}

pub(crate) fn name_of(content: &[u8]) -> String {
    blob_name(&hash_of(content))
}
