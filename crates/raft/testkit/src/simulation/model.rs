//! The user's application with its types erased, so that the member code is compiled only once.

use core::any::Any;
use core::fmt::Debug;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_raft::internal::with_applied_protocol;
use blockraft_raft::{App, COMMAND_BYTES_MAX, Database, LogIndex, Snapshot, SnapshotReader};
use parking_lot::Mutex;
use rand::rngs::StdRng;

use crate::simulation::failure::{Invariant, InvariantViolation};

pub(crate) struct AppUnderTest {
    new_storage: Box<dyn Fn() -> Box<OpenAppFn> + Send + Sync>,
    /// Whether the application's storage is persistent, so that the application can be dropped and reopened on it.
    pub(crate) can_reopen: bool,
    /// Makes clients retry commands without a request id. Tests use this to verify that the simulation detects
    /// duplicates.
    pub(crate) omits_request_ids: bool,
    /// Starts the members without their leader priorities. Tests use this to verify that the simulation detects a wrong
    /// leader.
    pub(crate) omits_priorities: bool,
    /// The wall-clock time after which `apply` is assumed to be blocked by an unwritten snapshot, which is then
    /// written. It is halved each time that it expires.
    pub(crate) blocked_timeout: Mutex<Duration>,
    pub(crate) command: Box<GenerateCommandFn>,
    pub(crate) compare_states: Box<CompareFn>,
    pub(crate) compare_replies: Box<CompareFn>,
}

/// A function that opens the application on a storage, which the closure owns.
type OpenAppFn = dyn Fn() -> Box<dyn TypeErasedApp> + Send + Sync;

/// Generates a command for a state. Returns its encoding and its version.
type GenerateCommandFn = dyn Fn(&mut StdRng, &dyn Any) -> Result<(Vec<u8>, u32), InvariantViolation> + Send + Sync;

/// Compares an actual value with an expected one, and returns a description of both if they differ.
type CompareFn = dyn Fn(&dyn Any, &dyn Any) -> Option<String> + Send + Sync;

pub(crate) type Reply = Box<dyn Any + Send>;

impl AppUnderTest {
    pub(crate) fn new<S: Send + Sync + 'static, A: App<Reply: PartialEq + Debug>>(
        new_storage: impl Fn() -> S + Send + Sync + 'static,
        open: impl Fn(&S) -> A + Send + Sync + 'static,
        command: impl Fn(&mut StdRng, &A) -> A::Command + Send + Sync + 'static,
        compare: impl Fn(&A, &A) -> Option<String> + Send + Sync + 'static,
    ) -> Self {
        let open = Arc::new(open);
        Self {
            new_storage: Box::new(move || {
                let open = Arc::clone(&open);
                let storage = new_storage();
                Box::new(move || Box::new(open(&storage)))
            }),
            can_reopen: false,
            omits_request_ids: false,
            omits_priorities: false,
            blocked_timeout: Mutex::new(Duration::from_secs(2)),
            command: Box::new(move |rng, app| encode::<A>(typed(app), &command(rng, typed(app)))),
            compare_states: Box::new(move |found, expected| compare(typed(found), typed(expected))),
            compare_replies: Box::new(|found, expected| difference::<A::Reply>(typed(found), typed(expected))),
        }
    }

    /// Creates an instance of the application on an empty storage. Like a real member, it first calls
    /// `Database::position`.
    pub(crate) fn create(&self) -> Result<AppInstance, InvariantViolation> {
        let open = (self.new_storage)();
        let mut instance = AppInstance { app: open(), open, committed: 0, synced: 0 };
        if self.can_reopen && !instance.has_database() {
            return Err(
                Invariant::Commits.broken("`with_database` needs a database, but `App::database` returns `None`")
            );
        }
        instance.position()?;
        Ok(instance)
    }
}

fn encode<A: App>(app: &A, command: &A::Command) -> Result<(Vec<u8>, u32), InvariantViolation> {
    let needed = A::command_version(command);
    let version = app.app_version();
    if version < needed {
        return Err(
            Invariant::Versions.broken(format_args!("a command needs version {needed}, but members run {version}"))
        );
    }
    match postcard::to_vec(command) {
        Ok(bytes) if bytes.len() <= COMMAND_BYTES_MAX => Ok((bytes, needed)),
        Ok(bytes) => Err(Invariant::Encodes.broken(format_args!("a command has {} bytes", bytes.len()))),
        Err(error) => Err(Invariant::Encodes.broken(format_args!("postcard can't encode a command: {error}"))),
    }
}

fn typed<T: Any>(value: &dyn Any) -> &T {
    value.downcast_ref().expect("a model compares only its own values")
}

/// A copy of the application, with its storage.
pub(crate) struct AppInstance {
    /// Declared before `open`, so that the application is dropped before the storage that `open` owns.
    pub(crate) app: Box<dyn TypeErasedApp>,
    open: Box<OpenAppFn>,
    /// The number of commands that this copy had applied at its last database commit.
    pub(crate) committed: usize,
    synced: usize,
}

impl AppInstance {
    pub(crate) fn has_database(&mut self) -> bool {
        self.app.as_database().is_some()
    }

    pub(crate) fn commit(&mut self, count: usize) -> Result<(), InvariantViolation> {
        self.committed = count;
        self.store(count.to_le_bytes().to_vec())
    }

    /// Commits a new position without applying a command, as a member does for a log entry that has none.
    pub(crate) fn commit_nothing(&mut self) -> Result<(), InvariantViolation> {
        Invariant::Commits.catching(|| self.store([&self.committed.to_le_bytes()[..], &[0xff]].concat()))?;
        // The commit above stored a made-up position. Store the real one again, because it may be part of the state
        // that is compared with other copies.
        self.commit(self.committed)
    }

    fn store(&mut self, position: Vec<u8>) -> Result<(), InvariantViolation> {
        let Some(database) = self.app.as_database() else { return Ok(()) };
        database.commit(&position).map_err(database_failed)?;
        difference(&self.position()?, &Some(position)).map_or(Ok(()), |both| {
            Err(Invariant::Commits.broken(format_args!("the position differs after a commit{both}")))
        })
    }

    fn position(&mut self) -> Result<Option<Vec<u8>>, InvariantViolation> {
        self.app.as_database().map_or(Ok(None), |database| database.position()).map_err(database_failed)
    }

    pub(crate) fn sync(&mut self) -> Result<(), InvariantViolation> {
        self.synced = self.committed;
        let Some(database) = self.app.as_database() else { return Ok(()) };
        Invariant::Syncs.blamed("in `sync`", || database.sync().map_err(database_failed))
    }

    pub(crate) fn reopen(mut self) -> Self {
        drop(self.app);
        self.app = (self.open)();
        self
    }

    /// After a reopen, reads the database's stored position and continues from there. It may be that of any commit
    /// since the last sync; anything else is a violation.
    pub(crate) fn resume(&mut self) -> Result<(), InvariantViolation> {
        let (position, Self { committed, synced, .. }) = (self.position()?, self);
        let count = position.and_then(|bytes| bytes.first_chunk().copied()).map_or(0, usize::from_le_bytes);
        if !(*synced..=*committed).contains(&count) {
            return Err(Invariant::Syncs.broken(format_args!(
                "a reopened database is at command {count}, although {synced} was synced and {committed} committed"
            )));
        }
        *committed = count;
        Ok(())
    }
}

fn database_failed(error: io::Error) -> InvariantViolation {
    Invariant::Commits.broken(format_args!("the database failed: {error}"))
}

pub(crate) fn write_snapshot(snapshot: Snapshot) -> Result<Vec<u8>, InvariantViolation> {
    let mut bytes = Vec::new();
    let failed = |error| Invariant::Restores.broken(format_args!("writing a snapshot failed: {error}"));
    snapshot.write_to(&mut bytes).map_err(failed)?;
    Ok(bytes)
}

/// An [`App`] with its types erased: commands are passed in encoded form.
pub(crate) trait TypeErasedApp: Any + Send + Sync {
    /// Applies one batch, and returns a reply for each command.
    fn execute(&mut self, batch: &[(LogIndex, Vec<u8>)]) -> Result<Vec<Reply>, InvariantViolation>;
    fn freeze(&self) -> Snapshot;
    fn freeze_local(&self) -> Option<Snapshot>;
    fn replace(&mut self, snapshot: &[u8]) -> Result<(), InvariantViolation>;
    fn version(&self) -> u32;
    fn as_database(&mut self) -> Option<&mut dyn Database>;
}

impl<A: App> TypeErasedApp for A {
    fn execute(&mut self, batch: &[(LogIndex, Vec<u8>)]) -> Result<Vec<Reply>, InvariantViolation> {
        let decoded = batch.iter().map(|(index, bytes)| match postcard::from_bytes_exact(bytes) {
            Ok(command) => Ok((*index, command)),
            Err(_) => Err(Invariant::Encodes.broken("postcard can't decode a command that it has encoded")),
        });
        let mut commands = decoded.collect::<Result<Vec<_>, _>>()?.into_iter();
        let count = batch.len();
        // Apply the commands under protocol 2, as a new group does. A member would set that version, but these copies
        // of the application run outside any member.
        let finding = match with_applied_protocol(2, || self.apply_batch(&mut commands)) {
            Err(error) => format!("failed: {error}"),
            Ok(_) if commands.len() > 0 => format!("took {} of {count} commands", count - commands.len()),
            Ok(replies) if replies.len() != count => format!("returned {} replies for {count} commands", replies.len()),
            Ok(replies) => return Ok(replies.into_iter().map(|reply| Box::new(reply) as Reply).collect()),
        };
        Err(Invariant::Completes.broken(format_args!("`apply_batch` {finding}")))
    }

    fn freeze(&self) -> Snapshot {
        self.snapshot()
    }

    fn freeze_local(&self) -> Option<Snapshot> {
        self.local_snapshot()
    }

    fn replace(&mut self, mut snapshot: &[u8]) -> Result<(), InvariantViolation> {
        match self.restore(SnapshotReader::new(&mut snapshot)) {
            Ok(()) if snapshot.is_empty() => Ok(()),
            Ok(()) => Err(Invariant::Restores.broken(format_args!("`restore` left {} bytes unread", snapshot.len()))),
            Err(error) => Err(Invariant::Restores.broken(format_args!("`restore` failed: {error}"))),
        }
    }

    fn version(&self) -> u32 {
        self.app_version()
    }

    fn as_database(&mut self) -> Option<&mut dyn Database> {
        self.database()
    }
}

/// If the values differ, returns their `Debug` texts, starting shortly before the first difference.
pub(crate) fn difference<T: PartialEq + Debug>(found: &T, expected: &T) -> Option<String> {
    let texts = (found != expected).then(|| [format!("{found:?}"), format!("{expected:?}")])?;
    let common = texts[0].chars().zip(texts[1].chars()).take_while(|(one, other)| one == other).count();
    let skipped = common.saturating_sub(SHOWN_MAX / 4);
    let dots = |is_cut| if is_cut { "…" } else { "" };
    let [found, expected] = texts.map(|text| {
        let mut rest = text.chars().skip(skipped);
        let shown: String = rest.by_ref().take(SHOWN_MAX).collect();
        [dots(skipped > 0), &shown, dots(rest.next().is_some())].concat()
    });
    Some(format!("\n     found: {found}\n  expected: {expected}"))
}

/// The maximum number of characters of a value that a failure shows.
const SHOWN_MAX: usize = 1_000;
