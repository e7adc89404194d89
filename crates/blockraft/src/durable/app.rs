//! The application that a durable member runs.

use std::io;

use blockraft_raft::{App, Snapshot, SnapshotReader};
use blockraft_raft_blocks::{BlocksWithState, CidBlocks, CidStore, StateLogic};

/// Chooses the application of a [`DurableMember`](crate::DurableMember). Implemented for [`NoLogic`], and for every
/// [`StateLogic`].
pub trait MemberLogic: 'static {
    /// The application over the store `S`: [`CidBlocks`] or [`BlocksWithState`].
    type App<S: CidStore>: App;

    #[doc(hidden)]
    fn app<S: CidStore>(blocks: CidBlocks<S>) -> Self::App<S>;
}

/// The logic of a [`DurableMember`](crate::DurableMember) that replicates only blocks.
#[derive(Debug)]
#[non_exhaustive]
pub struct NoLogic;

impl MemberLogic for NoLogic {
    type App<S: CidStore> = CidBlocks<S>;

    fn app<S: CidStore>(blocks: CidBlocks<S>) -> CidBlocks<S> {
        blocks
    }
}

impl<L: StateLogic> MemberLogic for L {
    type App<S: CidStore> = BlocksWithState<L, S>;

    fn app<S: CidStore>(blocks: CidBlocks<S>) -> BlocksWithState<L, S> {
        blocks.with_state()
    }
}

/// Stands in for the application in [`DurableMember::configure`](crate::DurableMember::configure), so that the options
/// don't depend on the store and the logic.
#[derive(Debug)]
#[non_exhaustive]
pub struct PendingApp;

impl App for PendingApp {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): ()) {}

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_bytes(|_| Ok(()))
    }

    fn restore(&mut self, _snapshot: SnapshotReader<'_>) -> io::Result<()> {
        Ok(())
    }
}
