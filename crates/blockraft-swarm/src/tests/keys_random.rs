//! Random key commands at all members, with restarts, damaged key files and replaced disks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use blockraft_node::Consistency;
use blockraft_test_inputs::{rounds, seeds};
use futures::future::join_all;
use libp2p::PeerId;
use libp2p::identity::Keypair;

use crate::address::ipns_name;
use crate::names::key_record::KeyRecord;
use crate::tests::key_replication::{close, files, new_key, summary, trio, write};
use crate::tests::member::{Member, until};

#[tokio::test(flavor = "multi_thread")]
async fn no_name_has_two_keys_and_the_verdict_reports_every_loss() {
    let losses = join_all(seeds(0..rounds(3, 12)).map(run)).await;
    assert!(losses.iter().any(|losses| *losses > 0), "no run lost a key");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_checker_detects_a_name_without_a_claim_and_a_silent_verdict() {
    let members = [Member::new(|_| {}).await];
    members[0].swarm.add_key("a", None).await.unwrap();
    let healthy = summary(&members[0]).await;
    assert!(Seen::of(&members).await.matches(&healthy));
    fs::write(members[0].config.folder.join("keys/a"), "damaged").unwrap();
    assert!(!Seen::of(&members).await.matches(&healthy));

    assert!(Seen::of(&members).await.has_unique_names());
    KeyRecord::live("a").set(&members[0].node, id_of(&new_key()).unwrap()).await.unwrap();
    assert!(!Seen::of(&members).await.has_unique_names());
}

/// Returns the number of lost keys.
async fn run(seed: u64) -> usize {
    let mut members = trio().await;
    let mut random = Random(seed);
    let mut losses = 0;
    for step in 0..STEPS {
        let context = format!("seed {seed}, step {step}");
        // The first member is the one that restarts.
        members.rotate_left(random.below(3));
        let [first, others @ ..] = &mut members;
        let fault = random.below(6);
        if fault < 2 {
            close(first, &others[0]).await;
            commands(others, &mut random).await;
            if fault == 0 {
                fs::remove_dir_all(&first.config.folder).unwrap();
            }
            first.reopen().await;
        }
        commands(&members, &mut random).await;
        let seen = settled(&members, &context).await;
        assert!(seen.lost().is_empty(), "{context}: a key was lost without a fault of all copies: {seen:?}");
        if fault < 3 || seen.live.is_empty() {
            continue;
        }

        let (id, name) = seen.live.iter().nth(random.below(seen.live.len())).unwrap();
        let key = files(&members[0]).remove(name).unwrap();
        let damaged = &members[..[1, 2, 3, 3][random.below(4)]];
        let paths = Vec::from_iter(damaged.iter().map(|member| member.config.folder.join("keys").join(name)));
        paths.iter().for_each(|path| fs::write(path, "damaged").unwrap());
        until(async || Seen::of(&members).await.matches(&summary(&members[2]).await)).await;
        paths.iter().for_each(|path| fs::remove_file(path).unwrap());
        if settled(&members, &context).await.lost().contains(id) {
            losses += 1;
            assert!(members[1].swarm.add_key(name, None).await.is_err(), "{context}: a lost key keeps its name");
            match random.below(3) {
                0 => drop(members[1].swarm.add_key(name, Some(key)).await.unwrap()),
                1 => write(&members[1], name, &key),
                _ => drop(members[1].swarm.remove_key(&ipns_name(*id)).await.unwrap()),
            }
            assert!(settled(&members, &context).await.lost().is_empty(), "{context}");
        }
    }
    losses
}

/// Sends a command to each member at the same time. They compete for few names, so many are refused.
async fn commands(members: &[Member], random: &mut Random) {
    let name = NAMES[random.below(NAMES.len())];
    let commands = members.iter().map(|member| {
        let kind = random.below(6);
        let other = NAMES[random.below(NAMES.len())];
        async move {
            match kind {
                0 | 1 => member.swarm.add_key(name, None).await,
                2 => member.swarm.add_key(other, Some(new_key())).await,
                3 | 4 => member.swarm.rename_key(other, name).await,
                _ => member.swarm.remove_key(other).await,
            }
        }
    });
    join_all(commands).await;
}

/// Waits until each member has exactly the keys that aren't lost, under their names, and the verdict agrees.
async fn settled(members: &[Member], context: &str) -> Seen {
    until(async || {
        let seen = Seen::of(members).await;
        assert!(seen.has_unique_names(), "{context}: {seen:?}");
        let lost = seen.lost();
        let kept = seen.live.iter().filter(|(id, _)| !lost.contains(*id)).map(|(id, name)| (name.clone(), *id));
        let kept = BTreeMap::from_iter(kept);
        seen.copies.iter().all(|copies| *copies == kept) && seen.matches(&summary(&members[0]).await)
    })
    .await;
    Seen::of(members).await
}

/// The live records, and each member's intact files.
#[derive(Debug)]
struct Seen {
    live: BTreeMap<PeerId, String>,
    copies: Vec<BTreeMap<String, PeerId>>,
}

impl Seen {
    async fn of(members: &[Member]) -> Self {
        let records = KeyRecord::all(&members[0].node, Consistency::Linearizable).await.unwrap();
        let live = records.into_iter().filter(|(_, it)| !it.record.is_deleted).map(|(id, it)| (id, it.record.name));
        let intact = |member| files(member).into_iter().filter_map(|(name, key)| Some((name, id_of(&key)?))).collect();
        Self { live: live.collect(), copies: members.iter().map(intact).collect() }
    }

    fn has_unique_names(&self) -> bool {
        BTreeSet::from_iter(self.live.values()).len() == self.live.len()
    }

    fn lost(&self) -> Vec<PeerId> {
        let held = BTreeSet::from_iter(self.copies.iter().flat_map(BTreeMap::values));
        self.live.keys().filter(|id| !held.contains(id)).copied().collect()
    }

    /// Whether a health summary names a lost key if there is one, and otherwise no key.
    fn matches(&self, summary: &str) -> bool {
        let lost = self.lost();
        if lost.is_empty() {
            !summary.contains("IPNS")
        } else {
            lost.iter().any(|id| summary.contains(&ipns_name(*id)))
        }
    }
}

fn id_of(key: &[u8]) -> Option<PeerId> {
    Some(Keypair::from_protobuf_encoding(key).ok()?.public().to_peer_id())
}

/// A linear congruential generator.
struct Random(u64);

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % limit
    }
}

const NAMES: [&str; 3] = ["a", "b", "c"];

const STEPS: usize = 10;
