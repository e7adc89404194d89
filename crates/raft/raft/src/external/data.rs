//! Gives a member access to the [`ExternalStore`] inside its application, through any number of wrapper applications.

use core::fmt;
use std::io;
use std::sync::Arc;

use blockraft_types::LogIndex;

use crate::external::command::{EncodedCommand, OriginalCommand};
use crate::external::store::{ExternalCommands, ExternalStore, SnapshotPurpose};
use crate::snapshot::Snapshot;

/// The block store within the application `A`, whose commands are `C`. See [`App::external_data`](crate::App::external_data).
pub struct ExternalData<A, C>(Box<dyn WrappedStore<A, C>>, GrowthCheck<A, C>);

type GrowthCheck<A, C> = Arc<dyn Fn(&A, &C, LogIndex) -> bool + Send + Sync>;

impl<A: 'static, C: 'static> ExternalData<A, C> {
    /// Creates the value for an application that consists only of `store`, with the same commands and snapshots.
    pub fn new(store: Arc<dyn ExternalCommands<C>>) -> Self {
        Self(Box::new(InnermostStore(store)), Arc::new(|_, _, _| false))
    }

    /// Adapts this value to a wrapper application `W`, which contains `A` and has commands of type `D`.
    ///
    /// - `inner` finds `A` in `W`.
    /// - `commands` finds all commands of `A` that a command of `W` may apply. They must be part of that command: a member
    ///   that discards a log entry without applying it keeps the blocks that it finds this way.
    /// - `snapshot` adds the state of `W` to a snapshot of `A`, as `snapshot` and `local_snapshot` of `W` must.
    ///   That snapshot may omit the blocks, so `restore` can't read them.
    #[must_use]
    pub fn wrap<W: 'static, D: 'static>(
        self,
        inner: fn(&W) -> &A,
        commands: fn(&D) -> &[C],
        snapshot: fn(&W, Snapshot) -> Snapshot,
    ) -> ExternalData<W, D> {
        let inner_grows = Arc::clone(&self.1);
        let grows =
            move |app: &W, command: &D, index| commands(command).iter().any(|it| inner_grows(inner(app), it, index));
        ExternalData(Box::new(WrapperAdapter { data: self, inner, commands, snapshot }), Arc::new(grows))
    }

    /// Adds a check for an application that stores other state besides blocks. `grows` returns whether a command,
    /// applied at the given log index, would enlarge that state. It must have no side effects, runs only while a
    /// voter's [volume is full](ExternalStore::is_volume_full), and may block.
    #[doc(hidden)]
    #[must_use]
    pub fn with_growth_check(self, grows: fn(&A, &C, LogIndex) -> bool) -> Self {
        Self(self.0, Arc::new(grows))
    }

    pub(crate) fn grows(&self, app: &A, command: &C, index: LogIndex) -> bool {
        (self.1)(app, command, index)
    }

    pub(crate) fn store(&self) -> Arc<dyn ExternalStore> {
        self.0.store()
    }

    pub(crate) fn snapshot_for(&self, app: &A, purpose: SnapshotPurpose) -> Option<Snapshot> {
        self.0.snapshot_for(app, purpose)
    }

    pub(crate) fn adds_blocks(&self, command: &C) -> bool {
        self.0.adds_blocks(command)
    }

    pub(crate) fn check(&self, command: &C) -> io::Result<()> {
        self.0.check(command)
    }

    pub(crate) fn salvage(&self, mut commands: impl Iterator<Item = C>) -> io::Result<()> {
        commands.try_for_each(|command| self.0.salvage(&command))?;
        self.0.finish_salvage()
    }

    pub(crate) fn original(&self, command: &C) -> Option<OriginalCommand> {
        self.0.unwrapped()?.original(command)
    }

    pub(crate) fn decode(&self, mut commands: impl Iterator<Item = EncodedCommand>) -> Option<Vec<C>> {
        self.0.unwrapped()?.decode(&mut commands)
    }
}

impl<A, C> fmt::Debug for ExternalData<A, C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ExternalData").finish_non_exhaustive()
    }
}

/// Access to the block store from application `A`, which may wrap the store in several layers.
trait WrappedStore<A, C>: Send + Sync {
    fn store(&self) -> Arc<dyn ExternalStore>;
    fn snapshot_for(&self, app: &A, purpose: SnapshotPurpose) -> Option<Snapshot>;
    fn adds_blocks(&self, command: &C) -> bool;
    fn check(&self, command: &C) -> io::Result<()>;
    fn salvage(&self, command: &C) -> io::Result<()>;
    fn finish_salvage(&self) -> io::Result<()>;
    /// Returns the store if it takes commands of type `C` directly, and `None` if `A` is a wrapper.
    fn unwrapped(&self) -> Option<&dyn ExternalCommands<C>>;
}

struct InnermostStore<C>(Arc<dyn ExternalCommands<C>>);

impl<A, C: 'static> WrappedStore<A, C> for InnermostStore<C> {
    fn store(&self) -> Arc<dyn ExternalStore> {
        Arc::<dyn ExternalCommands<C>>::clone(&self.0)
    }

    fn snapshot_for(&self, _: &A, purpose: SnapshotPurpose) -> Option<Snapshot> {
        self.0.snapshot_for(purpose)
    }

    fn adds_blocks(&self, command: &C) -> bool {
        self.0.adds_blocks(command)
    }

    fn check(&self, command: &C) -> io::Result<()> {
        self.0.check(command)
    }

    fn salvage(&self, command: &C) -> io::Result<()> {
        self.0.salvage(command)
    }

    fn finish_salvage(&self) -> io::Result<()> {
        self.0.finish_salvage()
    }

    fn unwrapped(&self) -> Option<&dyn ExternalCommands<C>> {
        Some(&*self.0)
    }
}

struct WrapperAdapter<W, D, A, C> {
    data: ExternalData<A, C>,
    inner: fn(&W) -> &A,
    commands: fn(&D) -> &[C],
    snapshot: fn(&W, Snapshot) -> Snapshot,
}

impl<W, D, A: 'static, C: 'static> WrappedStore<W, D> for WrapperAdapter<W, D, A, C> {
    fn store(&self) -> Arc<dyn ExternalStore> {
        self.data.store()
    }

    fn snapshot_for(&self, app: &W, purpose: SnapshotPurpose) -> Option<Snapshot> {
        let inner = self.data.snapshot_for((self.inner)(app), purpose)?;
        Some((self.snapshot)(app, inner))
    }

    fn adds_blocks(&self, command: &D) -> bool {
        (self.commands)(command).iter().any(|command| self.data.adds_blocks(command))
    }

    fn check(&self, command: &D) -> io::Result<()> {
        (self.commands)(command).iter().try_for_each(|command| self.data.check(command))
    }

    fn salvage(&self, command: &D) -> io::Result<()> {
        (self.commands)(command).iter().try_for_each(|command| self.data.0.salvage(command))
    }

    fn finish_salvage(&self) -> io::Result<()> {
        self.data.0.finish_salvage()
    }

    fn unwrapped(&self) -> Option<&dyn ExternalCommands<D>> {
        None
    }
}
