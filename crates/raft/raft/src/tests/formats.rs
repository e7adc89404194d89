//! The bytes that members store and send. Later releases must read them.

use core::fmt::Write;
use core::time::Duration;
use std::io;

use blockraft_log::LogStore;
use blockraft_types::{
    BootNonce, Incarnation, LogIndex, Membership, MembershipChangeRefusal, NodeId, SessionSequenceNumber, Term,
};

use crate::admission::backlog::BacklogReport;
use crate::admission::cost::ApplyCost;
use crate::app::App;
use crate::applied::AppliedState;
use crate::batch::{self, BatchHeader, BatchId};
use crate::digest::{DigestProgress, SnapshotDigest};
use crate::error::ErrorKind;
use crate::external::report::StoreCondition;
use crate::machine::load;
use crate::message::{ChunkRequest, InquiryResponse, Message, StatusMessage, TransferFailure};
use crate::node::RaftNode;
use crate::schema::items::SNAPSHOT_TYPES;
use crate::schema::{MemberTypeSchema, TYPES, TypeCheckMode};
use crate::snapshot::{Snapshot, SnapshotReader};
use crate::storage::checked_file;
use crate::storage::files::RECEIVED;
use crate::storage::identity::StoredMemberIdentity;
use crate::storage::memory::MemoryStorage;
use crate::tests::group::{COMPACTION, Group, assert_error, pass, soon};
use crate::tests::list::{Command, List};
use crate::{backup, versions};

#[test]
fn all_formats_have_their_golden_bytes() {
    let node = BATCH.node;
    let incarnation = Incarnation::from_bytes([7; 16]);
    let voters = [(node, incarnation)].into();
    let addresses = [(node, "a:7".to_owned())].into();
    let genesis = Membership { voters, addresses, ..Membership::default() };
    let (files, mut log) = MemoryStorage::new().open();
    StoredMemberIdentity { node, incarnation, genesis: None }
        .join(genesis.clone(), 1, files.as_ref(), &mut log)
        .unwrap();
    let mut applied = AppliedState::new(genesis.clone());
    assert!(applied.admit(BATCH));
    applied.position.term.0 = 4;
    applied.position.index.0 = 9;
    applied.membership_index.0 = 6;
    let schema = MemberTypeSchema::new(&Older, TypeCheckMode::On, Vec::new());
    schema.write_snapshot(files.as_ref(), &applied, Snapshot::of_items([1_u64, 300])).unwrap();
    let fetch = ChunkRequest { transfer: 5, offset: 300 };
    let response = |response| Message::Answer { round: 9, answer: response }.encode();
    let failures = vec![TransferFailure { receiver: node, number: 6, text: "full".to_owned() }];
    let status = StatusMessage { applied: LogIndex(9), app_version: 4, group_version: 3, failures };
    let compared = |progress| Message::Compared { token: 5, progress }.encode();
    let index = LogIndex(300);
    let voters = [node, NodeId(4)].into();
    let voters_set = |refusal| Message::SetVotersResponse { token: 5, refusal }.encode();
    versions::store(files.as_ref(), 300).unwrap();
    let items = || Snapshot::of_items([1_u64, 300]);
    schema.record(files.as_ref());
    // Format 2, as 0.5.0 wrote it: the group version, and then the items.
    checked_file::encode(&|bytes| files.append("backup", bytes), 2, &applied, Snapshot::of_items([300_u64, 1, 300]))
        .unwrap();
    backup::encode(&|bytes| files.append("backup-3", bytes), backup::BackupScope::All, &applied, 300, items(), &schema)
        .unwrap();
    let (observed, described) = schema.observe(items());
    observed.write_to(&mut io::sink()).unwrap();
    let described = described().of_file(files.as_ref(), "snapshot").unwrap();
    let mut text = String::new();
    let cost = ApplyCost { fixed: Duration::from_millis(2), per_command: Duration::from_micros(3) };
    for (name, bytes) in [
        ("identity", files.read("identity").unwrap().into()),
        ("snapshot", files.read("snapshot").unwrap().into()),
        ("record", applied.to_record().unwrap().into()),
        ("batch", batch::encode(BatchHeader { id: BATCH, horizon: None }, COMMANDS.into_iter())),
        ("inquiry", Message::Inquiry { round: 9 }.encode()),
        ("empty", response(InquiryResponse::Empty { listed: vec![node] })),
        ("member", response(InquiryResponse::Member { genesis: genesis.encode() })),
        ("stranger", response(InquiryResponse::Stranger)),
        ("id-used", response(InquiryResponse::IdUsed { next: node })),
        ("fetch", Message::Fetch(fetch).encode()),
        ("chunk", Message::Chunk { fetch, total: 400 }.encode()),
        ("group-version", files.read("group-version").unwrap().into()),
        ("status", Message::Status(status).encode()),
        ("waiting", Message::Waiting { app_version: 4 }.encode()),
        ("hand-over", Message::HandOver { term: Term(4), to: node }.encode()),
        ("marker", batch::marker(node, 5)),
        ("compare", Message::Compare { token: 5 }.encode()),
        ("compared-ready", compared(DigestProgress::Ready)),
        ("compared-hashing", compared(DigestProgress::Hashing)),
        ("compared-done", compared(DigestProgress::Done(LogIndex(9), SnapshotDigest { bytes: 300, items: 7 }))),
        ("compared-failed", compared(DigestProgress::Failed("full".to_owned()))),
        ("repair", Message::Repair { token: 5, request: vec![1, 2] }.encode()),
        ("repairing", Message::Repairing { token: 5 }.encode()),
        ("compare-fingerprints", Message::CompareFingerprints { token: 5 }.encode()),
        ("backup", files.read("backup").unwrap().into()),
        ("set-voters", Message::SetVoters { token: 5, based_on: index, voters }.encode()),
        ("set-voters-begun", voters_set(None)),
        ("set-voters-outdated", voters_set(Some(MembershipChangeRefusal::Outdated { index }))),
        ("backup-3", files.read("backup-3").unwrap().into()),
        ("types-file", files.read(TYPES).unwrap().into()),
        ("snapshot-types-file", files.read(SNAPSHOT_TYPES).unwrap().into()),
        ("backlog", Message::Backlog(BacklogReport { applied: index, delay: cost.fixed * 999, cost }).encode()),
        (
            "store",
            Message::Store(StoreCondition { is_recognised: true, unconfirmed_losses: 5, error: Some("e".into()) })
                .encode(),
        ),
        ("types", Message::Types(schema.types()).encode()),
        ("snapshot-types", Message::SnapshotTypes(described).encode()),
        ("volume", Message::Volume { is_full: true }.encode()),
    ] {
        writeln!(text, "{name} {bytes:x}").unwrap();
    }
    assert!(text == include_str!("golden.txt"), "\n{text}");

    let mut list = List::default();
    let mut record = applied.to_record().unwrap();
    assert_eq!(
        load(&mut list, files.as_ref(), &schema, &*MemoryStorage::new().open().1.reader())
            .unwrap()
            .unwrap()
            .to_record()
            .unwrap(),
        record
    );
    assert_eq!(list.numbers, [1, 300]);
    assert_eq!(AppliedState::of_record(&record).unwrap().executed(node), BATCH.sequence);
    record[0] += 1;
    assert!(AppliedState::of_record(&record).is_err());

    for (name, expected) in [("snapshot", 0), ("backup", 300), ("backup-3", 300)] {
        files.replace(RECEIVED, &files.read(name).unwrap()).unwrap();
        let (_, version, mut body) = backup::open(files.as_ref()).unwrap();
        let items: io::Result<Vec<u64>> = SnapshotReader::new(&mut body).items().collect();
        assert_eq!((version, items.unwrap()), (expected, vec![1, 300]));
    }
}

#[test]
fn a_backup_whose_term_would_overflow_is_an_error() {
    for (term, expected) in [(4, Some(Term(1_000_000_000_004))), (u64::MAX - 1, None)] {
        let files = MemoryStorage::new().open().0;
        let mut applied = AppliedState::new(Membership::default());
        applied.position.term = Term(term);
        let schema = MemberTypeSchema::new(&Older, TypeCheckMode::On, Vec::new());
        backup::encode(
            &|bytes| files.append(RECEIVED, bytes),
            backup::BackupScope::All,
            &applied,
            0,
            Snapshot::of_items([1]),
            &schema,
        )
        .unwrap();
        assert_eq!(backup::open(files.as_ref()).ok().map(|(position, ..)| position.term), expected);
    }
}

#[test]
fn a_cut_or_newer_batch_is_an_error() {
    let count = |body: &[u8]| Some(batch::decode(body).ok()?.1.collect::<io::Result<Vec<_>>>().ok()?.len());
    let mut body = batch::encode(BatchHeader { id: BATCH, horizon: None }, COMMANDS.into_iter()).to_vec();
    assert_eq!((0..=body.len()).filter_map(|end| count(&body[..end])).collect::<Vec<_>>(), [0, 1, 2]);
    body[0] = 3;
    assert_eq!(count(&body), None);
}

#[test]
fn an_item_that_cannot_be_decoded_fails_the_snapshot() {
    let write = |item: Command| Snapshot::of_items([item]).write_to(&mut io::sink());
    write(Command::Push(1)).unwrap();
    assert!(write(Command::Unreadable).unwrap_err().to_string().contains("can't decode"));
}

/// A program that knows neither the commands nor the snapshots of a list.
struct Older;

impl App for Older {
    type Command = u8;
    type Reply = ();

    fn apply(&mut self, _: u8) {}

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_bytes(|_| Ok(()))
    }

    fn restore(&mut self, _: SnapshotReader<'_>) -> io::Result<()> {
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn a_program_that_cannot_read_a_command_or_a_snapshot_stops_and_harms_nothing() {
    let mut group = Group::of(1).await;
    for words in ["knows this command", "must read all"] {
        group.shut_down(1).await;
        let older = RaftNode::builder(NodeId(1), Older).members("1=a:7").in_memory(&group.storages[&1]);
        // As in a directory of 0.5.0, no record of the types refuses the program before it decodes anything.
        group.storages[&1].open().0.remove(TYPES).unwrap();
        let reason = match older.transport(group.network.clone()).start().await {
            Ok(node) => soon(node.stopped()).await,
            Err(reason) => reason,
        };
        assert_error(&reason, ErrorKind::Failed, words);
        group.storages[&1].open().0.remove(TYPES).unwrap();
        group.start(1).await.unwrap();
        group.write(1, 20).await;
        pass(COMPACTION).await;
    }
}

const BATCH: BatchId = BatchId { node: NodeId(2), boot: BootNonce(300), sequence: SessionSequenceNumber(3) };
const COMMANDS: [&[u8]; 2] = [b"ab", b""];
