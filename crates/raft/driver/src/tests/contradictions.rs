//! A log that another log contradicts: the member checks the local log, and stops.

use core::time::Duration;

use blockraft_log::{Anchor, FaultyLog, LogFaults, LogStore, LogWriteBatch, MemoryDisk, MemoryLog};
use blockraft_transport::Peer;
use blockraft_types::message::{AppendEntries, ReplicationStreamEpoch};
use blockraft_types::{
    BodyDigest, BootNonce, ChainDigest, Entry, EntryKind, EntryMetadata, HardState, LogIndex, Message, NodeId,
    PersistBatchNumber, PersistTicket, Position, Term,
};
use bytes::Bytes;
use tokio::time::timeout;

use crate::config::DriverConfig;
use crate::contradiction::{LogCheckResult, LogContradiction};
use crate::driver::{Driver, DriverParts};
use crate::effect::LogReadId;
use crate::log_thread::LogThread;
use crate::log_verification::{LogVerification, LogVerificationStep};
use crate::stop::StopReason;
use crate::tests::cluster::{GROUP, anchor_of, birth, membership};
use crate::tests::shell::alone;
use crate::tests::trio::{Echo, Handle, within};

const LEADER: NodeId = NodeId(2);

/// The entry after `before`, in term 1.
fn next(before: Anchor, body: &'static str) -> Entry {
    let body = Bytes::from_static(body.as_bytes());
    let position = Position { term: Term(1), ..before.position };
    let position = Position { index: position.index.next(), ..position };
    let head =
        EntryMetadata::chained(before.chain, position, EntryKind::Command, body.len() as u32, BodyDigest::of(&body));
    Entry { head, body }
}

/// A log with an entry for each of `bodies`, all of term 1.
fn log_of(bodies: &[&'static str]) -> MemoryLog {
    let mut log = MemoryDisk::new().open();
    let mut last = birth(&membership(3));
    log.create_group(GROUP, last).unwrap();
    let entries = bodies.iter().map(|body| {
        let entry = next(last, body);
        last = anchor_of(&entry);
        entry
    });
    let batch = LogWriteBatch {
        ticket: PersistTicket::new(GROUP, PersistBatchNumber(1)),
        hard_state: Some(HardState { term: Term(1), voted_for: None }),
        truncate_from: None,
        entries: entries.collect(),
    };
    log.persist(vec![batch]).unwrap();
    log
}

/// Member 1 of three over `log`; messages come only from the test.
fn member(log: MemoryLog, faults: LogFaults) -> Handle {
    let log = LogThread::start(Box::new(FaultyLog::new(log, faults))).unwrap();
    let members = membership(3);
    let state_machine = Echo::at(birth(&members));
    let parts = DriverParts { membership: members, state_machine, ..alone(GROUP, &log) };
    Driver::start(DriverConfig::default(), parts).unwrap()
}

/// Sends `entries` after `prev` as the leader, again and again, until the member stops.
async fn contradict(member: &Handle, prev: Anchor, entries: &[Entry]) -> LogContradiction {
    let append = AppendEntries {
        term: Term(1),
        stream: ReplicationStreamEpoch(1),
        prev: prev.position,
        prev_chain: prev.chain,
        heads: entries.iter().map(|entry| entry.head.clone()).collect(),
        leader_commit: LogIndex::ZERO,
    };
    let bodies: Vec<Bytes> = entries.iter().map(|entry| entry.body.clone()).collect();
    let leader = Peer { node: LEADER, incarnation: membership(3).incarnation(LEADER).unwrap(), boot: BootNonce(1) };
    let stopped = within(async {
        loop {
            member.receive_from(leader, Message::AppendEntries(append.clone()), bodies.clone());
            if let Ok(reason) = timeout(Duration::from_millis(20), member.stopped()).await {
                return reason;
            }
        }
    });
    match stopped.await {
        StopReason::LogContradicted { source } => source,
        other => panic!("it stopped for another reason: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_own_entry_is_damaged_stops_and_names_it() {
    let faults = LogFaults::none();
    let member = member(log_of(&["one", "two", "three"]), faults.clone());
    faults.damage(LogIndex(2));
    let position = Position { term: Term(1), index: LogIndex(3) };
    let theirs = Anchor { position, chain: ChainDigest::from_bytes([9; 16]) };
    let found = contradict(&member, theirs, &[]).await;
    assert_eq!((found.from, found.position, found.theirs), (LEADER, position, theirs.chain));
    assert_eq!(found.finding, LogCheckResult::Damaged { index: LogIndex(2) });
}

#[tokio::test(flavor = "multi_thread")]
async fn two_logs_that_both_hold_together_stop_the_member_which_names_the_entry_and_both_digests() {
    // Intact bytes, but different from those that the group agreed on.
    let member = member(log_of(&["one", "changed"]), LogFaults::none());
    let first = anchor_of(&next(birth(&membership(3)), "one"));
    let ours = next(first, "changed");
    let theirs = next(first, "two");
    let found = contradict(&member, first, core::slice::from_ref(&theirs)).await;
    assert_eq!((found.position, found.finding), (ours.head.position, LogCheckResult::Intact));
    assert_eq!((found.ours, found.theirs), (ours.head.chain, theirs.head.chain));
    let words = found.to_string();
    assert!(words.contains("1.2") && words.contains(&format!("{:?}", ours.head.chain)), "{words}");
}

/// The result of a check that reads `entries`, if the local log is said to have the digest `ours` at entry 2.
fn look(verification: &mut LogVerification, ours: ChainDigest, entries: Vec<Entry>) -> Option<LogVerificationStep> {
    let position = Position { term: Term(1), index: LogIndex(2) };
    let theirs = ChainDigest::from_bytes([9; 16]);
    let contradiction = LogContradiction { from: LEADER, position, ours, theirs, finding: LogCheckResult::Intact };
    let begun = verification.begin(LogReadId(1), contradiction, birth(&membership(3)));
    match begun {
        Some(LogVerificationStep::Read { request, .. }) => verification.read(request, &Ok(entries)),
        begun => begun,
    }
}

fn entries() -> [Entry; 2] {
    let first = next(birth(&membership(3)), "one");
    let second = next(anchor_of(&first), "two");
    [first, second]
}

#[test]
fn an_intact_log_is_believed_only_when_the_leader_contradicts_it_again() {
    let mut verification = LogVerification::default();
    let entries = entries();
    let ours = entries[1].head.chain;
    assert!(look(&mut verification, ours, entries.to_vec()).is_none(), "the leader's own log may refuse it meanwhile");
    let found = look(&mut verification, ours, Vec::new());
    assert!(
        matches!(found, Some(LogVerificationStep::Over(LogContradiction { finding: LogCheckResult::Intact, .. }))),
        "{found:?}"
    );
}

#[test]
fn a_wrong_body_a_wrong_digest_and_a_gap_are_damage() {
    let [first, second] = entries();
    let ours = second.head.chain;
    let body = Entry { body: Bytes::from_static(b"too"), ..second.clone() };
    let chain = EntryMetadata { chain: ChainDigest::from_bytes([3; 16]), ..second.head.clone() };
    let chain = Entry { head: chain, body: second.body.clone() };
    for read in [vec![first.clone(), body], vec![first.clone(), chain], vec![second], vec![first, entries()[0].clone()]]
    {
        let wrong = LogIndex(read.len() as u64);
        let found = look(&mut LogVerification::default(), ours, read);
        let Some(LogVerificationStep::Over(LogContradiction { finding: LogCheckResult::Damaged { index }, .. })) =
            found
        else {
            panic!("{found:?}");
        };
        assert_eq!(index, wrong);
    }
}

#[test]
fn a_digest_that_only_this_process_remembers_is_told_from_damage() {
    let found = look(&mut LogVerification::default(), ChainDigest::from_bytes([4; 16]), entries().to_vec());
    assert!(
        matches!(
            found,
            Some(LogVerificationStep::Over(LogContradiction { finding: LogCheckResult::Misremembered, .. }))
        ),
        "{found:?}"
    );
}
