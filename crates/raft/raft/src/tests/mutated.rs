//! Mutated member lists, batches, messages, snapshots and backups.

use std::io;

use blockraft_log::LogStore;
use blockraft_test_inputs::check_parser;
use blockraft_types::membership::{ADDRESS_BYTES_MAX, MEMBERS_MAX};
use xxhash_rust::xxh3::xxh3_128;

use crate::app::App;
use crate::applied::AppliedState;
use crate::machine::load;
use crate::message::Message;
use crate::requests::deduplicated::Deduplicated;
use crate::requests::request::Request;
use crate::schema::{MemberTypeSchema, TypeCheckMode};
use crate::snapshot::SnapshotReader;
use crate::storage::checked_file;
use crate::storage::files::{RECEIVED, SNAPSHOT};
use crate::storage::identity::StoredMemberIdentity;
use crate::storage::memory::MemoryStorage;
use crate::tests::list::{Command, List};
use crate::{backup, batch, member_list};

#[test]
fn mutated_member_lists_round_trip_within_their_limits() {
    check_parser(&["1=a:7", "1 = node-1.example:4001, 2=10.0.0.2:65535;\n3=[::1]:7"], |bytes| {
        let Ok(members) = member_list::parse(&String::from_utf8_lossy(bytes)) else { return false };
        assert!(members.len() <= MEMBERS_MAX);
        assert!(members.iter().all(|(node, address)| node.0 != 0 && address.as_str().len() <= ADDRESS_BYTES_MAX));
        let list: Vec<_> = members.iter().map(|(node, address)| format!("{}={address}", node.0)).collect();
        assert_eq!(member_list::parse(&list.join(",")).unwrap(), members);
        true
    });
}

#[test]
fn mutated_batches_round_trip() {
    fn read(body: &[u8]) -> Option<(batch::BatchHeader, Vec<&[u8]>)> {
        let (id, commands) = batch::decode(body).ok()?;
        Some((id, commands.collect::<io::Result<_>>().ok()?))
    }
    let format_2 = b"\x02\x02\xac\x02\x03\x90\x03\x02\0\0\0ab".to_vec();
    check_parser(&[golden("batch"), golden("marker"), format_2], |body| {
        let Some((id, commands)) = read(body) else { return false };
        assert_eq!(read(&batch::encode(id, commands.iter().copied())), Some((id, commands)));
        true
    });
}

#[test]
fn mutated_messages_round_trip() {
    let names = [
        "inquiry",
        "empty",
        "member",
        "id-used",
        "chunk",
        "status",
        "hand-over",
        "compared-done",
        "compared-failed",
        "repair",
        "repairing",
        "compare-fingerprints",
        "set-voters",
        "set-voters-outdated",
        "types",
        "snapshot-types",
    ];
    let frames = names.map(golden);
    check_parser(&frames.each_ref().map(|frame| &frame[12..]), |header| {
        let frame = [&frames[0][..4], &(header.len() as u32).to_le_bytes(), &[0; 4], header].concat();
        let Some(written) = Message::decode(frame.into()).map(|message| message.encode()) else { return false };
        assert_eq!(Message::decode(written.clone()).unwrap().encode(), written);
        true
    });
}

#[test]
fn mutated_positions_in_a_database_round_trip() {
    check_parser(&[golden("record")], |record| {
        let Ok(written) = AppliedState::of_record(record).and_then(|applied| applied.to_record()) else { return false };
        assert_eq!(AppliedState::of_record(&written).unwrap().to_record().unwrap(), written);
        true
    });
}

#[test]
fn mutated_backups_start_in_a_later_term() {
    let (files, _) = MemoryStorage::new().open();
    check_parser(&["snapshot", "backup", "backup-3"].map(golden), |file| {
        files.replace(RECEIVED, file).unwrap();
        let Ok((position, ..)) = backup::open(files.as_ref()) else { return false };
        let (_, stored, _) = checked_file::open_up_to::<AppliedState>(4, files.as_ref(), RECEIVED).unwrap();
        assert!(stored.position.term < position.term && stored.position.index == position.index);
        true
    });
}

#[test]
fn mutated_snapshot_and_identity_files_load_no_more_than_they_hold() {
    let (files, log) = MemoryStorage::new().open();
    let schema = MemberTypeSchema::new(&List::default(), TypeCheckMode::On, Vec::new());
    let samples = ["snapshot", "identity"].map(golden);
    check_parser(&samples.each_ref().map(|file| &file[..file.len() - 16]), |covered| {
        files.replace(SNAPSHOT, &[covered, &xxh3_128(covered).to_le_bytes()].concat()).unwrap();
        checked_file::verify(files.as_ref(), SNAPSHOT).unwrap();
        let mut list = List::default();
        let is_snapshot = load(&mut list, files.as_ref(), &schema, &*log.reader()).is_ok();
        assert!(5 * list.numbers.len() <= covered.len(), "an item has a length of four bytes, and a value");
        is_snapshot || checked_file::open::<StoredMemberIdentity>(files.as_ref(), SNAPSHOT).is_ok()
    });
}

#[test]
fn mutated_snapshots_with_request_ids_round_trip() {
    let restored = |mut bytes: &[u8]| {
        let mut app = Deduplicated::new(List::default());
        app.restore(SnapshotReader::new(&mut bytes)).map(|()| app)
    };
    let written = |app: &Deduplicated<List>| {
        let mut bytes = Vec::new();
        app.snapshot().write_to(&mut bytes).map(|()| bytes).unwrap()
    };
    let mut app = Deduplicated::new(List::default());
    for id in ["a", "b"] {
        app.apply(Request::new(id, Command::Push(300))).unwrap();
    }
    check_parser(&[written(&app)], |bytes| {
        let Ok(app) = restored(bytes) else { return false };
        assert_eq!(written(&restored(&written(&app)).unwrap()), written(&app));
        true
    });
}

fn golden(name: &str) -> Vec<u8> {
    let hex = include_str!("golden.txt").lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')).unwrap();
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}
