//! An [`ExternalStore`] within an application, through any number of wrappers.

use core::fmt;
use std::io;
use std::sync::Arc;

use crate::app::App;
use crate::external::{
    EncodedCommand, ExternalCommands, ExternalStore, OriginalCommand, Requirements, SnapshotPurpose,
};
use crate::snapshot::Snapshot;

/// The block store within the application `A`. See [`App::external_data`].
pub struct ExternalData<A: App>(Box<dyn Layer<A>>);

impl<A: App> ExternalData<A> {
    /// For an application whose commands and snapshots are those of `store`.
    pub fn new(store: Arc<dyn ExternalCommands<A::Command>>) -> Self {
        Self(Box::new(Innermost(store)))
    }

    /// For an application `W` that contains `A`.
    ///
    /// - `inner` finds `A` in `W`.
    /// - `commands` finds all commands of `A` that a command of `W` may apply. They must be part of that command: a member
    ///   that discards a log entry without applying it keeps the blocks that it finds this way.
    /// - `snapshot` adds the state of `W` to a snapshot of `A`, as [`App::snapshot`] and [`App::local_snapshot`] of `W` must.
    ///   That snapshot may omit the blocks, so [`App::restore`] can't read them.
    #[must_use]
    pub fn wrap<W: App>(
        self,
        inner: fn(&W) -> &A,
        commands: fn(&W::Command) -> &[A::Command],
        snapshot: fn(&W, Snapshot) -> Snapshot,
    ) -> ExternalData<W> {
        ExternalData(Box::new(Wrapper { data: self, inner, commands, snapshot }))
    }

    pub(crate) fn store(&self) -> Arc<dyn ExternalStore> {
        self.0.store()
    }

    pub(crate) fn snapshot_for(&self, app: &A, purpose: SnapshotPurpose) -> Option<Snapshot> {
        self.0.snapshot_for(app, purpose)
    }

    pub(crate) fn requirements(&self, command: &A::Command) -> Requirements {
        self.0.requirements(command)
    }

    pub(crate) fn salvage(&self, mut commands: impl Iterator<Item = A::Command>) -> io::Result<()> {
        commands.try_for_each(|command| self.0.salvage(&command))?;
        self.0.finish_salvage()
    }

    pub(crate) fn original(&self, command: &A::Command) -> Option<OriginalCommand> {
        self.0.unwrapped()?.original(command)
    }

    pub(crate) fn decode(&self, mut commands: impl Iterator<Item = EncodedCommand>) -> Option<Vec<A::Command>> {
        self.0.unwrapped()?.decode(&mut commands)
    }
}

impl<A: App> fmt::Debug for ExternalData<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExternalData").finish_non_exhaustive()
    }
}

/// The store, as one application in a chain of wrappers sees it.
trait Layer<A: App>: Send + Sync {
    fn store(&self) -> Arc<dyn ExternalStore>;
    fn snapshot_for(&self, app: &A, purpose: SnapshotPurpose) -> Option<Snapshot>;
    fn requirements(&self, command: &A::Command) -> Requirements;
    fn salvage(&self, command: &A::Command) -> io::Result<()>;
    fn finish_salvage(&self) -> io::Result<()>;
    /// The store, if the commands of `A` are its own.
    fn unwrapped(&self) -> Option<&dyn ExternalCommands<A::Command>>;
}

struct Innermost<C>(Arc<dyn ExternalCommands<C>>);

impl<A: App> Layer<A> for Innermost<A::Command> {
    fn store(&self) -> Arc<dyn ExternalStore> {
        Arc::<dyn ExternalCommands<A::Command>>::clone(&self.0)
    }

    fn snapshot_for(&self, _: &A, purpose: SnapshotPurpose) -> Option<Snapshot> {
        self.0.snapshot_for(purpose)
    }

    fn requirements(&self, command: &A::Command) -> Requirements {
        self.0.requirements(command)
    }

    fn salvage(&self, command: &A::Command) -> io::Result<()> {
        self.0.salvage(command)
    }

    fn finish_salvage(&self) -> io::Result<()> {
        self.0.finish_salvage()
    }

    fn unwrapped(&self) -> Option<&dyn ExternalCommands<A::Command>> {
        Some(&*self.0)
    }
}

struct Wrapper<W: App, A: App> {
    data: ExternalData<A>,
    inner: fn(&W) -> &A,
    commands: fn(&W::Command) -> &[A::Command],
    snapshot: fn(&W, Snapshot) -> Snapshot,
}

impl<W: App, A: App> Layer<W> for Wrapper<W, A> {
    fn store(&self) -> Arc<dyn ExternalStore> {
        self.data.store()
    }

    fn snapshot_for(&self, app: &W, purpose: SnapshotPurpose) -> Option<Snapshot> {
        let inner = self.data.snapshot_for((self.inner)(app), purpose)?;
        Some((self.snapshot)(app, inner))
    }

    fn requirements(&self, command: &W::Command) -> Requirements {
        let each = (self.commands)(command).iter().map(|command| self.data.requirements(command));
        each.fold(Requirements::default(), Requirements::and)
    }

    fn salvage(&self, command: &W::Command) -> io::Result<()> {
        (self.commands)(command).iter().try_for_each(|command| self.data.0.salvage(command))
    }

    fn finish_salvage(&self) -> io::Result<()> {
        self.data.0.finish_salvage()
    }

    fn unwrapped(&self) -> Option<&dyn ExternalCommands<W::Command>> {
        None
    }
}
