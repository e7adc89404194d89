//! The background tasks that concern quotas and expiry, on a catalog in memory.

use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Codec, HashCode, Multihash};
use blockraft_catalog::settings_records::{PIN_EXPIRY_PAUSED, SETTINGS, SettingChunkId, SettingHeadRecord, cid_of};
use blockraft_catalog::{
    AnyCommand, AnyOutcome, BatchBuilder, BatchLimits, Catalog, ClusterVersion, Command, CommandAuthor, DagCommand,
    DagLinks, DagNodeId, DagOutcome, Label, MemoryTable, NewPin, Notes, Owner, OwnerChange, OwnerUpdate, OwnerUsage,
    PIN_REQUEST_NOTE, PinId, PinMode, PinRoot, ReferenceChange, ReferenceTarget, Request, RequestCommand, Table,
    Uploads,
};
use blockraft_types::{
    BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, Incarnation, Membership, NodeId, Position, Term,
};
use futures::FutureExt;
use parking_lot::Mutex;

use crate::keeper::clock_jump::ClockJumpDetector;
use crate::keeper::expiry::{PinExpiryHost, expire, report};
use crate::keeper::host::{KeeperCatalog, PinKeeperError, PinKeeperHost, PinKeeperReplica, PinStepsOutcome};
use crate::keeper::refunds::sweep;
use crate::keeper::tasks::{PinTask, PinTaskState};

/// A member, mostly with the block 1. Each block has as many bytes as its number says.
pub(crate) struct Member {
    catalog: Mutex<Catalog<Arc<dyn Table>>>,
    rows: KeeperCatalog,
    now: Mutex<Duration>,
}

impl Member {
    /// A member with an empty catalog, whose cluster version was never raised.
    pub(crate) fn empty() -> Self {
        let table: Arc<dyn Table> = Arc::new(MemoryTable::new());
        let catalog = Catalog::open(table, GroupId(0), ChainDigest::from_bytes([7; 16])).unwrap();
        Self { rows: catalog.reader(), catalog: Mutex::new(catalog), now: Mutex::default() }
    }

    fn with_quota(quota: u64) -> Arc<Self> {
        let member = Self::empty();
        member.apply(RequestCommand::RaiseVersion(ClusterVersion::Upkeep));
        member.apply(Command::Put { multihash: name(1), length: 1, inline: None });
        member.set_quota(quota);
        Arc::new(member)
    }

    pub(crate) fn apply(&self, command: impl Into<AnyCommand>) -> Option<DagOutcome> {
        let mut catalog = self.catalog.lock();
        let mut batch = BatchBuilder::new(BatchLimits::default());
        batch.push(Request { request_id: None, command: command.into() }).unwrap();
        let state = catalog.state();
        let body = batch.finish();
        let position = Position { term: Term(1), index: state.position.index.next() };
        let head =
            EntryMetadata::chained(state.chain, position, EntryKind::Command, body.len() as u32, BodyDigest::of(&body));
        let applied = catalog.apply(&[Entry { head, body }], |_| None).unwrap();
        if let AnyOutcome::Dag(outcome) = applied[0].outcomes[0] { Some(outcome) } else { None }
    }

    fn set_quota(&self, quota: u64) {
        let mut update = OwnerUpdate::default();
        update.quota = Some(Some(quota));
        self.apply(RequestCommand::Owner(owner(), OwnerChange::Set(update)));
    }

    fn charge(&self, block: u8) {
        let uploads = Uploads::try_from(vec![(name(block), block.into())]).unwrap();
        self.apply(RequestCommand::Owner(owner(), OwnerChange::Charge(uploads)));
    }

    fn set_paused(&self, text: &str) {
        let run = SettingChunkId { generation: self.rows.state().position.index.0, bytes: text.len() };
        let head = SettingHeadRecord { claimed: run.generation, value: Some(vec![run]) };
        let part = (run.part_name(PIN_EXPIRY_PAUSED, 0), cid_of(&text.as_bytes()));
        for (name, cid) in [part, (format!("{SETTINGS}{PIN_EXPIRY_PAUSED}"), cid_of(&head))] {
            let name = Label::new(name).unwrap();
            let expected = self.rows.reference(&name).unwrap().value.map(|reference| reference.target);
            self.apply(RequestCommand::ChangeReference(ReferenceChange {
                name,
                expected,
                target: Some(ReferenceTarget(cid)),
            }));
        }
    }

    fn usage(&self) -> OwnerUsage {
        self.rows.owner(&owner()).unwrap().value.unwrap().usage
    }
}

#[async_trait]
impl PinKeeperReplica for Member {
    fn rows(&self) -> &KeeperCatalog {
        &self.rows
    }

    fn now(&self) -> Duration {
        *self.now.lock()
    }

    async fn run_offloaded(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    async fn read_links(&self, _: DagNodeId) -> Result<DagLinks, PinKeeperError> {
        Ok(DagLinks::default())
    }
}

#[async_trait]
impl PinKeeperHost for Member {
    /// An upload begins meanwhile.
    async fn sleep(&self, _: Duration) {
        self.charge(4);
    }

    async fn commit(&self, command: DagCommand) -> Result<DagOutcome, PinKeeperError> {
        Ok(self.apply(command).unwrap())
    }

    async fn fill(&self, pin: PinId) -> Result<PinStepsOutcome, PinKeeperError> {
        let is_complete = self.apply(DagCommand::AdvancePin { pin }) == Some(DagOutcome::PinComplete);
        Ok(if is_complete { PinStepsOutcome::Complete } else { PinStepsOutcome::Lacks })
    }
}

impl PinExpiryHost for Member {
    fn id(&self) -> NodeId {
        NodeId(1)
    }

    fn membership(&self) -> Membership {
        Membership::of_voters([(self.id(), Incarnation::from_bytes([1; 16]))])
    }

    fn wall_clock(&self) -> u64 {
        2
    }
}

fn owner() -> Owner {
    Owner::new("a").unwrap()
}

fn name(block: u8) -> Multihash {
    Multihash::of(HashCode::Sha2_256, &[block])
}

#[test]
fn a_sweep_refunds_only_old_charges_of_absent_blocks() {
    let member = Member::with_quota(9);
    member.charge(1);
    member.charge(2);
    sweep(&*member).now_or_never().unwrap().unwrap();
    assert_eq!(member.usage().uploaded_bytes, 1 + 4);
}

#[test]
fn a_pin_request_waits_for_space_without_entries_and_another_pin_is_abandoned() {
    for waits in [true, false] {
        let member = Member::with_quota(0);
        let root = PinRoot::any(DagNodeId { multihash: name(1), codec: Codec::RAW });
        let mut request = NewPin::new(root, PinMode::Recursive, Label::default(), Notes::default());
        request.waits = waits;
        let added = member.apply(RequestCommand::AddPin(request).by(CommandAuthor::new(Some(owner()), 0)));
        let Some(DagOutcome::PinOpened { pin }) = added else { panic!("{added:?}") };
        let host = Arc::clone(&member) as Arc<dyn PinKeeperHost>;
        let mut memory = PinTaskState::default();
        let mut round = || {
            *member.now.lock() += Duration::from_secs(60);
            PinTask::Fill.run_round(&host, pin, &mut memory).now_or_never().unwrap().unwrap();
            member.catalog.lock().state().position
        };
        let [_, stopped, later] = [round(), round(), round()];
        assert_eq!(stopped, later);
        member.set_quota(1);
        round();
        assert_eq!([member.usage().pins, member.usage().pinned_bytes], [u64::from(waits); 2]);
    }
}

#[test]
fn an_interim_pin_is_merged_into_its_original_and_stays_without_one() {
    for has_original in [true, false] {
        let member = Member::with_quota(9);
        let add = |pin_name: &str, expires| {
            let root = PinRoot::any(DagNodeId { multihash: name(1), codec: Codec::RAW });
            let notes =
                Notes::new([(Label::new(PIN_REQUEST_NOTE).unwrap(), Label::new("1 cid").unwrap())].into()).unwrap();
            let request = NewPin::new(root, PinMode::Recursive, Label::new(pin_name).unwrap(), notes);
            let mut author = CommandAuthor::new(Some(owner()), 0);
            author.expires = Some(expires);
            member.apply(RequestCommand::PinLeaf(request).by(author));
            PinId { opened: member.rows.state().position.index, number: 0 }
        };
        let original = add("lease", 10);
        let interim = add(&format!("replacing {original}"), 20);
        if !has_original {
            member.apply(RequestCommand::ReleasePin(original));
        }
        member.apply(RequestCommand::RaiseVersion(ClusterVersion::Hosting));
        let host = Arc::clone(&member) as Arc<dyn PinKeeperHost>;
        let mut memory = PinTaskState::default();
        for _ in 0..2 {
            *member.now.lock() += Duration::from_secs(60);
            PinTask::DropLeftover.run_round(&host, interim, &mut memory).now_or_never().unwrap().unwrap();
        }
        let left = if has_original { original } else { interim };
        assert_eq!(member.rows.expiring(0..=u64::MAX, 9).unwrap(), [(20, left)]);
    }
}

#[test]
fn a_pause_stops_clock_reports_and_expiry_until_it_is_resumed() {
    let member = Member::with_quota(1);
    let root = PinRoot::any(DagNodeId { multihash: name(1), codec: Codec::RAW });
    let mut author = CommandAuthor::new(Some(owner()), 0);
    author.expires = Some(1);
    let request = NewPin::new(root, PinMode::Recursive, Label::default(), Notes::default());
    member.apply(RequestCommand::AddPin(request).by(author));
    for (value, reports) in [("true", false), ("false", true)] {
        member.set_paused(value);
        report(&*member, &mut ClockJumpDetector::new(Duration::ZERO, 2, Duration::ZERO))
            .now_or_never()
            .unwrap()
            .unwrap();
        assert_eq!(member.rows.clocks().unwrap().is_some(), reports, "{value}");
    }
    for (value, expires) in [("true", false), ("damaged", false), ("false", true)] {
        member.set_paused(value);
        assert_eq!(expire(&*member, &mut None).now_or_never().unwrap().unwrap(), expires, "{value}");
    }
}

#[cfg(mutations)]
#[test]
fn an_ignored_pause_is_noticed() {
    crate::mutations::choose(Some("PausedPinsExpire"));
    let noticed = std::panic::catch_unwind(a_pause_stops_clock_reports_and_expiry_until_it_is_resumed);
    crate::mutations::choose(None);
    assert!(noticed.is_err());
}
