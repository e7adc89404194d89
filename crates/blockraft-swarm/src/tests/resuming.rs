//! Announcements after a restart.

use core::time::Duration;
use std::collections::HashSet;
use std::fs;

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_node::swarm::SharingPolicy;
use tempfile::TempDir;

use crate::position::{AnnounceRoundPosition, AnnounceRoundStage, FILE};
use crate::receipts::AnnounceReceipts;
use crate::round::AnnounceRound;
use crate::share::BlockSharingPolicy;
use crate::tests::closed::key_file;
use crate::tests::dht_server::DhtServer;
use crate::tests::member::{Member, until};

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_announces_only_what_is_new_unless_the_addresses_or_the_sharing_have_changed() {
    let dht = DhtServer::start().await;
    let mut origin = Member::new(|config| {
        dht.join(config);
        config.share = SharingPolicy::Marked;
        config.announce = true;
        config.addresses = vec!["127.0.0.1:1".to_owned()];
    })
    .await;
    let file = origin.config.folder.join(FILE);
    let mut last = None;
    let mut announced = async |origin: &Member, pins: usize| {
        until(async || {
            let Ok(bytes) = fs::read(&file) else { return false };
            let AnnounceRoundPosition { stage, landmarks, waiting, terms, .. } =
                serde_json::from_slice(&bytes).unwrap();
            let is_done = stage == AnnounceRoundStage::Done && landmarks.len() == pins && waiting.is_empty();
            is_done && last.replace((terms.clone(), pins)) != Some((terms, pins))
        })
        .await;
        origin.swarm.status().announced
    };
    origin.pin(&origin.leaf("old").await, "public/old").await;
    origin.pin(&origin.leaf("private").await, "private").await;
    assert_eq!(announced(&origin, 2).await, 1);
    origin.config.announce = false;
    origin.reopen().await;
    let new = origin.leaf("new").await;
    origin.pin(&new, "public/new").await;
    origin.config.announce = true;
    origin.reopen().await;
    assert_eq!(announced(&origin, 3).await, 1);
    assert!(dht.knows(&new).await);
    origin.config.addresses = vec!["127.0.0.1:2".to_owned()];
    origin.reopen().await;
    assert_eq!(announced(&origin, 3).await, 2);
    origin.config.share = SharingPolicy::All;
    origin.reopen().await;
    assert_eq!(announced(&origin, 3).await, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn another_key_in_the_same_file_begins_a_new_round() {
    let dht = DhtServer::start().await;
    let mut origin = Member::sharing().await;
    let key = key_file("0");
    dht.join(&mut origin.config);
    origin.config.announce = true;
    origin.config.addresses = vec!["127.0.0.1:1".to_owned()];
    origin.config.key_file = Some(key.path().into());
    let file = origin.config.folder.join(FILE);
    let salt = || Some(serde_json::from_slice::<AnnounceRoundPosition>(&fs::read(&file).ok()?).ok()?.salt);
    for digit in ["1", "2"] {
        let earlier = salt();
        fs::copy(key_file(digit).path(), key.path()).unwrap();
        origin.reopen().await;
        until(async || salt().is_some_and(|salt| Some(salt) != earlier)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_amid_a_batch_sends_only_the_keys_without_a_receipt() {
    let dht = DhtServer::start().await;
    let mut origin = Member::sharing().await;
    origin.pin(&origin.list(&[origin.leaf("one").await, origin.leaf("two").await]).await, "pin").await;
    dht.join(&mut origin.config);
    origin.config.announce = true;
    origin.config.addresses = vec!["127.0.0.1:1".to_owned()];
    let [file, receipts] = [FILE, "receipts"].map(|name| origin.config.folder.join(name));
    let saved = || serde_json::from_slice::<AnnounceRoundPosition>(&fs::read(&file).ok()?).ok();
    for due in [3, 1] {
        origin.reopen().await;
        until(async || saved().is_some_and(|position| position.stage == AnnounceRoundStage::Done)).await;
        assert_eq!(origin.swarm.status().announced, due);
        AnnounceRoundPosition { stage: AnnounceRoundStage::Begin, ..saved().unwrap() }.write(&file).unwrap();
        fs::write(&receipts, &fs::read(&receipts).unwrap()[..20]).unwrap();
    }
}

#[test]
fn receipts_are_bounded_outlast_a_torn_entry_and_hold_in_no_other_round() {
    let dir = TempDir::new().unwrap();
    let [own, other] = [1 << 40, 1 << 50].map(|salt| AnnounceReceipts::new(dir.path(), salt, 2));
    fs::write(dir.path().join("receipts"), "torn").unwrap();
    own.append(&[1, 2, 3, 4]).unwrap();
    assert_eq!(own.read(), HashSet::from([1, 2, 3, 4]));
    own.append(&[5]).unwrap();
    assert_eq!(own.read(), HashSet::from([4, 5]));
    assert!(other.read().is_disjoint(&own.read()));
}

async fn listed(member: &Member, saved: Option<AnnounceRoundPosition>) -> AnnounceRound {
    let share = BlockSharingPolicy::new(member.node.clone(), member.config.clone());
    let mut round = AnnounceRound::begin(share, String::new(), saved).await.unwrap();
    round.list_old().await.unwrap();
    round.list_new().await.unwrap();
    round
}

#[tokio::test(flavor = "multi_thread")]
async fn a_round_goes_on_with_its_unconfirmed_and_incomplete_pins_but_not_in_another_catalog() {
    let member = Member::sharing().await;
    let other = Member::sharing().await;
    for number in 0..4 {
        member.pin(&member.leaf(format!("{number}")).await, "pin").await;
        other.pin(&other.leaf(format!("other {number}")).await, "pin").await;
    }
    let late = Block::hash(HashCode::Sha2_256, "late");
    let pins = member.node.pin_set();
    let root = member.list(&[late.cid(Codec::RAW)]).await;
    let name = "late".to_owned().try_into().unwrap();
    pins.pin_request(pins.prepare_root(&root).await.unwrap(), name, Default::default()).await.unwrap();
    let due = |round: AnnounceRound| -> Vec<_> {
        round.backlog.keys().filter(|key| !key.is_announced).map(|key| key.dag_node.multihash).collect()
    };
    let mut round = listed(&member, None).await;
    let [_, _, under_way] = [(); 3].map(|()| round.backlog.pop(|_| true).unwrap());
    round.advance([&under_way].into_iter());
    let halfway = round.position.clone();
    assert_eq!(due(listed(&member, Some(halfway.clone())).await), [under_way.dag_node.multihash, due(round)[0]]);

    let done = AnnounceRoundPosition { stage: AnnounceRoundStage::Done, ..halfway };
    assert_eq!(due(listed(&member, Some(done.clone())).await), []);
    assert_eq!(due(listed(&other, Some(done.clone())).await).len(), 4);
    member.node.put(late).await.unwrap();
    until(async || due(listed(&member, Some(done.clone())).await) == [*root.multihash().unwrap()]).await;
}

#[test]
fn no_wrong_clock_prolongs_a_round() {
    let dir = TempDir::new().unwrap();
    let hours = |hours: u64| Duration::from_secs(hours * 3_600);
    let path = dir.path().join(FILE);
    let saved = AnnounceRoundPosition {
        clock: hours(100),
        age: hours(10),
        stage: AnnounceRoundStage::Done,
        ..AnnounceRoundPosition::default()
    };
    saved.write(&path).unwrap();
    let age_at = |clock| AnnounceRoundPosition::read(&path, "", hours(clock)).map(|position| position.age);
    assert_eq!([99, 111, 112].map(age_at), [None, Some(hours(21)), None]);
    for (elapsed, clock, is_over) in [(11, 111, false), (12, 0, true), (0, 112, true)] {
        let mut position = saved.clone();
        position.grow_older(hours(elapsed), hours(clock));
        assert_eq!(position.is_over(), is_over);
    }
    fs::write(&path, "{").unwrap();
    assert_eq!(age_at(100), None);
}
