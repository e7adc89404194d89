//! An application's own state beside its blocks.

pub(crate) mod calls;
mod command;
pub(crate) mod dry_run;
pub(crate) mod hashed;
mod transaction;

use core::fmt;
use core::marker::PhantomData;
use std::io;

use blockraft_blocks::CidStore;
use blockraft_raft::{App, BlockRepairer, Database, ExternalData, LogIndex, Snapshot, SnapshotReader};
use cid::Cid;
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::command::Content;
pub use self::command::{StateCommand, StateReply};
use self::dry_run::DryRunState;
pub use self::transaction::{AttachedBlock, State, Transaction};
use crate::backend::BlockStoreBackend;
use crate::cid_blocks::{CidBackend, CidBlocks, key};
use crate::cid_command::verify_all;
use crate::holds::{BlockHolders, Holder};
use crate::owner::BlockCommand;
use crate::replica::needs_restart;

/// Your commands, and what they do to an ordered key-value state and to the blocks.
///
/// The library stores that state, and takes care of snapshots, restarts and repairs. [`CidBlocks::with_state`] makes an
/// application of it, and [`StateNode`](crate::StateNode) provides the methods to execute commands.
/// `docs/rust/block-state.md` in the repository builds a program.
///
/// # Example
///
/// This logic keeps only the latest block, and the simulation of `blockraft-testkit` tests it:
///
/// ```
/// use std::sync::Arc;
///
/// use blockraft_raft_blocks::{AttachedBlock, ByMultihash, Cid, CidBlocks, MemoryStore, cid_of};
/// use blockraft_raft_blocks::{StateCommand, StateLogic, Transaction};
/// use blockraft_testkit::{Simulation, rand::RngExt};
///
/// struct Latest;
///
/// impl StateLogic for Latest {
///     type Command = ();
///     type Reply = ();
///
///     fn apply(transaction: &mut Transaction<'_>, (): (), mut blocks: Vec<AttachedBlock>) {
///         let Some(block) = blocks.pop() else { return };
///         if let Some(old) = transaction.get("latest").and_then(|cid| Cid::try_from(cid).ok()) {
///             transaction.delete_block(&old);
///         }
///         transaction.insert("latest", block.cid().to_bytes());
///         transaction.put_block(block);
///     }
/// }
///
/// let simulation = Simulation::with_fingerprint(
///     || CidBlocks::volatile(ByMultihash::new(Arc::new(MemoryStore::new()))).with_state::<Latest>(),
///     |rng| {
///         let bytes = vec![rng.random_range(0..4_u8)];
///         StateCommand::with_blocks((), [(cid_of(0x55, &bytes), bytes)]).unwrap()
///     },
///     |app| (Vec::from_iter(app.state().scan("")), Vec::from_iter(app.blocks().list(None))),
/// );
/// assert!(simulation.seeds(0..1).check().unwrap().acknowledged_commands > 0);
/// ```
pub trait StateLogic: 'static {
    /// A change of the state. Its type may evolve like that of an [`App::Command`].
    ///
    /// Don't put the bytes of blocks into it: attach them with [`execute_with`](crate::StateNode::execute_with).
    type Command: Serialize + DeserializeOwned + Send + 'static;

    /// The result of a command.
    type Reply: Send + 'static;

    /// As [`App::app_version`]. It is at least 1, since 0 is the version of a member that runs plain [`CidBlocks`].
    const VERSION: u32 = 1;

    /// Applies a committed command in one atomic step. `blocks` are the ones that its caller has attached, in their order. Those
    /// that aren't passed to [`Transaction::put_block`] are dropped.
    ///
    /// The changes and the reply must follow from the transaction and the command alone: no clock, no randomness, no order of a
    /// hash map. There is no rollback, so check first, and refuse a wrong command with a reply. A panic would stop every member.
    ///
    /// While a voter's volume is nearly full, the member that receives a command first applies it to a copy of the state that it
    /// discards. If that copy has grown, the command fails with `StorageFull`.
    fn apply(transaction: &mut Transaction<'_>, command: Self::Command, blocks: Vec<AttachedBlock>) -> Self::Reply;

    /// As [`App::command_version`]: the [`VERSION`](Self::VERSION) that `command` needs. A new variant needs none.
    fn command_version(_command: &Self::Command) -> u32 {
        1
    }
}

/// The [`App`] that replicates a [`CidStore`] together with the state of a [`StateLogic`]. See [`CidBlocks::with_state`].
pub struct BlocksWithState<L, S: CidStore> {
    blocks: CidBlocks<S>,
    logic: PhantomData<fn() -> L>,
}

impl<S: CidStore> CidBlocks<S> {
    /// Adds the state and the commands of `L`. That state is kept wherever the list of blocks is, so with
    /// [`on_disk`](Self::on_disk) it may have any size.
    ///
    /// An existing group can switch to it one member at a time. Its new commands are refused until all members have
    /// switched. The group's existing blocks are [held](crate::BlockNode#holds) by `BlockNode`, so the logic can't
    /// delete them.
    #[must_use]
    pub const fn with_state<L: StateLogic>(self) -> BlocksWithState<L, S> {
        BlocksWithState { blocks: self, logic: PhantomData }
    }
}

impl<L: StateLogic, S: CidStore> BlocksWithState<L, S> {
    /// Returns a read-only view of the application's key-value state.
    #[must_use]
    pub fn state(&self) -> State<'_> {
        State::new(&self.blocks)
    }

    /// Returns the replicated blocks, for reading.
    #[must_use]
    pub const fn blocks(&self) -> &CidBlocks<S> {
        &self.blocks
    }

    /// Who [holds](crate::BlockNode#holds) a block under this CID; nobody, if it isn't replicated.
    ///
    /// `None` until the group records holders, which it does from the first write after no member can be running release 0.7.0.
    #[must_use]
    pub fn holders(&self, cid: &Cid) -> Option<BlockHolders> {
        let rules = self.blocks.0.view().rules().rules;
        rules.holds?;
        let key = key(cid);
        // Discarding the error is safe: if the replicated block list can't be read, the member stops and discards this
        // result.
        let related = self.blocks.0.owner.related(&key).ok()?;
        let is_held = |holder| rules.is_held_among(&related, &key, holder);
        Some(BlockHolders { logic: is_held(Holder::Logic), block_node: is_held(Holder::BlockNode) })
    }

    /// Whether `command` would enlarge the state. A command whose dry run isn't possible counts as enlarging it.
    fn grows(&self, command: &StateCommand<L::Command, S>, index: LogIndex) -> bool {
        let Content::Own(own) = &command.0 else { return false };
        let copy = postcard::to_vec(&own.command).ok().and_then(|bytes| postcard::from_bytes(&bytes).ok());
        let Some(copy) = copy else { return true };
        let dry_run = DryRunState::over(&self.blocks);
        let mut transaction = Transaction::over(&dry_run, index);
        L::apply(&mut transaction, copy, Vec::new());
        transaction.finish().is_err() || dry_run.has_grown()
    }

    fn execute(&self, index: LogIndex, command: StateCommand<L::Command, S>) -> io::Result<StateReply<L::Reply>> {
        match command.0 {
            Content::Block(command) => {
                let (key, effect) = CidBackend::split(command);
                self.blocks
                    .0
                    .owner
                    .apply(&key, BlockCommand::Change(Holder::BlockNode, effect))
                    .map(StateReply::of_block_call)
            }
            Content::Own(own) => {
                let blocks = own.blocks.iter().filter_map(AttachedBlock::of).collect();
                let mut transaction = Transaction::new(&self.blocks, index);
                let reply = L::apply(&mut transaction, own.command, blocks);
                transaction.finish().map(|()| StateReply::of_command(reply))
            }
        }
    }
}

impl<L: StateLogic, S: CidStore> App for BlocksWithState<L, S> {
    type Command = StateCommand<L::Command, S>;
    type Reply = StateReply<L::Reply>;

    /// Members call only [`apply_batch`](App::apply_batch). This passes the index 0, and panics if the store or the table fails.
    #[expect(clippy::panic, reason = "returning the error as a reply would make the replicas diverge")]
    fn apply(&mut self, command: Self::Command) -> Self::Reply {
        match self.apply_batch(&mut [(LogIndex(0), command)].into_iter()).map(|mut replies| replies.pop()) {
            Ok(Some(reply)) => reply,
            Ok(None) => panic!("a command has no reply"),
            Err(error) => panic!("{error}"),
        }
    }

    fn apply_batch(
        &mut self,
        commands: &mut dyn Iterator<Item = (LogIndex, Self::Command)>,
    ) -> io::Result<Vec<Self::Reply>> {
        let commands = Vec::from_iter(commands);
        verify_all(&Vec::from_iter(commands.iter().flat_map(|(_, command)| command.block_commands()).cloned()))?;
        self.blocks.0.follow_protocol(commands.len()).map_err(needs_restart)?;
        let replies = commands.into_iter().map(|(index, command)| self.execute(index, command));
        let replies = replies.collect::<io::Result<Vec<_>>>().map_err(needs_restart)?;
        self.blocks.0.keep_up(replies.len()).map_err(needs_restart)?;
        Ok(replies)
    }

    fn snapshot(&self) -> Snapshot {
        self.blocks.snapshot()
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.blocks.restore(snapshot)
    }

    fn local_snapshot(&self) -> Option<Snapshot> {
        self.blocks.local_snapshot()
    }

    fn fingerprint(&self) -> Snapshot {
        self.blocks.fingerprint()
    }

    fn external_data(&self) -> Option<ExternalData<Self, Self::Command>> {
        let data =
            self.blocks.external_data()?.wrap(Self::blocks, StateCommand::block_commands, |_, snapshot| snapshot);
        Some(data.with_growth_check(Self::grows))
    }

    fn repairer(&self) -> Option<BlockRepairer> {
        self.blocks.repairer()
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        self.blocks.database()
    }

    fn app_version(&self) -> u32 {
        L::VERSION.max(1)
    }

    fn command_version(command: &Self::Command) -> u32 {
        match &command.0 {
            Content::Block(_) => 0,
            Content::Own(own) => L::command_version(&own.command).max(1),
        }
    }
}

impl<L, S: CidStore> fmt::Debug for BlocksWithState<L, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlocksWithState").field("blocks", &self.blocks).finish_non_exhaustive()
    }
}
