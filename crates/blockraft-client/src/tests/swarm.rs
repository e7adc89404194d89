//! Fetches, keys and names at members that differ in their settings.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use blockraft_protocol::client::dag::PinId;
use blockraft_protocol::client::swarm::{
    FetchPhase, FetchStatus, IpnsKey, KEYS_MAX, PrivateKey, SwarmFailureKind, SwarmOperation, SwarmResult,
};
use blockraft_protocol::client::{PinOptions, Request};
use blockraft_types::{LogIndex, NodeId};
use tokio::time::Instant;

use crate::key_set::{IpnsRecordOptions, KeySet};
use crate::swarm::SwarmError;
use crate::tests::scripted::{self, Cluster, Life, honest, success_reply};

const PIN: PinId = PinId { opened: LogIndex(7), number: 0 };

/// Three nodes. The script gives `None` for a request that the node doesn't know.
fn cluster(script: impl Fn(u64, SwarmOperation) -> Option<SwarmResult> + Send + Sync + 'static) -> Cluster {
    let mut nodes = Cluster::new([honest(1, &[]), honest(1, &[]), honest(1, &[])]);
    nodes.swarm = Some(Arc::new(script));
    nodes
}

fn off() -> Option<SwarmResult> {
    Some(SwarmResult::failed(SwarmFailureKind::Off, "set swarm_fetch"))
}

async fn request_fetch(nodes: &Cluster) -> Result<PinId, SwarmError> {
    nodes.client().pin_set().request_fetch(&"bafkqaaa".parse().unwrap(), &PinOptions::default(), &[]).await
}

#[tokio::test(start_paused = true)]
async fn a_fetch_request_goes_to_the_member_that_fetches_also_if_that_is_far_away() {
    let nodes = cluster(|node, _| [off(), off(), Some(SwarmResult::Ordered(PIN))][node as usize - 1].clone());
    assert_eq!(request_fetch(&nodes).await.unwrap(), PIN);
    nodes.becomes(3, Life::Distant(Duration::from_secs(1)));
    assert_eq!(request_fetch(&nodes).await.unwrap(), PIN);
}

#[tokio::test(start_paused = true)]
async fn without_a_member_that_fetches_each_reason_is_told_at_once() {
    let nodes = cluster(|_, _| off());
    let begun = Instant::now();
    nodes.becomes(3, Life::Killed);
    let reasons = "node 1: set swarm_fetch; node 2: set swarm_fetch; node 3: nobody listens there";
    assert_eq!(
        request_fetch(&nodes).await.unwrap_err().to_string(),
        format!("no member can serve the request ({reasons})")
    );
    assert!(begun.elapsed() < Duration::from_secs(1));
}

fn status(phase: FetchPhase) -> Option<SwarmResult> {
    let mut status = FetchStatus::default();
    (status.phase, status.asked) = (phase, vec!["a peer: lacks it".to_owned()]);
    Some(SwarmResult::Fetch(Box::new(status)))
}

#[tokio::test(start_paused = true)]
async fn a_wait_outlasts_the_member_that_fetches() {
    let nodes =
        cluster(|node, _| status(if node == 1 { FetchPhase::Running(NodeId(1)) } else { FetchPhase::Complete }));
    let mut seen = Vec::new();
    let watch = |status: &FetchStatus| {
        seen.push(status.phase.clone());
        nodes.becomes(1, Life::Killed);
    };
    nodes.client().pin_set().until_fetched(PIN, watch).await.unwrap();
    assert_eq!(seen, [FetchPhase::Running(NodeId(1)), FetchPhase::Complete]);
}

#[tokio::test(start_paused = true)]
async fn a_wait_ends_with_the_reason_of_a_failure() {
    for (phase, reason) in
        [(FetchPhase::Failed("late".into()), "late; asked a peer: lacks it"), (FetchPhase::Gone, "the pin was removed")]
    {
        let pins = cluster(move |_, _| status(phase.clone())).client().pin_set();
        let error = pins.until_fetched(PIN, |_| {}).await.unwrap_err();
        assert_eq!(error.to_string(), format!("the fetch stopped before all blocks arrived: {reason}"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_path_below_a_name_follows_its_value() {
    let nodes = cluster(|node, operation| match operation {
        SwarmOperation::Resolve { name, .. } if node == 2 && name == "k" => {
            Some(SwarmResult::Resolved { path: "/ipfs/root".into(), ttl_seconds: 1 })
        }
        _ => off(),
    });
    for (name, path) in [("k", "/ipfs/root"), ("/ipns/k/a/b", "/ipfs/root/a/b")] {
        assert_eq!(nodes.client().resolve_name(name, true).await.unwrap().path, path);
    }
}

/// The keys by node and name. A key is one byte, and a new key is the id of its node.
type Held = Arc<Mutex<BTreeMap<(u64, String), u8>>>;

fn key_holders(keys: &[(u64, &str, u8)]) -> (Cluster, Held) {
    let held: Held =
        Arc::new(Mutex::new(keys.iter().map(|(node, name, key)| ((*node, name.to_string()), *key)).collect()));
    let shared = Arc::clone(&held);
    let nodes = cluster(move |node, operation| {
        let mut held = shared.lock().unwrap();
        let told = |name: &str, key: u8| {
            let mut told = IpnsKey::default();
            (told.name, told.id) = (Some(name.to_owned()), format!("k{key}"));
            told.reference = (name == "published").then(|| "www".to_owned());
            told
        };
        Some(match operation {
            SwarmOperation::Keys(after) => {
                let own =
                    held.iter().filter(|((holder, _), _)| *holder == node).map(|((_, name), key)| told(name, *key));
                SwarmResult::Keys(own.filter(|key| after.as_ref() < Some(key)).take(KEYS_MAX).collect())
            }
            SwarmOperation::AddKey(name, key) => {
                let key = key.map_or(node as u8, |key| key.expose()[0]);
                match *held.entry((node, name.clone())).or_insert(key) == key {
                    true => SwarmResult::Key(told(&name, key)),
                    false => SwarmResult::failed(SwarmFailureKind::Invalid, "taken"),
                }
            }
            SwarmOperation::ExportKey(name) => SwarmResult::PrivateKey(private(held[&(node, name)])),
            SwarmOperation::RemoveKey(name) => SwarmResult::Key(told(&name, held.remove(&(node, name.clone()))?)),
            SwarmOperation::Publish { key, .. } => SwarmResult::Key(told(&key, held[&(node, key.clone())])),
            SwarmOperation::Unpublish(key) if key == "k9" => SwarmResult::Key(told("published", 9)),
            _ => return None,
        })
    });
    (nodes, held)
}

fn private(key: u8) -> PrivateKey {
    PrivateKey::new(vec![key]).unwrap()
}

async fn keys(nodes: &Cluster) -> KeySet {
    nodes.client().key_set().await.unwrap()
}

fn values(held: &Held) -> Vec<(u64, u8)> {
    held.lock().unwrap().iter().map(|((node, _), key)| (*node, *key)).collect()
}

#[tokio::test(start_paused = true)]
async fn a_new_key_reaches_an_absent_member_by_a_later_copy() {
    let (nodes, held) = key_holders(&[]);
    nodes.becomes(3, Life::Killed);
    let made = keys(&nodes).await.generate("site").await.unwrap();
    assert_eq!((made.changed, made.left.into_keys().collect()), (vec![NodeId(1), NodeId(2)], vec![NodeId(3)]));
    nodes.becomes(3, Life::Up);
    let set = keys(&nodes).await;
    assert_eq!(set.get("site").unwrap().lacking, [NodeId(3)]);
    assert!(matches!(set.generate("site").await, Err(SwarmError::Invalid { .. })));
    assert_eq!(set.copy("site").await.unwrap().changed, [NodeId(3)]);
    assert_eq!(values(&held), [(1, 1), (2, 1), (3, 1)]);
    assert_eq!(keys(&nodes).await.remove("site").await.unwrap().changed.len(), 3);
    assert_eq!(values(&held), []);
}

#[tokio::test(start_paused = true)]
async fn a_new_member_gets_no_peer_key_and_no_key_that_was_removed_at_another_voter() {
    let (holders, held) =
        key_holders(&[(1, "self", 1), (1, "site", 7), (2, "site", 7), (2, "removed", 8), (2, "published", 9)]);
    let voter = |_: &Request| success_reply(1, scripted::status(1, &[1, 2, 3]));
    let mut nodes = Cluster::new([voter, voter, voter]);
    nodes.swarm = holders.swarm.clone();
    let warnings = nodes.client().copy_keys_to(NodeId(3)).await;
    assert!(matches!(&warnings[..], [only] if only.contains("\"removed\"")), "{warnings:?}");
    assert_eq!(values(&held)[5..], [(3, 9), (3, 7)]);
    nodes.becomes(3, Life::Killed);
    assert!(nodes.client().copy_keys_to(NodeId(3)).await[0].starts_with("node 3 may lack the IPNS keys"));
    nodes.swarm = cluster(|_, _| off()).swarm.clone();
    assert!(nodes.client().copy_keys_to(NodeId(3)).await.is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_export_passes_over_a_damaged_copy() {
    for damaged in [1, 2] {
        let (mut nodes, _) = key_holders(&[(1, "site", 7), (2, "site", 7)]);
        let current = nodes.swarm.clone().unwrap();
        nodes.swarm = Some(Arc::new(move |node: u64, operation: SwarmOperation| match operation {
            SwarmOperation::ExportKey(_) if node == damaged => {
                Some(SwarmResult::failed(SwarmFailureKind::Failed, "the file is no key"))
            }
            operation => current(node, operation),
        }));
        assert_eq!(nodes.client().key_set().await.unwrap().export("site").await.unwrap(), private(7));
    }
}

#[tokio::test(start_paused = true)]
async fn an_export_of_all_keys_names_the_members_that_are_down_or_refuse() {
    let (mut nodes, _) = key_holders(&[(1, "self", 1), (1, "site", 7), (2, "self", 2), (2, "site", 7)]);
    let current = nodes.swarm.clone().unwrap();
    nodes.swarm = Some(Arc::new(move |node: u64, operation: SwarmOperation| match operation {
        SwarmOperation::ExportKey(name) if node == 2 && name == "self" => {
            Some(SwarmResult::failed(SwarmFailureKind::Invalid, "the key stays at its node"))
        }
        operation => current(node, operation),
    }));
    nodes.becomes(3, Life::Killed);
    let (keys, missing) = nodes.client().export_keys().await;
    assert_eq!(keys, [("self".to_owned(), NodeId(1), private(1)), ("site".to_owned(), NodeId(1), private(7))]);
    assert!(
        matches!(&missing[..], [down, refused] if down.contains("node 3") && refused.contains("stays at its node")),
        "{missing:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn an_import_under_a_taken_name_changes_no_member() {
    let (nodes, held) = key_holders(&[(3, "site", 9)]);
    assert!(matches!(keys(&nodes).await.import("site", private(8)).await, Err(SwarmError::Failed { .. })));
    assert_eq!(values(&held), [(3, 9)]);
    assert!(keys(&nodes).await.import("site", private(9)).await.unwrap().left.is_empty());
    assert_eq!(values(&held), [(1, 9), (2, 9), (3, 9)]);
}

#[tokio::test(start_paused = true)]
async fn different_keys_under_one_name_stay_until_a_member_is_chosen() {
    let (nodes, held) = key_holders(&[(1, "site", 8), (2, "site", 9)]);
    let set = keys(&nodes).await;
    for tried in [set.copy("site").await, set.remove("site").await, set.import("site", private(8)).await] {
        assert!(tried.unwrap_err().to_string().ends_with("(k8 at node 1; k9 at node 2)"));
    }
    assert_eq!(values(&held), [(1, 8), (2, 9)]);
    let set = set.of_member(NodeId(2));
    assert_eq!(set.export("site").await.unwrap(), private(9));
    set.remove("site").await.unwrap();
    assert_eq!(values(&held), [(1, 8)]);
}

#[tokio::test(start_paused = true)]
async fn publishing_goes_to_a_holder_and_own_and_published_keys_stay() {
    let (nodes, held) = key_holders(&[(1, "self", 1), (3, "published", 9)]);
    let set = keys(&nodes).await;
    assert_eq!(set.publish("published", "www", IpnsRecordOptions::default()).await.unwrap().id, "k9");
    assert_eq!((set.list().names(), set.get("self").unwrap().lacking.len()), (vec!["published"], 0));
    for tried in [set.copy("self").await, set.remove("self").await, set.remove("published").await] {
        assert!(matches!(tried, Err(SwarmError::Invalid { .. })));
    }
    assert_eq!(values(&held), [(1, 1), (3, 9)]);
}

#[tokio::test(start_paused = true)]
async fn a_list_has_all_pages_and_names_the_members_without_keys() {
    let names: Vec<String> = (0..2 * KEYS_MAX).map(|number| format!("{number:03}")).collect();
    let (nodes, _) = key_holders(&names.iter().map(|name| (1, name.as_str(), 1)).collect::<Vec<_>>());
    assert_eq!(keys(&nodes).await.list().names(), names);
    let nodes = cluster(|node, _| if node == 1 { off() } else { None });
    let error = nodes.client().key_set().await.unwrap_err().to_string();
    assert!(error.contains("node 1: set swarm_fetch") && error.contains("node 2 runs a release"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn published_keys_are_told_without_a_wait_for_a_silent_member_and_their_ids_unpublish() {
    let names: Vec<String> = (0..KEYS_MAX).map(|number| format!("{number:03}")).collect();
    let held: Vec<_> = names.iter().map(|name| (1, name.as_str(), 1)).chain([(1, "published", 9)]).collect();
    let ((nodes, _), begun) = (key_holders(&held), Instant::now());
    nodes.becomes(3, Life::Stopped);
    let published = nodes.client().published_keys().await.unwrap();
    assert_eq!(published.iter().map(|key| key.id.as_str()).collect::<Vec<_>>(), ["k9"]);
    assert!(begun.elapsed() < Duration::from_secs(1));
    assert_eq!(keys(&nodes).await.unpublish("k9").await.unwrap().id, "k9");
}
