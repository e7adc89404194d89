//! Adapts an application to the driver's state machine interface.

use core::sync::atomic::{AtomicBool, Ordering};
use std::collections::BTreeMap;
use std::io::{self, BufRead};
use std::sync::{Arc, Weak};

use blockraft_driver::{ApplyError, BackgroundFlush, FlushError, SnapshotInstallError, StateMachine};
use blockraft_log::{Anchor, LogReader};
use blockraft_types::{Entry, EntryKind, LogIndex};
use bytes::Bytes;
use tokio::time::Instant;
use tracing::warn;

use crate::admission::cost::ApplySample;
use crate::app::{App, incomplete_batch};
use crate::applied::AppliedState;
use crate::applied_protocol::with_applied_protocol;
use crate::batch::{self, BatchHeader};
use crate::cancellable::CancellableStream;
use crate::digest::DigestService;
use crate::external::command::EncodedCommand;
use crate::external::data::ExternalData;
use crate::external::salvage::salvage;
use crate::flusher::StateFlusher;
use crate::observer::MemberMeasurement;
use crate::requests::stamp::Stamp;
use crate::schema::MemberTypeSchema;
use crate::snapshot::{SnapshotReader, decode};
use crate::state::AppReplica;
use crate::storage::checked_file;
use crate::storage::files::{FileStore, RECEIVED, REPLACED, SNAPSHOT, if_found};
use crate::storage::identity::StoredMemberIdentity;
use crate::writes::WriteQueue;

pub(crate) struct AppStateMachine<A: App> {
    flusher: Arc<StateFlusher<A>>,
    writes: Arc<WriteQueue<A::Reply>>,
    digests: Arc<DigestService>,
    schema: Arc<MemberTypeSchema>,
    log: Arc<dyn LogReader>,
    external: Option<ExternalData<A, A::Command>>,
    /// Whether this process has applied an entry that was written with protocol version 2.
    has_entered_protocol_2: AtomicBool,
}

/// The parts of a state machine that requests use directly, without the driver.
pub(crate) struct StateMachineHandle<A> {
    /// Weak, so that a handle doesn't keep the directory of a stopped member locked.
    pub(crate) flusher: Weak<StateFlusher<A>>,
    pub(crate) digests: Arc<DigestService>,
}

/// Restores `app` to its stored state, if there is one, and finishes a snapshot installation that a crash interrupted.
pub(crate) fn load<A: App>(
    app: &mut A,
    files: &dyn FileStore,
    schema: &MemberTypeSchema,
    log: &dyn LogReader,
) -> io::Result<Option<AppliedState>> {
    if if_found(checked_file::verify(files, REPLACED))?.is_some() {
        if if_found(files.length(SNAPSHOT))?.is_none() {
            files.rename(REPLACED, SNAPSHOT)?;
        } else {
            app.restore(SnapshotReader::new(&mut checked_file::open::<AppliedState>(files, REPLACED)?.1))?;
        }
    }
    if if_found(checked_file::verify(files, SNAPSHOT))?.is_some() {
        return restore(app, files, schema, (log, LogIndex::ZERO), || true).map(Some);
    }
    let Some(database) = app.database() else { return Ok(None) };
    database.position()?.map(|record| AppliedState::of_record(&record)).transpose()
}

/// Restores `app` from the snapshot file. `passed` is the last entry of `log` that the old state had applied: blocks
/// are salvaged only from later entries.
fn restore<A: App>(
    app: &mut A,
    files: &dyn FileStore,
    schema: &MemberTypeSchema,
    (log, passed): (&dyn LogReader, LogIndex),
    is_wanted: impl Fn() -> bool,
) -> io::Result<AppliedState> {
    let (applied, stream) = checked_file::open::<AppliedState>(files, SNAPSHOT)?;
    let mut body = CancellableStream { stream, is_wanted: |_| is_wanted() };
    schema.restoring(files, || app.restore(SnapshotReader::new(&mut body)))?;
    if !body.fill_buf()?.is_empty() {
        return Err(io::Error::other("`App::restore` must read all that `App::snapshot` wrote"));
    }
    let external = app.external_data().filter(|_| applied.is_installed);
    if let Some(data) = &external {
        salvage(data, log, passed.next(), applied.position.index)?;
    }
    if let Some(database) = app.database() {
        database.commit(&applied.to_record()?)?;
        database.sync()?;
        files.remove(REPLACED)?;
        files.remove(SNAPSHOT)?;
        return Ok(applied);
    }
    // A full or unrecognised store may not have stored the salvaged blocks. Only a local snapshot preserves them then,
    // so a failure to write it is an error.
    let is_needed = external.map(|data| data.store().report()).is_some_and(|it| it.health.is_full || !it.is_recognised);
    match app.local_snapshot().map(|local| schema.write_snapshot(files, &applied, local)) {
        Some(Err(error)) if is_needed => return Err(error),
        // Otherwise a failure to write the local snapshot is harmless: the snapshot file that was just restored remains
        // valid. At worst it is a full snapshot, which takes more space.
        Some(Err(error)) => warn!(storage = %files, %error, "snapshot_not_written"),
        Some(Ok(_)) | None => {}
    }
    if if_found(files.length(REPLACED))?.is_some() {
        files.remove(REPLACED)?;
    }
    Ok(applied)
}

impl<A: App> AppStateMachine<A> {
    pub(crate) fn new(
        replica: AppReplica<A>,
        flusher: StateFlusher<A>,
        writes: Arc<WriteQueue<A::Reply>>,
        schema: Arc<MemberTypeSchema>,
        log: Arc<dyn LogReader>,
    ) -> Self {
        writes.skipped(replica.applied.executed(writes.own.node));
        let external = replica.app.external_data();
        flusher.state.set(Some(replica));
        let flusher = Arc::new(flusher);
        Self { flusher, writes, digests: Arc::default(), schema, log, external, has_entered_protocol_2: false.into() }
    }

    pub(crate) fn handle(&self) -> StateMachineHandle<A> {
        StateMachineHandle { flusher: Arc::downgrade(&self.flusher), digests: Arc::clone(&self.digests) }
    }

    /// Applies `entries` in one transaction, and then replies to this member's callers.
    fn execute(&self, entries: &[Entry]) -> Result<(), ApplyError> {
        let mut index = LogIndex::ZERO;
        let mut own = Vec::new();
        let mut replies = Vec::new();
        let mut is_removed_now = false;
        let began = self.flusher.state.mark_busy();
        let changed = self.flusher.state.change(|AppReplica { app, applied }| {
            // Note whether this member was already removed, so as to detect only a removal by these entries. If an
            // installed snapshot removed it, it is unknown which of its batches were executed before that.
            let was_removed = applied.membership.is_removed(self.writes.own.node);
            let mut commands = Vec::new();
            let mut originals = BTreeMap::new();
            for Entry { head, body } in entries {
                index = head.position.index;
                self.flusher.applied_bytes.fetch_add(body.len() as u64 + ENTRY_BYTES, Ordering::Relaxed);
                applied.advance(head);
                if head.kind != EntryKind::Command {
                    continue;
                }
                let (BatchHeader { id: batch, horizon }, encoded) = batch::decode(body)?;
                if !applied.admit(batch) {
                    continue;
                }
                if horizon.is_some() && !self.has_entered_protocol_2.load(Ordering::Relaxed) {
                    self.has_entered_protocol_2.store(true, Ordering::Relaxed);
                    // This batch needs protocol 2, so record that version in the identity file now: release 0.7.0 must
                    // not open the resulting state. The batch may arrive before any peer's status message announces the
                    // version.
                    let _repeated_after_a_status = StoredMemberIdentity::raise_protocol(self.flusher.files.as_ref(), 2);
                }
                let before = commands.len();
                let is_own = batch.node == self.writes.own.node;
                commands.reserve(encoded.clone().count());
                for bytes in encoded {
                    commands.push(EntryCommand { index, horizon, body, bytes: bytes?, is_own });
                }
                if is_own {
                    own.push((batch, commands.len() - before));
                    self.writes
                        .take_originals(batch, |index, original| drop(originals.insert(before + index, original)));
                }
            }
            let mut apply = |commands: &[EntryCommand<'_>], start: usize, index: &mut LogIndex| {
                let firsts = (start..).step_by(APPLIED_COMMANDS_MAX);
                for (part, first) in commands.chunks(APPLIED_COMMANDS_MAX).zip(firsts) {
                    let encoded = part.iter().zip(first..).map(|(command, index)| EncodedCommand {
                        bytes: command.body.slice_ref(command.bytes),
                        original: originals.remove(&index),
                    });
                    let decoded = self.external.as_ref().and_then(|data| data.decode(encoded));
                    let all = apply_commands(app, part, decoded.unwrap_or_default(), index)?.into_iter().zip(part);
                    replies.extend(all.filter(|(_, command)| command.is_own).map(|(reply, _)| reply));
                }
                Ok::<_, io::Error>(())
            };
            let mut start = 0;
            for run in commands.chunk_by(|one, next| one.protocol() == next.protocol()) {
                with_applied_protocol(run.first().map_or(1, EntryCommand::protocol), || apply(run, start, &mut index))?;
                start += run.len();
            }
            index = applied.position.index;
            is_removed_now = !was_removed && applied.membership.is_removed(self.writes.own.node);
            app.database().map_or(Ok(()), |database| database.commit(&applied.to_record()?))?;
            Ok::<_, io::Error>(commands.len())
        });
        let commands = changed.map_err(|error| ApplyError { index, source: error.into() })?;
        let now = Instant::now();
        let time = now.saturating_duration_since(began);
        self.writes.applied(ApplySample { time, commands, own_commands: replies.len(), last: index }, now);
        let mut replies = replies.into_iter();
        for (batch, count) in own {
            self.writes.executed(batch, replies.by_ref().take(count).collect(), now);
        }
        if is_removed_now {
            self.writes.removed();
        }
        Ok(())
    }

    /// Installs the received snapshot, and restores the application from it. Once the file is renamed to `SNAPSHOT`, a
    /// restart restores from it again, so `App::restore` needn't be atomic.
    fn install_received(&self) -> io::Result<Anchor> {
        let StateFlusher { state, files, .. } = self.flusher.as_ref();
        state.change(|AppReplica { app, applied }| {
            self.schema.record_received(files.as_ref())?;
            if self.external.is_some() && app.local_snapshot().is_some() {
                if_found(files.rename(SNAPSHOT, REPLACED))?;
            }
            files.rename(RECEIVED, SNAPSHOT)?;
            let log = (self.log.as_ref(), applied.position.index);
            *applied = restore(app, files.as_ref(), &self.schema, log, || !state.is_stopping())?;
            self.writes.skipped(applied.executed(self.writes.own.node));
            Ok(applied.anchor())
        })
    }
}

impl<A: App> StateMachine for AppStateMachine<A> {
    type Output = ();

    fn applied(&self) -> Anchor {
        self.flusher.state.anchor().unwrap_or_else(|| self.flusher.anchor())
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<()>, ApplyError> {
        let _timer = self.flusher.observer.time(MemberMeasurement::Apply);
        // End the transaction at each comparison marker, because the snapshot taken there sees only committed state.
        for part in entries.split_inclusive(|entry| batch::as_marker(entry).is_some()) {
            self.execute(part)?;
            if let Some(last) = part.last()
                && let Some((requester, token)) = batch::as_marker(last)
            {
                let StateFlusher { state, files, .. } = self.flusher.as_ref();
                self.digests.marked(requester, token, || {
                    let frozen = state.freeze_as(A::fingerprint).map(|(_, snapshot)| snapshot);
                    (last.head.position.index, Arc::clone(files), frozen)
                });
            }
        }
        Ok(vec![(); entries.len()])
    }

    fn ranges_to_join(&self, waiting: &mut dyn Iterator<Item = &[Entry]>) -> usize {
        let commands_in = |entry: &Entry| batch::decode(&entry.body).map_or(0, |(_, commands)| commands.count());
        let limit = self.writes.joined_commands_max();
        let mut commands = 0;
        let fits = |entries: &&[Entry]| {
            commands += entries.iter().map(commands_in).sum::<usize>();
            commands <= limit
        };
        waiting.take_while(fits).count()
    }

    fn install(&mut self, anchor: Anchor) -> Result<(), SnapshotInstallError> {
        let installed = self.flusher.replace(|| self.install_received());
        installed.map_err(|error| SnapshotInstallError { index: anchor.position.index, source: error.into() })
    }

    /// Makes the state durable, and returns the last entry that is. If no new snapshot is written, that is the old
    /// snapshot's last entry, and the log keeps all later ones.
    fn flush(&mut self) -> Result<Anchor, FlushError> {
        if self.flusher.has_database {
            return self.flusher.sync().map_err(|error| FlushError { source: error.into() });
        }
        self.background_flush().map_or_else(|| Ok(self.flusher.snapshot_at_stop()), |flush| flush())
    }

    fn background_flush(&self) -> Option<BackgroundFlush> {
        let flusher = Arc::clone(&self.flusher);
        if flusher.syncs_in_background {
            return Some(Box::new(move || flusher.sync().map_err(|error| FlushError { source: error.into() })));
        }
        if flusher.has_database || flusher.state.is_stopping() {
            return None;
        }
        Some(Box::new(move || Ok(flusher.snapshot_if_due())))
    }
}

/// An encoded command within a log entry.
struct EntryCommand<'a> {
    index: LogIndex,
    horizon: Option<LogIndex>,
    body: &'a Bytes,
    bytes: &'a [u8],
    /// Whether this member proposed the command, and so needs its reply.
    is_own: bool,
}

impl EntryCommand<'_> {
    const fn protocol(&self) -> u32 {
        if self.horizon.is_some() { 2 } else { 1 }
    }
}

/// Passes `commands` to `App::apply_batch`. Uses the values in `decoded` if there are any, and otherwise decodes each
/// command lazily. After a failure, `index` is the log index of the last command that the application took.
fn apply_commands<A: App>(
    app: &mut A,
    commands: &[EntryCommand<'_>],
    decoded: Vec<A::Command>,
    index: &mut LogIndex,
) -> io::Result<Vec<A::Reply>> {
    let mut undecodable = None;
    let mut untaken = commands.iter();
    let mut decoded = decoded.into_iter();
    let next = |command: &EntryCommand<'_>| {
        *index = command.index;
        let stamp = Stamp { index: command.index, horizon: command.horizon };
        let decoded = decoded.next().map_or_else(|| stamp.during(|| decode(command.bytes)), Ok);
        decoded.map(|decoded| (command.index, decoded)).map_err(|error| undecodable = Some(error)).ok()
    };
    let replies = app.apply_batch(&mut untaken.by_ref().map_while(next).fuse())?;
    match undecodable {
        Some(error) => Err(other_version(error)),
        None if untaken.len() == 0 && replies.len() == commands.len() => Ok(replies),
        None => Err(incomplete_batch()),
    }
}

fn other_version(error: io::Error) -> io::Error {
    io::Error::other(format!("{error}; run a version of the program that knows this command"))
}

/// The maximum number of commands per [`App::apply_batch`] call, which limits the memory for their replies. That
/// method's documentation states this number.
const APPLIED_COMMANDS_MAX: usize = 1_024;

/// The bytes added to each entry's size in `applied_bytes`, which determines when a snapshot is due. They represent the
/// fixed cost of replaying the entry at a restart.
const ENTRY_BYTES: u64 = 1 << 10;
