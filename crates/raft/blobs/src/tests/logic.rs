//! Commands in orders that a handle produces only after faults, applied without a member.

use blockraft_raft::App;
use blockraft_raft_blocks::{CidBlocks, StateCommand, cid_of};
use bytes::Bytes;

use crate::chunks::{HashedPage, chunk_cid, sha256};
use crate::command::{BlobAction, BlobCommand, CallId, LeasePurpose, Outcome, Voter};
use crate::error::BlobRefusal;
use crate::info::{BlobVersion, UploadId};
use crate::logic::BlobState;
use crate::records::{
    ContentRecord, GarbageRecord, LeaseRecord, NameRecord, PageRecord, Record, SharedChunkRecord, Timestamp,
    UsageRecord, page_id,
};
use crate::tests::CHUNK_BYTES;
use crate::tests::audit::audit;
use crate::tests::group::{TestApp, TestCommand, TestStore, random_bytes};

pub(super) struct Replica(pub(super) TestApp);

impl Replica {
    pub(super) fn new() -> Self {
        CHUNK_BYTES.set(Some(4));
        Self(CidBlocks::volatile(TestStore::default()).with_state())
    }

    fn own(&mut self, command: TestCommand) -> Result<(), BlobRefusal> {
        self.0.apply(StateCommand::new(command)).into_reply().unwrap().map(drop)
    }

    fn unchecked(&mut self, action: BlobAction, bytes: &[u8]) -> Outcome {
        let page = HashedPage::of_bytes(&Bytes::copy_from_slice(bytes));
        let command = StateCommand::with_hashed_blocks(TestCommand::Blobs(BlobCommand(action)), &page.0);
        self.0.apply(command).into_reply().unwrap().unwrap().unwrap().0
    }

    pub(super) fn apply(&mut self, action: BlobAction, bytes: &[u8]) -> Outcome {
        let outcome = self.unchecked(action, bytes);
        audit(&self.0).unwrap();
        outcome
    }

    fn put(&mut self, name: &str, bytes: &'static [u8]) -> Outcome {
        self.unchecked(BlobCommand::put(name, bytes).0.0, bytes)
    }

    fn delete(&mut self, name: &str) -> Outcome {
        self.unchecked(BlobCommand::delete(name).0, &[])
    }

    fn open(&mut self, purpose: LeasePurpose) -> u64 {
        let Outcome::Opened(id) = self.apply(BlobAction::Open(purpose), &[]) else { panic!("no lease") };
        id
    }

    fn close(&mut self, lease: u64) {
        self.unchecked(BlobAction::Maintain { renew: Vec::new(), close: vec![lease] }, &[]);
    }

    fn page(&mut self, content: u64, index: u32, bytes: &[u8]) -> Outcome {
        self.unchecked(BlobAction::Page { content, index }, bytes)
    }

    fn seal(&mut self, content: u64, size: u64) -> Outcome {
        self.apply(BlobAction::Seal { upload: upload(content), size, time: Timestamp(7) }, &[])
    }

    fn suspect(&mut self, lease: u64, renewals: u64, position: u8, fingerprint: u64) {
        let voter = Voter { position, count: 3, fingerprint };
        self.apply(BlobAction::Suspect { voter, leases: vec![(lease, renewals)] }, &[]);
    }

    fn lease_bytes(&self, lease: u64) -> Option<usize> {
        self.0.state().get(LeaseRecord::key(&lease.to_be_bytes())).map(|value| value.len())
    }

    fn chunks(&self) -> usize {
        self.0.blocks().count()
    }

    /// Has a blob `small` whose one chunk is used twice, and a blob `large` with the content 1, whose lease is closed.
    fn filled() -> Self {
        let mut replica = Self::new();
        replica.put("small", b"aaaaaaaa");
        let content = replica.open(LeasePurpose::Upload);
        replica.page(content, 0, b"bbbb");
        replica.seal(content, 4);
        replica.own(TestCommand::Publish("large".into(), upload(content))).unwrap();
        replica.close(content);
        replica
    }
}

pub(super) fn upload(content: u64) -> UploadId {
    UploadId { content, version: BlobVersion([1; 32]) }
}

fn call(lease: u64, sequence: u64, command: BlobCommand) -> BlobAction {
    let BlobAction::Change { change, .. } = command.0 else { panic!("no change") };
    BlobAction::Change { call: Some(CallId { lease, sequence }), change }
}

#[test]
fn a_repeated_call_returns_its_first_outcome_and_a_late_one_does_nothing() {
    let mut replica = Replica::new();
    let lease = replica.open(LeasePurpose::Calls);
    let put = |sequence| call(lease, sequence, BlobCommand::put("a", "one").0);
    assert_eq!(replica.apply(put(1), b"one"), Outcome::Done);
    replica.delete("a");
    assert_eq!(replica.apply(put(1), b"one"), Outcome::Done);
    assert_eq!(replica.apply(call(lease, 3, BlobCommand::delete("a")), &[]), Outcome::Refused(BlobRefusal::NotFound));
    assert_eq!(replica.apply(put(2), b"one"), Outcome::Forgotten);
    replica.close(lease);
    replica.apply(BlobAction::Maintain { renew: vec![lease], close: Vec::new() }, &[]);
    assert_eq!(replica.apply(put(4), b"one"), Outcome::Forgotten);
    assert_eq!(replica.0.state().blob("a"), None);
    assert_ne!(replica.open(LeasePurpose::Calls), lease);
}

#[test]
fn pages_arrive_in_any_order_and_twice_but_not_after_the_seal_or_the_release() {
    let mut replica = Replica::new();
    let content = replica.open(LeasePurpose::Upload);
    for _ in 0..2 {
        assert_eq!(replica.page(content, 1, b"end"), Outcome::Done);
    }
    for size in [3, 35] {
        assert_eq!(replica.seal(content, size), Outcome::Refused(BlobRefusal::Incomplete));
    }
    assert_eq!(replica.own(TestCommand::Publish("a".into(), upload(content))), Err(BlobRefusal::Expired));
    replica.page(content, 0, &random_bytes(0, 32));
    assert_eq!(replica.seal(content, 35), Outcome::Done);
    replica.page(content, 2, b"late");
    assert_eq!(replica.chunks(), 9);
    let other_bytes = UploadId { content, version: BlobVersion([2; 32]) };
    assert_eq!(replica.own(TestCommand::Publish("a".into(), other_bytes)), Err(BlobRefusal::Expired));
    replica.close(content);
    assert_eq!(replica.page(content, 0, b"late"), Outcome::Refused(BlobRefusal::Expired));
    assert_eq!(replica.own(TestCommand::Publish("a".into(), upload(content))), Err(BlobRefusal::Expired));
    assert_eq!(replica.chunks(), 0);
}

#[test]
fn a_put_without_its_chunks_or_with_more_than_a_page_is_refused() {
    let mut replica = Replica::new();
    let refused = Outcome::Refused(BlobRefusal::Incomplete);
    assert_eq!(replica.apply(BlobCommand::put("a", "bytes").0.0, &[]), refused);
    assert_eq!(replica.put("a", &[0; 33]), refused);
    assert_eq!(replica.put("", b"bytes"), Outcome::Refused(BlobRefusal::InvalidName));
    assert_eq!(replica.chunks(), 0);
}

#[test]
fn a_lease_expires_when_a_majority_of_the_same_voters_suspects_the_same_renewal() {
    let mut replica = Replica::new();
    let lease = replica.open(LeasePurpose::Upload);
    let bytes = replica.lease_bytes(lease);
    replica.suspect(lease, 0, 0, u64::MAX);
    replica.suspect(lease, 0, 0, u64::MAX);
    replica.suspect(lease, 0, 200, u64::MAX);
    replica.suspect(lease, 0, 1, 5);
    assert_eq!(replica.lease_bytes(lease), bytes);
    replica.apply(BlobAction::Maintain { renew: vec![lease; 200], close: Vec::new() }, &[]);
    replica.suspect(lease, 0, 0, 5);
    replica.suspect(lease, 200, 2, 5);
    assert_eq!(replica.lease_bytes(lease), bytes);
    replica.suspect(lease, 200, 0, 5);
    assert_eq!(replica.lease_bytes(lease), None);
}

#[test]
fn no_command_frees_more_than_256_chunks() {
    let mut replica = Replica::new();
    let contents = [0, 1].map(|seed| {
        let content = replica.open(LeasePurpose::Upload);
        (0..)
            .zip(random_bytes(seed, 40 * 32).chunks(32))
            .for_each(|(index, page)| drop(replica.page(content, index, page)));
        content
    });
    replica.apply(BlobAction::Maintain { renew: Vec::new(), close: contents.to_vec() }, &[]);
    for left in [384, 128, 0] {
        assert_eq!(replica.chunks(), left);
        assert_eq!(GarbageRecord::numbered(&replica.0.state()).count() > 0, left > 0);
        replica.apply(BlobAction::Sweep, &[]);
    }
}

#[test]
fn a_logic_that_deletes_its_own_block_with_the_same_bytes_leaves_the_chunk() {
    let mut replica = Replica::filled();
    let cid = cid_of(0x55, b"bbbb");
    replica.0.apply(StateCommand::with_blocks(TestCommand::PutBlocks, [(cid, "bbbb")]).unwrap());
    replica.own(TestCommand::DeleteBlock(cid.to_bytes())).unwrap();
    assert_eq!(audit(&replica.0), Ok(()));
}

#[test]
fn an_unreadable_record_keeps_the_chunks_that_it_may_refer_to() {
    let cases = [
        (NameRecord::key(b"small"), b"aaaa"),
        (SharedChunkRecord::key(&sha256(b"aaaa")), b"aaaa"),
        (NameRecord::key(b"large"), b"bbbb"),
        (ContentRecord::key(&1_u64.to_be_bytes()), b"bbbb"),
        (PageRecord::key(&page_id(1, 0)), b"bbbb"),
    ];
    for (key, chunk) in cases {
        for damage in [|value: &mut Vec<u8>| value[0] = 2, |value: &mut Vec<u8>| value.push(0), Vec::clear] {
            let mut replica = Replica::filled();
            let mut value = replica.0.state().get(&key).unwrap();
            damage(&mut value);
            replica.own(TestCommand::Set(key.clone(), Some(value.clone()))).unwrap();
            for name in ["small", "large"] {
                let _maybe_refused = replica.own(TestCommand::Retire(name.into()));
                replica.put(name, b"new");
                replica.delete(name);
                replica.delete("backup");
            }
            replica.unchecked(BlobAction::Sweep, &[]);
            assert!(replica.0.state().has_block(&chunk_cid(&sha256(chunk))));
            assert_eq!(replica.0.state().get(&key), Some(value));
        }
    }
}

#[test]
fn the_audit_notices_each_kind_of_wrong_state() {
    let set = |key, value: Option<Vec<u8>>| TestCommand::Set(key, value);
    let page = PageRecord { size: 4, chunks: vec![sha256(b"bbbb")] };
    let cases = [
        (TestCommand::DeleteBlock(chunk_cid(&sha256(b"bbbb")).to_bytes()), "a record refers to a deleted chunk"),
        (set(NameRecord::key(b"small"), None), "a chunk has no reference"),
        (set(NameRecord::key(b"large"), None), "a content has a wrong reference count"),
        (set(NameRecord::key(b"large"), Some(Vec::new())), "a record is damaged"),
        (set(ContentRecord::key(&1_u64.to_be_bytes()), None), "a name refers to an incomplete content"),
        (set(PageRecord::key(&page_id(1, 0)), None), "a page is missing"),
        (set(PageRecord::key(&page_id(9, 0)), Some(page.encode())), "a page would never be freed"),
        (set(SharedChunkRecord::key(&sha256(b"aaaa")), None), "a chunk has a wrong reference count"),
        (set(UsageRecord::key(&[]), None), "the usage is wrong"),
    ];
    for (damage, violation) in cases {
        let mut replica = Replica::filled();
        assert_eq!(audit(&replica.0), Ok(()));
        replica.own(damage).unwrap();
        assert_eq!(audit(&replica.0), Err(violation));
    }
}
