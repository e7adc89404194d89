//! The versions of a new group, and the protocol version during an upgrade from release 0.7.0.

use blockraft_types::{Incarnation, Membership, NodeId};
use tempfile::TempDir;

use crate::announcement::VersionAnnouncement;
use crate::builder::Builder;
use crate::error::ErrorKind;
use crate::message::Message;
use crate::schema::members::MEMBER_TYPES;
use crate::schema::{MemberTypeSchema, TypeCheckMode};
use crate::storage::checked_file;
use crate::storage::identity::StoredMemberIdentity;
use crate::storage::memory::MemoryStorage;
use crate::tests::group::{COMPACTION, Group, MANY, assert_error, pass, until};
use crate::tests::list::{Command, List};
use crate::tests::new_commands::Program;
use crate::versions::Version;

fn protocol(group: &Group, id: u64) -> Option<u32> {
    group[id].if_running().map(|running| running.health.versions.protocol())
}

fn assert_protocol(group: &Group, expected: u32) {
    group.nodes.keys().for_each(|id| assert_eq!(protocol(group, *id), Some(expected), "member {id}"));
}

async fn start_old(group: &mut Group, id: u64) {
    group.start_with(id, Builder::with_protocol_1).await.unwrap();
}

async fn old_group(size: u64) -> Group {
    let mut group = Group::planned(size);
    for id in 1..=size {
        start_old(&mut group, id).await;
    }
    group.write(1, 1).await;
    group.check().await;
    group
}

async fn upgrade(group: &mut Group, id: u64) {
    group.shut_down(id).await;
    group.start(id).await.unwrap();
    group.write(id, 1).await;
    pass(2_000).await;
}

fn lose_statuses(group: &Group) {
    group.traffic.lock().drops = Some(|message| matches!(message, Message::Status(_)));
}

#[tokio::test(start_paused = true)]
async fn initial_members_store_their_versions_before_they_run() {
    for lost in 1..=3 {
        let mut group = Group::planned(3);
        lose_statuses(&group);
        for id in 1..=3 {
            group.host(id).lock().app_version = 1 + id as u32;
            group.start(id).await.unwrap();
        }
        until(|| (1..=3).all(|id| protocol(&group, id).is_some())).await;
        for id in 1..=3 {
            assert_eq!((group[id].group_version(), protocol(&group, id)), (2, Some(2)));
            group.crash(id).await;
        }
        for id in (1..=3).filter(|id| *id != lost) {
            group.start(id).await.unwrap();
        }
        assert_protocol(&group, 2);
        for node in group.nodes.values() {
            node.append_entry(Command::Since(2)).await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_initial_member_of_protocol_1_holds_a_new_group_back() {
    for old in 1..=3 {
        let mut group = Group::planned(3);
        for id in 1..=3 {
            if id == old { start_old(&mut group, id).await } else { group.start(id).await.unwrap() }
        }
        group.write(1, 1).await;
        pass(2_000).await;
        assert_protocol(&group, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn the_protocol_rises_with_the_last_learner_and_then_stays() {
    let mut group = old_group(3).await;
    start_old(&mut group, 4).await;
    upgrade(&mut group, 1).await;
    group[1].add_learner(NodeId(4), "host:4").await.unwrap();
    for id in [2, 3] {
        upgrade(&mut group, id).await;
        assert_protocol(&group, 1);
    }
    group.crash(4).await;
    pass(5_000).await;
    assert_protocol(&group, 1);
    group.start(4).await.unwrap();
    pass(2_000).await;
    for id in 1..=4 {
        group.crash(id).await;
        // Release 0.7.0 opens the file like this.
        let files = group.storages[&id].open().0;
        let refusal = checked_file::open::<StoredMemberIdentity>(files.as_ref(), "identity").map(drop).unwrap_err();
        assert!(refusal.to_string().contains("newer format"), "{refusal}");
    }
    let refusal = group.start_with(1, Builder::with_protocol_1).await.unwrap_err();
    assert_error(&refusal, ErrorKind::Unsupported, "can't be downgraded");
    group.start(1).await.unwrap();
    assert_protocol(&group, 2);
}

#[tokio::test(start_paused = true)]
async fn a_newcomer_of_protocol_1_is_not_added() {
    let mut group = Group::of(1).await;
    start_old(&mut group, 2).await;
    let words = "member 2 runs an older release of blockraft";
    assert_error(&group[1].add_member(NodeId(2), "host:2").await.unwrap_err(), ErrorKind::Unsupported, words);
    assert_error(&group[1].add_learner(NodeId(2), "host:2").await.unwrap_err(), ErrorKind::Unsupported, words);
    assert_eq!(group[1].peers(), []);
    group.crash(2).await;
    lose_statuses(&group);
    group.add(1, 2).await;
    assert_protocol(&group, 2);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_downgraded_before_it_has_stored_the_protocol_gets_no_snapshot_and_stops() {
    let mut group = old_group(3).await;
    for id in 1..=3 {
        upgrade(&mut group, id).await;
    }
    group.crash(3).await;
    let files = group.storages[&3].open().0;
    let mut log = MemoryStorage::new().open().1;
    let mut identity = StoredMemberIdentity::load(files.as_ref()).unwrap().0;
    identity.join(identity.genesis.clone().unwrap(), 1, files.as_ref(), &mut log).unwrap();
    pass(5_000).await;
    group.write(1, MANY).await;
    pass(COMPACTION).await;
    lose_statuses(&group);
    start_old(&mut group, 3).await;
    pass(5_000).await;
    assert!(group.traffic.lock().transfers.is_empty());
    group.traffic.lock().drops = None;
    assert_error(&group.stopped(3).await, ErrorKind::Unsupported, "can't be downgraded");
    group.start(3).await.unwrap();
    group.check().await;
    assert!(!group.traffic.lock().transfers.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_restored_or_recovered_member_reaches_its_own_versions() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("backup");
    let mut group = old_group(3).await;
    group[1].backup(&path).await.unwrap();
    for id in 1..=3 {
        group.crash(id).await;
    }
    group.start_with(1, |builder| builder.force_recovery([NodeId(2), NodeId(3)])).await.unwrap();
    until(|| protocol(&group, 1) == Some(2)).await;

    let mut restored = Group::planned(1);
    restored.host(1).lock().app_version = 3;
    restored.start_with(1, |builder| builder.bootstrap_from(&path)).await.unwrap();
    assert_eq!((restored[1].group_version(), protocol(&restored, 1)), (3, Some(2)));
}

#[test]
fn the_formats_of_protocol_2_have_their_golden_bytes() {
    let (files, mut log) = MemoryStorage::new().open();
    let mut identity =
        StoredMemberIdentity { node: NodeId(2), incarnation: Incarnation::from_bytes([7; 16]), genesis: None };
    identity.join(Membership::default(), 2, files.as_ref(), &mut log).unwrap();
    let schema = MemberTypeSchema::new(&List::default(), TypeCheckMode::On, Vec::new());
    let commands =
        MemberTypeSchema::new(&Program::<Option<u8>>::default(), TypeCheckMode::On, Vec::new()).command_shapes();
    schema.members.presume(commands.clone());
    let other = MemberTypeSchema::new(&Program::<bool>::default(), TypeCheckMode::On, Vec::new());
    schema.check_peer(&other.types(), NodeId(3)).unwrap_err();
    schema.record(files.as_ref());
    let announcement = VersionAnnouncement {
        own: Version { app: 300, protocol: 2 },
        group: Version { app: 4, protocol: 1 },
        commands,
    };
    let frame = Message::Inquiry { round: 9 }.encode_with(&announcement);
    let [identity, members] = ["identity", MEMBER_TYPES].map(|name| bytes::Bytes::from(files.read(name).unwrap()));
    assert_eq!([&frame, &identity, &members].map(|bytes| format!("{bytes:x}")), GOLDEN);
    assert_eq!(Message::decode_announced(frame).unwrap().1.as_ref(), Some(&announcement));
    assert_eq!(VersionAnnouncement::decode(&[announcement.encode(), vec![1, 2]].concat()), Some(announcement));
}

#[test]
fn mutated_announcements_round_trip() {
    let version = Version { app: 300, protocol: 2 };
    let commands = MemberTypeSchema::new(&List::default(), TypeCheckMode::On, Vec::new()).command_shapes();
    blockraft_test_inputs::check_parser(
        &[VersionAnnouncement { own: version, group: version, commands }.encode()],
        |body| {
            let Some(read) = VersionAnnouncement::decode(body).filter(|read| read.own.announces()) else {
                return false;
            };
            assert_eq!(VersionAnnouncement::decode(&read.encode()), Some(read));
            true
        },
    );
}

#[cfg(mutations)]
#[test]
fn each_mutation_of_the_versions_is_caught() {
    let downgraded = a_member_that_is_downgraded_before_it_has_stored_the_protocol_gets_no_snapshot_and_stops;
    for (mutation, test) in [
        ("FoundersForgetVersions", initial_members_store_their_versions_before_they_run as fn()),
        ("SilentFounderCountsAsNew", an_initial_member_of_protocol_1_holds_a_new_group_back),
        ("SilentMemberCountsAsNew", the_protocol_rises_with_the_last_learner_and_then_stays),
        ("ProtocolNotStored", the_protocol_rises_with_the_last_learner_and_then_stays),
        ("OldProtocolAdded", a_newcomer_of_protocol_1_is_not_added),
        ("DowngradedMemberGetsSnapshot", downgraded),
        ("DowngradedMemberRuns", downgraded),
    ] {
        crate::mutations::choose(Some(mutation));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {mutation}");
    }
}

/// An inquiry with an announcement, and the files `identity` and `member-types`.
const GOLDEN: [&str; 3] = [
    "62520501020000001d0000000009ac0202040101030a0000020901044e6f6e650000020104536f6d650000",
    "626c6b7261667402170000000207070707070707070707070707070707010000000000eec699fbb5d19b5899d664e5066fbee9",
    "626c6b72616674011f00000001030a0000020901044e6f6e650000020104536f6d650000010301010000001cb8778b88cbd20a0f54d134918fa023",
];
