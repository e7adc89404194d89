//! An application whose `RaftNode` implements [`BlockNode`](crate::BlockNode).

use blockraft_blocks::CidStore;
use blockraft_raft::{App, Deduplicated};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::cid_blocks::CidBlocks;
use crate::cid_command::CidCommand;
use crate::state::{BlocksWithState, StateLogic};

#[expect(unnameable_types, reason = "only this crate's applications have it")]
pub trait BlockApp: App {
    type Store: CidStore;

    fn cid_blocks(&self) -> &CidBlocks<Self::Store>;
    fn command(command: CidCommand<Self::Store>) -> Self::Command;
    /// Whether the reply to a block command says that the command changed the block list.
    fn has_changed(reply: &Self::Reply) -> bool;
}

impl<S: CidStore> BlockApp for CidBlocks<S> {
    type Store = S;

    fn cid_blocks(&self) -> &Self {
        self
    }

    fn command(command: CidCommand<S>) -> Self::Command {
        command
    }

    fn has_changed(reply: &bool) -> bool {
        *reply
    }
}

impl<L: StateLogic, S: CidStore> BlockApp for BlocksWithState<L, S> {
    type Store = S;

    fn cid_blocks(&self) -> &CidBlocks<S> {
        self.blocks()
    }

    fn command(command: CidCommand<S>) -> Self::Command {
        command.into()
    }

    fn has_changed(reply: &Self::Reply) -> bool {
        reply.has_changed_blocks()
    }
}

/// Block commands are submitted without request ids, so deduplication never refuses them.
impl<A: BlockApp<Reply: Serialize + DeserializeOwned>> BlockApp for Deduplicated<A> {
    type Store = A::Store;

    fn cid_blocks(&self) -> &CidBlocks<A::Store> {
        self.inner().cid_blocks()
    }

    fn command(command: CidCommand<A::Store>) -> Self::Command {
        A::command(command).into()
    }

    fn has_changed(reply: &Self::Reply) -> bool {
        reply.as_ref().is_ok_and(A::has_changed)
    }
}
