//! Pauses pin expiry in a stopped node that is reverted to an older state, which may lack renewals.
//!
//! The pause is an ordinary log entry that sets `pin_expiry_paused`. It precedes all entries of the next leader.

use std::collections::VecDeque;
use std::sync::Arc;

use anyhow::Context;
use blockraft_catalog::batch::decode;
use blockraft_catalog::settings_records::{PIN_EXPIRY_PAUSED, SETTINGS, SettingChunkId, SettingHeadRecord, cid_of};
use blockraft_catalog::{
    AnyCommand, BatchBuilder, BatchLimits, Catalog, DagCommand, Label, ReferenceChange, ReferenceTarget,
    RequestCommand, Table,
};
use blockraft_driver::forced_recovery::TERMS_AHEAD;
use blockraft_log::{Anchor, LogStore, LogWriteBatch};
use blockraft_node::forced_recovery::StoppedMember;
use blockraft_types::{
    BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, PersistBatchNumber, PersistTicket, Position,
};

/// Pauses expiry in a restored catalog that has no log yet, if any pin expires.
pub(crate) fn after_restore(catalog: &mut Catalog<Arc<dyn Table>>) -> Result<(), anyhow::Error> {
    if let Some(entry) = ExpiryPauseState::of(catalog)?.entry()? {
        catalog.apply(&[entry], |_| None)?;
    }
    Ok(())
}

/// Appends an entry that pauses pin expiry, if the log ends with a forced recovery and any pin may expire. Safe to
/// repeat.
pub(crate) fn after_recovery(stopped: &StoppedMember<'_>, log: &mut dyn LogStore) -> Result<(), anyhow::Error> {
    let group = stopped.group;
    let state = log.load(group)?.context("the log is empty")?;
    let last = state.last.position;
    let term_before = state.term_at(last.index.previous()).unwrap_or(state.anchor.position.term);
    if last.term.0.saturating_sub(term_before.0) < TERMS_AHEAD {
        return Ok(());
    }
    let genesis = ChainDigest::genesis(stopped.cluster, group, stopped.genesis);
    let mut pause = ExpiryPauseState::of(&Catalog::open(Arc::clone(&stopped.table), group, genesis)?)?;
    loop {
        let entries = log.reader().entries(group, pause.after.position.index.next(), last.index, READ_BYTES)?;
        if entries.is_empty() {
            break;
        }
        entries.iter().try_for_each(|entry| pause.follow(entry))?;
    }
    if let Some(entry) = pause.entry()? {
        log.persist(vec![LogWriteBatch {
            entries: vec![entry],
            ..LogWriteBatch::new(PersistTicket::new(group, PersistBatchNumber(1)))
        }])?;
    }
    Ok(())
}

/// The state needed to build the log entry that pauses pin expiry. It comes from the catalog and from the log entries
/// that aren't applied yet.
struct ExpiryPauseState {
    after: Anchor,
    is_needed: bool,
    /// The name of the reference that stores the `pin_expiry_paused` setting.
    name: Label,
    /// The targets that the reference of the setting `pin_expiry_paused` may have once the whole log is applied. There
    /// can be several, because a change that isn't applied yet may fail. So the log entry that pauses expiry has one
    /// compare-and-swap for each.
    heads: VecDeque<Option<ReferenceTarget>>,
}

impl ExpiryPauseState {
    fn of(catalog: &Catalog<Arc<dyn Table>>) -> Result<Self, anyhow::Error> {
        let rows = catalog.reader();
        let state = catalog.state();
        let name = Label::new(format!("{SETTINGS}{PIN_EXPIRY_PAUSED}"))?;
        Ok(Self {
            after: Anchor { position: state.position, chain: state.chain },
            is_needed: !rows.expiring(0..=u64::MAX, 1)?.is_empty(),
            heads: [rows.reference(&name)?.value.map(|head| head.target)].into(),
            name,
        })
    }

    fn follow(&mut self, entry: &Entry) -> Result<(), anyhow::Error> {
        self.after = Anchor { position: entry.head.position, chain: entry.head.chain };
        if entry.head.kind != EntryKind::Command {
            return Ok(());
        }
        for request in decode(&entry.body)? {
            let AnyCommand::Dag(DagCommand::Request(command)) = request.command else { continue };
            let (author, command) = command.split_author();
            self.is_needed |= author.is_some_and(|author| author.expires.is_some());
            if let RequestCommand::ChangeReference(change) = command
                && change.name == self.name
            {
                self.heads.push_front(change.target);
                self.heads.truncate(HEADS_MAX);
            }
        }
        Ok(())
    }

    fn entry(self) -> Result<Option<Entry>, anyhow::Error> {
        let Self { after, is_needed: true, name, heads } = self else { return Ok(None) };
        let run = SettingChunkId { generation: after.position.index.0, bytes: VALUE.len() };
        let head = cid_of(&SettingHeadRecord { claimed: run.generation, value: Some(vec![run]) });
        let part = (Label::new(run.part_name(PIN_EXPIRY_PAUSED, 0))?, None, cid_of(&VALUE));
        let heads = heads.into_iter().map(|expected| (name.clone(), expected, head.clone()));
        let changes = [part].into_iter().chain(heads);
        let changes = changes.map(|(name, expected, target)| ReferenceChange {
            name,
            expected,
            target: Some(ReferenceTarget(target)),
        });
        reference_entry(after, changes).map(Some)
    }
}

/// Builds a log entry that follows `after` and applies the reference `changes`.
pub(crate) fn reference_entry(
    after: Anchor,
    changes: impl IntoIterator<Item = ReferenceChange>,
) -> Result<Entry, anyhow::Error> {
    let mut batch = BatchBuilder::new(BatchLimits::default());
    for change in changes {
        batch.push(DagCommand::Request(RequestCommand::ChangeReference(change)))?;
    }
    entry_after(after, batch)
}

/// Builds a log entry for `batch` that follows `after` in the same term.
pub(crate) fn entry_after(after: Anchor, batch: BatchBuilder) -> Result<Entry, anyhow::Error> {
    let body = batch.finish();
    let position = Position { index: after.position.index.next(), ..after.position };
    let length = u32::try_from(body.len())?;
    let head = EntryMetadata::chained(after.chain, position, EntryKind::Command, length, BodyDigest::of(&body));
    Ok(Entry { head, body })
}

const VALUE: &[u8] = b"true";

const HEADS_MAX: usize = 32;

const READ_BYTES: u64 = 4 << 20;
