//! Fetches, keys and names over a swarm in memory.

use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Codec, HashCode, Multihash};
use blockraft_log::MemoryDisk;
use blockraft_node::PinOptions;
use blockraft_node::swarm::{
    BlockSource, FetchedBlock, Publishing, ResolvedIpnsName, Swarm, SwarmConfig, SwarmError, SwarmErrorKind, SwarmKey,
    SwarmPeer, SwarmStatus,
};
use blockraft_protocol::client::swarm::{
    FetchPhase, FetchStatus, KEYS_MAX, PrivateKey, SwarmFailureKind, SwarmOperation, SwarmResult,
};
use blockraft_protocol::client::{GiveUpReason, Refusal, Response};
use blockraft_transport::Network;
use blockraft_types::NodeId;
use tokio::sync::watch;
use tokio::time::Duration;

use crate::native::service::{OutgoingResponse, Service};
use crate::native::tests::settle::settle;
use crate::native::tests::{client, config, service, service_of, start, virtual_time};

/// A swarm with 100 keys, whose peer sends a block once the test has given it one.
#[derive(Clone, Debug)]
struct Fake(watch::Sender<Option<Block>>);

#[async_trait]
impl Swarm for Fake {
    fn status(&self) -> SwarmStatus {
        SwarmStatus::default()
    }

    fn peers(&self) -> Vec<SwarmPeer> {
        Vec::new()
    }

    async fn connect(&self, _: &str) -> Result<String, SwarmError> {
        unreachable!("clients have no such request")
    }

    async fn disconnect(&self, _: &str) -> Result<String, SwarmError> {
        unreachable!("clients have no such request")
    }

    async fn shares(&self, _: Multihash) -> bool {
        false
    }

    fn usable_origin(&self, origin: &str) -> Result<String, SwarmError> {
        origin.starts_with('/').then(|| origin.to_owned()).ok_or(SwarmErrorKind::Invalid.because("no address"))
    }

    fn source(&self, _: &Cid) -> Box<dyn BlockSource> {
        Box::new(self.clone())
    }

    async fn keys(&self) -> Result<Vec<SwarmKey>, SwarmError> {
        Ok((0..100).rev().map(|number| key(format!("{number:02}"))).collect())
    }

    async fn add_key(&self, name: &str, bytes: Option<Vec<u8>>) -> Result<SwarmKey, SwarmError> {
        Ok(key(format!("{name} {bytes:?}")))
    }

    async fn export_key(&self, name: &str) -> Result<Vec<u8>, SwarmError> {
        Ok(name.into())
    }

    async fn remove_key(&self, name: &str) -> Result<SwarmKey, SwarmError> {
        Ok(key(name.to_owned()))
    }

    async fn publish(&self, name: &str, reference: &str, times: Publishing) -> Result<SwarmKey, SwarmError> {
        Ok(key(format!("{name} {reference} {:?} {:?}", times.lifetime, times.ttl)))
    }

    async fn unpublish(&self, _: &str) -> Result<SwarmKey, SwarmError> {
        Err(SwarmErrorKind::Absent.because("unpublished"))
    }

    async fn resolve(&self, name: &str, _: bool) -> Result<ResolvedIpnsName, SwarmError> {
        Ok(ResolvedIpnsName::new(name.repeat(20_000), Duration::ZERO))
    }
}

#[async_trait]
impl BlockSource for Fake {
    fn add_origins(&self, _: &[String]) {}

    async fn get(&self, _: &Cid) -> FetchedBlock {
        FetchedBlock::new(self.0.subscribe().wait_for(Option::is_some).await.unwrap().clone().unwrap(), ())
    }

    fn asked(&self) -> Vec<String> {
        vec!["a peer".to_owned()]
    }
}

fn key(id: String) -> SwarmKey {
    let mut key = SwarmKey::default();
    key.id = id;
    key
}

/// A service whose node fetches, for as long as the swarm is kept.
async fn with_swarm() -> (Service, Arc<Fake>) {
    let node = start(config(1, 1), &Network::new(), &MemoryDisk::new()).await;
    let fake = Arc::new(Fake(watch::Sender::new(None)));
    let mut settings = SwarmConfig::new("unused");
    settings.fetch = true;
    let swarm: Arc<dyn Swarm> = fake.clone();
    tokio::spawn(node.attach_swarm(&swarm, &settings));
    (service_of(node), fake)
}

async fn ask_as(service: &Service, name: &str, operation: SwarmOperation) -> Result<SwarmResult, Box<Response>> {
    let (head, tail) = operation.encode().unwrap().into_parts();
    let OutgoingResponse { head, tail, .. } = service.respond(&client(name), head, tail).await;
    let outcome = SwarmResult::decode_parts(head.clone(), tail.clone());
    outcome.map(|(_, result)| result).map_err(|_| Box::new(Response::decode_parts(head, tail).unwrap()))
}

async fn ask(service: &Service, operation: SwarmOperation) -> SwarmResult {
    ask_as(service, "alice", operation).await.unwrap()
}

async fn status_when(service: &Service, question: SwarmOperation, holds: fn(&FetchStatus) -> bool) -> FetchStatus {
    let look = async || {
        let SwarmResult::Fetch(status) = ask(service, question.clone()).await else { panic!("no status") };
        Some(*status).filter(holds)
    };
    settle("the status of the fetch", Duration::from_secs(60), look).await
}

fn fetch_request(root: &Cid, origin: &str) -> SwarmOperation {
    let options = PinOptions::default().named("photos");
    SwarmOperation::OrderFetch { root: root.clone(), options, origins: vec![origin.to_owned()] }
}

#[tokio::test(crate = "virtual_time")]
async fn a_stuck_fetch_names_its_block_and_its_sources_until_the_block_comes() {
    let (service, swarm) = with_swarm().await;
    let block = Block::hash(HashCode::Sha2_256, "far away");
    let root = block.cid(Codec::RAW);
    assert_eq!(
        ask(&service, fetch_request(&root, "x")).await,
        SwarmResult::failed(SwarmFailureKind::Invalid, "no address")
    );
    let SwarmResult::Ordered(pin) = ask(&service, fetch_request(&root, "/peer")).await else { panic!("no order") };
    let by_name = |name| SwarmOperation::FetchOf(root.clone(), PinOptions::default().named(name));
    let stuck = status_when(&service, by_name("photos"), |status| !status.asked.is_empty()).await;
    assert_eq!((stuck.phase, stuck.missing), (FetchPhase::Running(NodeId(1)), Some(root.clone())));
    assert_eq!(status_when(&service, by_name(""), |_| true).await.phase, FetchPhase::Running(NodeId(1)));
    assert_eq!(ask(&service, by_name("other")).await, SwarmResult::Fetch(Box::default()));
    swarm.0.send_replace(Some(block));
    status_when(&service, SwarmOperation::Fetch(pin), |status| status.phase == FetchPhase::Complete).await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_fetch_is_found_by_the_other_cid_version_of_its_root() {
    let (service, _swarm) = with_swarm().await;
    let block = Block::hash(HashCode::Sha2_256, "a");
    let v0 = Cid::v0(*block.multihash()).unwrap();
    assert!(matches!(ask(&service, fetch_request(&v0, "/peer")).await, SwarmResult::Ordered(_)));
    let question = SwarmOperation::FetchOf(block.cid(v0.codec()), PinOptions::default().named("photos"));
    assert_eq!(status_when(&service, question, |_| true).await.phase, FetchPhase::Running(NodeId(1)));
}

#[tokio::test(crate = "virtual_time")]
async fn a_node_without_a_swarm_names_the_setting() {
    let service = service(100).await;
    let root = Block::hash(HashCode::Sha2_256, "a").cid(Codec::RAW);
    for (request, setting) in
        [(fetch_request(&root, "/peer"), "swarm_fetch"), (SwarmOperation::Keys(None), "swarm_bootstrap")]
    {
        let result = ask(&service, request).await;
        assert!(
            matches!(&result, SwarmResult::Failed(SwarmFailureKind::Off, cause) if cause.contains(setting)),
            "{result:?}"
        );
    }
}

#[tokio::test(crate = "virtual_time")]
async fn only_the_administrator_touches_private_keys() {
    let (service, _swarm) = with_swarm().await;
    let name = || "site".to_owned();
    let forbidden = Response::Refused(Refusal::GiveUp { reason: GiveUpReason::Forbidden });
    for request in
        [SwarmOperation::AddKey(name(), None), SwarmOperation::ExportKey(name()), SwarmOperation::RemoveKey(name())]
    {
        assert_eq!(ask_as(&service, "alice", request.clone()).await, Err(Box::new(forbidden.clone())));
        let result = ask_as(&service, "admin", request).await;
        assert!(matches!(result, Ok(SwarmResult::Key(_) | SwarmResult::PrivateKey(_))), "{result:?}");
    }
}

#[tokio::test(crate = "virtual_time")]
async fn only_the_administrator_publishes_unpublishes_and_sets_a_peer_id() {
    let (service, _swarm) = with_swarm().await;
    let key = "site".to_owned();
    let reference = "www".to_owned();
    let forbidden = Response::Refused(Refusal::GiveUp { reason: GiveUpReason::Forbidden });
    let publish = SwarmOperation::Publish { key, reference, lifetime_seconds: None, ttl_seconds: None };
    let key = "site".to_owned();
    let reference = "www".to_owned();
    let lifetime_seconds = None;
    let ttl_seconds = None;
    let offline = SwarmOperation::PublishWith {
        key,
        reference,
        lifetime_seconds,
        ttl_seconds,
        sequence: None,
        allows_offline: true,
    };
    let identity = SwarmOperation::SetPeerKey(PrivateKey::new(vec![1]).unwrap());
    let rename = SwarmOperation::RenameKey { old: "a".into(), new: "b".into() };
    for request in [publish, offline, identity, rename, SwarmOperation::Unpublish("site".into())] {
        assert_eq!(ask_as(&service, "alice", request.clone()).await, Err(Box::new(forbidden.clone())));
        assert!(ask_as(&service, "admin", request).await.is_ok());
    }
}

#[tokio::test(crate = "virtual_time")]
async fn keys_come_in_ordered_pages() {
    let (service, _swarm) = with_swarm().await;
    let SwarmResult::Keys(first) = ask(&service, SwarmOperation::Keys(None)).await else { panic!("no keys") };
    let SwarmResult::Keys(rest) = ask(&service, SwarmOperation::Keys(first.last().cloned())).await else { panic!() };
    assert_eq!(first.len(), KEYS_MAX);
    assert!([first, rest].concat().into_iter().map(|key| key.id).eq((0..100).map(|number| format!("{number:02}"))));
}

#[tokio::test(crate = "virtual_time")]
async fn names_get_their_times_and_keep_the_kinds_of_their_errors() {
    let (service, _swarm) = with_swarm().await;
    for (lifetime_seconds, ttl_seconds, times) in
        [(None, None, "172800s 300s"), (Some(90), None, "90s 90s"), (Some(90), Some(100), "90s 100s")]
    {
        let key = "site".to_owned();
        let reference = "www".to_owned();
        let publish = SwarmOperation::Publish { key, reference, lifetime_seconds, ttl_seconds };
        let Ok(SwarmResult::Key(key)) = ask_as(&service, "admin", publish).await else { panic!("no key") };
        assert_eq!(key.id, format!("site www {times}"));
    }
    let unpublished = ask_as(&service, "admin", SwarmOperation::Unpublish("site".into())).await.unwrap();
    assert_eq!(unpublished, SwarmResult::failed(SwarmFailureKind::Absent, "unpublished"));
    let resolve = |name: &str| SwarmOperation::Resolve { name: name.to_owned(), may_be_cached: true };
    assert!(matches!(ask(&service, resolve("a")).await, SwarmResult::Resolved { .. }));
    assert!(matches!(ask(&service, resolve("long")).await, SwarmResult::Failed(SwarmFailureKind::Invalid, _)));
}
