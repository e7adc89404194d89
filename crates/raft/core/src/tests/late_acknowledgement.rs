//! An acknowledgement from an earlier term reaches the same leader in a later term.

use std::vec::Vec;

use blockraft_types::Message;

use super::cluster::{Cluster, Envelope, voters};
use crate::Config;

/// A leader loses an entry that was sent before the leader's own copy was durable, and leads again. Meanwhile the
/// follower with the entry is cut off, and its acknowledgement is long on the way. The acknowledgement must not count
/// for the new entry at the same index.
pub(super) fn a_leader_hears_of_what_it_lost(seed: u64) {
    let config = Config::default();
    let mut cluster = Cluster::new(voters([1, 2, 3]), config, seed);
    let all = cluster.ids();
    for _ in 0..100 {
        all.iter().for_each(|id| cluster.tick(*id));
        go_on(&mut cluster, |_| true);
    }
    let leader = cluster.leader().expect("three elect one");
    let mut followers = all.into_iter().filter(|node| *node != leader);
    let far = followers.next().expect("two follow");
    let near = followers.next().expect("two follow");
    cluster.propose(leader, &[10]);
    // Only the far follower gets the entry, and the entry becomes durable only there.
    take(&mut cluster, |envelope| envelope.to == far).into_iter().for_each(|envelope| cluster.deliver(envelope));
    cluster.persist(far, usize::MAX);
    let is_acknowledgement = |message: &Message| matches!(message, Message::AppendEntriesReply(_));
    let late = take(&mut cluster, |envelope| envelope.to == leader && is_acknowledgement(&envelope.message));
    assert!(!late.is_empty(), "it acknowledges");
    cluster.crash(leader, 0);
    cluster.restart(leader);
    let term = cluster.raft(leader).term();
    // The near follower has missed the leader for long enough to give its vote.
    (0..config.options().election_ticks_max).for_each(|_| cluster.tick(near));
    cluster.sent.clear();
    for _ in 0..400 {
        if cluster.leader() == Some(leader) {
            break;
        }
        cluster.tick(leader);
        // The near follower votes and gets no entry.
        go_on(&mut cluster, |envelope| envelope.to != far && !matches!(envelope.message, Message::AppendEntries(_)));
    }
    assert!(cluster.leader() == Some(leader) && term < cluster.raft(leader).term(), "it leads again, in a later term");
    cluster.persist(leader, usize::MAX);
    let committed = cluster.raft(leader).commit_index();
    late.into_iter().for_each(|envelope| cluster.deliver(envelope));
    assert_eq!(cluster.raft(leader).commit_index(), committed, "nobody but the leader has its new entry");
}

#[test]
fn what_was_acknowledged_in_an_earlier_term_counts_for_nothing() {
    (1..20).for_each(a_leader_hears_of_what_it_lost);
}

/// All writes become durable, and the messages arrive that `arrives` lets through.
fn go_on(cluster: &mut Cluster, arrives: impl Fn(&Envelope) -> bool) {
    cluster.ids().into_iter().for_each(|id| cluster.persist(id, usize::MAX));
    take(cluster, arrives).into_iter().for_each(|envelope| cluster.deliver(envelope));
}

fn take(cluster: &mut Cluster, wanted: impl Fn(&Envelope) -> bool) -> Vec<Envelope> {
    core::mem::take(&mut cluster.sent).into_iter().filter(wanted).collect()
}
