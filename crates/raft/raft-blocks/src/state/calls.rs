//! Methods for executing `StateLogic` commands at a member that keeps application state beside its blocks.

use std::io;

use blockraft_blocks::CidStore;
use blockraft_raft::RaftNode;
use bytes::Bytes;
use cid::Cid;

use crate::calls::BlockNode;
use crate::error::BlockError;
use crate::state::{BlocksWithState, StateCommand, StateLogic};

/// Executes the commands of a [`StateLogic`] at any member of a group.
///
/// Read with `node.read(|app| app.state().get(key))`. The calls of [`BlockNode`] work too. They have [holds](BlockNode#holds)
/// of their own, so they and your logic can't delete each other's blocks.
pub trait StateNode<L: StateLogic>: BlockNode {
    /// Replicates `command`, and returns its reply. It takes effect at most once.
    ///
    /// # Errors
    /// As `RaftNode::append_entry`.
    fn execute(&self, command: L::Command) -> impl Future<Output = Result<L::Reply, BlockError>> + Send {
        self.execute_with(command, core::iter::empty::<(Cid, Bytes)>())
    }

    /// As [`execute`](Self::execute), with blocks that the command may put. Together they must fit into
    /// [`COMMAND_BYTES_MAX`](blockraft_raft::COMMAND_BYTES_MAX).
    ///
    /// # Errors
    /// Also if a block doesn't match its CID. While a member's block store is full, only commands without blocks are
    /// accepted.
    fn execute_with<B: Into<Bytes>>(
        &self,
        command: L::Command,
        blocks: impl IntoIterator<Item = (Cid, B)>,
    ) -> impl Future<Output = Result<L::Reply, BlockError>> + Send;
}

impl<L: StateLogic, S: CidStore> StateNode<L> for RaftNode<BlocksWithState<L, S>> {
    fn execute_with<B: Into<Bytes>>(
        &self,
        command: L::Command,
        blocks: impl IntoIterator<Item = (Cid, B)>,
    ) -> impl Future<Output = Result<L::Reply, BlockError>> + Send {
        let command = StateCommand::with_blocks(command, blocks);
        async {
            let reply = self.append_entry(command?).await?.into_reply();
            Ok(reply
                .ok_or_else(|| io::Error::other("the command returned a block operation's reply instead of its own"))?)
        }
    }
}
