//! Pins that fetch from other nodes and from gateways, and the blocks that peers get.

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::{Block, Codec, HashCode, Multihash};
use blockraft_catalog::ReferenceChange;
use blockraft_node::swarm::{FetchError, FetchRequest, SharingPolicy};
use blockraft_node::token::{Token, TokenName, TokenScope};
use blockraft_node::{Consistency, PinError, PinExtent, PinOptions, UnpinOptions};
use futures::future::join_all;

use crate::tests::member::{Member, cluster, in_time, unknown, until};

const ABSENT: &str = "doesn't have the block";

#[tokio::test(flavor = "multi_thread")]
async fn a_pin_fetches_wide_deep_and_large_blocks_once_and_leaves_no_record() {
    let origin = Member::sharing().await;
    let member = Member::new(|_| {}).await;
    let mut links = join_all((0..1_500).map(|number| origin.leaf(format!("leaf {number}")))).await;
    links.extend([origin.leaf(vec![7; 2 << 20]).await, origin.leaf([]).await, links[0].clone()]);
    let mut root = origin.list(&links).await;
    for _ in 0..20 {
        root = origin.list(&[root]).await;
    }
    member.fetch(&root, &[origin.address()]).await.unwrap();
    let count = async |member: &Member| member.node.count(Consistency::Linearizable).await.unwrap().value;
    assert_eq!(count(&member).await, count(&origin).await);
    until(async || member.node.fetch_counts().completed == 1).await;
    assert_eq!(member.node.fetch_counts().blocks, 1_523);
    until(async || {
        let own = member.node.references("blockraft/fetch".into(), None, 10, Consistency::Local).await.unwrap();
        own.value.references.iter().all(|(name, _)| name.as_str().starts_with("blockraft/fetcher/"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_direct_pin_fetches_one_block() {
    let origin = Member::sharing().await;
    let member = Member::new(|_| {}).await;
    let leaf = origin.leaf("below").await;
    let root = origin.list(core::slice::from_ref(&leaf)).await;
    member.swarm.connect(&origin.address()).await.unwrap();
    let pins = member.node.pin_set();
    let options = PinOptions::new(PinExtent::Direct);
    let pin = pins.request_fetch(&root, &options, FetchRequest::default()).await.unwrap();
    in_time(pins.until_fetched(pin)).await.unwrap();
    assert_eq!((member.has(&root).await, member.has(&leaf).await), (true, false));
}

#[tokio::test(flavor = "multi_thread")]
async fn blocks_come_from_several_origins_and_from_an_upload() {
    let one = Member::sharing().await;
    let other = Member::sharing().await;
    let member = Member::new(|_| {}).await;
    let uploaded = Block::hash(HashCode::Sha2_256, "uploaded");
    let root = one.list(&[one.leaf("one").await, other.leaf("other").await, uploaded.cid(Codec::RAW)]).await;
    let origins = [one.address(), other.address()];
    member.stuck(&root, &origins, ABSENT).await;
    member.node.put(uploaded).await.unwrap();
    member.fetch(&root, &origins).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_origin_that_may_not_be_dialled_is_asked_when_it_dials() {
    let origin = Member::sharing().await;
    let member = Member::new(|config| config.allow.clear()).await;
    let root = origin.leaf("behind NAT").await;
    let origins = [origin.address()];
    member.stuck(&root, &origins, "swarm_allow").await;
    origin.swarm.connect(&member.address()).await.unwrap();
    member.fetch(&root, &origins).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn only_marked_blocks_are_shared_and_denied_ones_look_absent() {
    let denied = *Block::hash(HashCode::Sha2_256, "denied").multihash();
    let origin = Member::new(|config| {
        config.share = SharingPolicy::Marked;
        config.is_denied = Arc::new(move |name: &Multihash| *name == denied);
    });
    let origin = origin.await;
    let silent = Member::new(|_| {}).await;
    let member = Member::new(|_| {}).await;
    let [public, private, loose, denied] =
        join_all(["public", "private", "loose", "denied"].map(|text| origin.leaf(text))).await.try_into().unwrap();
    origin.pin(&origin.list(&[public.clone(), denied.clone()]).await, "public/site").await;
    origin.pin(&private, "publications").await;
    let unshared = silent.leaf("of a node that only fetches").await;
    silent.pin(&unshared, "public/site").await;
    let origins = [origin.address()];
    let others = [silent.address()];
    member.fetch(&public, &origins).await.unwrap();
    let hidden = [(&private, &origins), (&loose, &origins), (&denied, &origins), (&unshared, &others)];
    join_all(hidden.map(|(cid, origins)| member.stuck(cid, origins, ABSENT))).await;
    assert_eq!((origin.swarm.status().served_blocks, origin.swarm.status().served_bytes), (1, 6));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_fetch_names_block_and_peer_and_begins_anew_with_the_next_pin_request() {
    let origin = Member::sharing().await;
    let member = Member::new(|config| config.fetch_timeout = Duration::from_secs(10)).await;
    let late = Block::hash(HashCode::Sha2_256, "late");
    let root = origin.list(&[late.cid(Codec::RAW)]).await;
    let origins = [origin.address()];
    let reason = member.fetch(&root, &origins).await.unwrap_err().to_string();
    let block = late.cid(Codec::RAW);
    let peer = origin.swarm.status().id;
    assert_eq!(reason, format!("no progress for 10 s: nobody sent block {block}; asked {peer}: {ABSENT}"));
    origin.node.put(late).await.unwrap();
    member.fetch(&root, &[]).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_denylist_and_a_quota_fail_a_fetch_by_name() {
    let origin = Member::sharing().await;
    let denied = origin.leaf("denied").await;
    let large = origin.leaf([1; 2_000]).await;
    let small = origin.leaf([1; 900]).await;
    let name = *denied.multihash().unwrap();
    let member = Member::new(|config| config.is_denied = Arc::new(move |other| *other == name)).await;
    let root = origin.list(core::slice::from_ref(&denied)).await;
    let reason = member.fetch(&root, &[origin.address()]).await.unwrap_err().to_string();
    assert_eq!((reason, member.has(&denied).await), (format!("block {denied} is on the denylist"), false));

    let (name, token) = token_with_quota(&member, 1_000).await;
    let paid = async |root| {
        let request = FetchRequest::default().with_origins(&member.node, &[origin.address()]).unwrap();
        let pins = member.node.pin_set();
        let pin = pins.request_fetch(root, &PinOptions::default(), request.paid_by(&name, &token)).await.unwrap();
        in_time(pins.until_fetched(pin)).await
    };
    paid(&small).await.unwrap();
    let reason = paid(&large).await.unwrap_err().to_string();
    assert!(reason.starts_with("the token's quota of 1000 bytes is used up: 900 bytes"), "{reason}");
    assert!(!member.has(&large).await);
}

async fn token_with_quota(member: &Member, quota: u64) -> (TokenName, Token) {
    let name: TokenName = "ci".parse().unwrap();
    let (token, _) = Token::issue(&name, [1; 32], TokenScope::Pin, Some(quota), None);
    let issue = ReferenceChange { name: name.token_label(), expected: None, target: Some(token.to_target()) };
    member.node.change_reference(issue).await.unwrap();
    (name, token)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stuck_fetch_charges_its_token_only_for_the_blocks_that_it_has_stored() {
    let origin = Member::sharing().await;
    let member = Member::new(|_| {}).await;
    // The charge for the short block is as high as that for the long root before it.
    let short = origin.list(&[unknown(1)]).await;
    let root = origin.list(&vec![short.clone(); 10]).await;
    let mut stored = 0;
    for cid in [&root, &short] {
        let row = origin.node.stat(*cid.multihash().unwrap(), Consistency::Linearizable).await.unwrap().value;
        stored += u64::from(row.unwrap().length);
    }
    let (name, token) = token_with_quota(&member, 10_000).await;
    let request = FetchRequest::default().with_origins(&member.node, &[origin.address()]).unwrap();
    member.node.pin_set().request_fetch(&root, &PinOptions::default(), request.paid_by(&name, &token)).await.unwrap();
    until(async || {
        let usage = member.node.reference(name.usage_label(), Consistency::Linearizable).await.unwrap().value;
        token.used(usage.map(|usage| usage.target).as_ref()).unwrap() == stored
    })
    .await;
    assert_eq!((member.node.fetch_counts().running, member.node.fetch_counts().failed), (1, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn denying_a_stored_root_ends_its_fetch_and_the_next_pin_request_asks_nobody() {
    let origin = Member::sharing().await;
    let is_denied = Arc::new(AtomicBool::new(false));
    let root = origin.list(&[unknown(1)]).await;
    let origins = [origin.address()];
    let name = *root.multihash().unwrap();
    let switch = Arc::clone(&is_denied);
    let denies = Arc::new(move |other: &Multihash| *other == name && switch.load(Ordering::Relaxed));
    let member = Member::new(|config| config.is_denied = denies).await;
    member.list(&[unknown(1)]).await;
    let pin = member.request_pin(&root, &origins).await;
    until(async || member.node.fetch_counts().stuck == 1).await;
    is_denied.store(true, Ordering::Relaxed);
    let reason = in_time(member.node.pin_set().until_fetched(pin)).await.unwrap_err().to_string();
    let denied = format!("block {root} is on the denylist");
    assert!(reason.starts_with(&denied), "{reason}");
    until(async || member.node.fetch_counts().running == 0).await;
    assert_eq!(member.fetch(&root, &origins).await.unwrap_err().to_string(), denied);
}

#[tokio::test(flavor = "multi_thread")]
async fn pins_that_nobody_supplies_hold_no_other_up_and_end_with_their_removal() {
    let origin = Member::sharing().await;
    let member = Member::new(|_| {}).await;
    let origins = [origin.address()];
    let roots = (0..100).map(unknown).collect::<Vec<_>>();
    let pins = join_all(roots.iter().map(|root| member.request_pin(root, &origins))).await;
    until(async || member.node.fetch_counts().stuck == 100).await;
    member.fetch(&origin.leaf("good").await, &origins).await.unwrap();
    assert_eq!(member.node.fetch_counts().failed, 0);
    let set = member.node.pin_set();
    join_all(roots.iter().map(async |root| set.remove(root, &UnpinOptions::default()).await.unwrap())).await;
    assert!(matches!(set.until_fetched(pins[0]).await, Err(FetchError::Pin(PinError::Gone { .. }))));
    until(async || (member.node.fetch_counts().running, member.node.fetch_counts().stuck) == (0, 0)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_member_takes_over_only_the_fetch_of_a_dead_one() {
    let members = join_all(cluster(3).await.into_iter().map(|node| Member::of(node, |_| {}))).await;
    let origin = Member::sharing().await;
    let late = Block::hash(HashCode::Sha2_256, "late");
    let origins = [origin.address()];
    let of_living = members[1].request_pin(&unknown(1), &origins).await;
    let root = origin.list(&[origin.leaf("early").await, late.cid(Codec::RAW)]).await;
    members[0].stuck(&root, &origins, ABSENT).await;
    let of_dead = members[0].request_pin(&root, &[]).await;
    members[0].node.shutdown().await;
    origin.node.put(late).await.unwrap();
    let pins = members[2].node.pin_set();
    in_time(pins.until_fetched(of_dead)).await.unwrap();
    let living = pins.fetch_state(of_living, Consistency::Linearizable).await.unwrap().unwrap();
    assert_eq!(living.node, Some(members[1].node.status().identity.node));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_pin_request_moves_the_fetch_to_the_member_that_the_origin_dials() {
    let join = |node| Member::of(node, |config| config.allow.clear());
    let members = join_all(cluster(3).await.into_iter().map(join)).await;
    let origin = Member::sharing().await;
    let root = origin.leaf("behind NAT").await;
    let origins = [origin.address()];
    members[0].stuck(&root, &origins, "swarm_allow").await;
    origin.swarm.connect(&members[1].address()).await.unwrap();
    members[1].fetch(&root, &origins).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_that_no_member_runs_fails_and_its_notes_go_with_the_pin() {
    let member = Member::new(|_| {}).await;
    let root = unknown(1);
    let node = member.node.clone();
    let pin = member.request_pin(&root, &[member.address()]).await;
    drop(member);
    let reason = in_time(node.pin_set().until_fetched(pin)).await.unwrap_err().to_string();
    assert!(reason.starts_with("no member fetches"), "{reason}");
    node.pin_set().remove(&root, &UnpinOptions::default()).await.unwrap();
    let notes = async || node.references("blockraft/fetch-".into(), None, 1, Consistency::Local).await.unwrap().value;
    until(async || notes().await.references.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_names_the_block_that_was_sought_among_several() {
    let origin = Member::sharing().await;
    let member = Member::new(|_| {}).await;
    let root = origin.list(&[unknown(1), unknown(2)]).await;
    member.stuck(&root, &[origin.address()], "asked for bafk").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_blocks_keep_no_other_block_from_being_fetched() {
    let one = Member::sharing().await;
    let other = Member::sharing().await;
    let member = Member::new(|_| {}).await;
    // More lost blocks than the first window holds. Only the pin finds the link in the block that is present.
    let mut links: Vec<_> = (0..50).map(unknown).collect();
    let leaves = [one.leaf("one").await, other.leaf("other").await, other.leaf("below").await];
    links.extend([leaves[0].clone(), leaves[1].clone(), member.list(&leaves[2..]).await]);
    member.request_pin(&one.list(&links).await, &[one.address(), other.address()]).await;
    for leaf in &leaves {
        until(async || member.has(leaf).await).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_peer_that_has_dialled_in_is_asked_only_with_the_setting() {
    let laptop = Member::sharing().await;
    let discreet = Member::new(|_| {}).await;
    let asking = Member::new(|config| config.ask_connected = true).await;
    let root = laptop.leaf("no origin").await;
    let pin = asking.request_pin(&root, &[]).await;
    for member in [&discreet, &asking] {
        laptop.swarm.connect(&member.address()).await.unwrap();
    }
    discreet.stuck(&root, &[], "swarm_ask_connected").await;
    in_time(asking.node.pin_set().until_fetched(pin)).await.unwrap();
    assert!(!discreet.has(&root).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fetch_tells_how_an_origin_that_has_left_comes_back_and_then_goes_on() {
    let laptop = Member::sharing().await;
    let member = Member::new(|config| config.allow.clear()).await;
    let late = Block::hash(HashCode::Sha2_256, "late");
    let root = laptop.list(&[late.cid(Codec::RAW)]).await;
    let origins = [laptop.address()];
    laptop.swarm.connect(&member.address()).await.unwrap();
    let pin = member.request_pin(&root, &origins).await;
    until(async || member.has(&root).await).await;
    laptop.swarm.disconnect(&member.address()).await.unwrap();
    member.stuck(&root, &origins, "has disconnected; run `ipfs swarm connect` there").await;
    laptop.node.put(late).await.unwrap();
    laptop.swarm.connect(&member.address()).await.unwrap();
    in_time(member.node.pin_set().until_fetched(pin)).await.unwrap();
}
