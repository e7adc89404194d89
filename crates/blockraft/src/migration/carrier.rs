//! Puts blocks of another store, and remembers blocks that were left out.

use std::collections::BTreeSet;
use std::fmt::Display;

use blockraft_blocks::{Block, Multihash};
use blockraft_client::{Client, Consistency, OnUnknown, PutError};

use crate::exit::{Exit, Failure, causes};
use crate::file_failure::file_failure;
use crate::output::Output;
use crate::progress::Progress;

/// Blocks on their way into the cluster.
#[derive(Debug)]
pub(crate) struct Carrier<'a> {
    client: &'a Client,
    pub(crate) progress: Progress,
    /// The number of stored blocks.
    pub(crate) blocks: u64,
    /// The bytes of stored blocks.
    pub(crate) bytes: u64,
    /// Blocks that were reported, and can't be taken over.
    left_out: BTreeSet<Multihash>,
}

impl<'a> Carrier<'a> {
    pub(crate) fn new(client: &'a Client, output: &Output) -> Self {
        let progress = Progress::new(None, output.format());
        Self { client, progress, blocks: 0, bytes: 0, left_out: BTreeSet::new() }
    }

    /// Whether the cluster has the blocks.
    pub(crate) async fn has(&self, names: &[Multihash]) -> Result<Vec<bool>, Failure> {
        let found = self.client.stat_many(names, Consistency::Confirmed).await.into_iter();
        let found = found.map(|found| found.map(|length| length.is_some()));
        found.collect::<Result<_, _>>().map_err(|error| file_failure("looking for blocks", &error))
    }

    /// Puts blocks. A block over the limit of the nodes is left out.
    pub(crate) async fn put(&mut self, blocks: Vec<Block>, output: &Output) -> Result<(), Failure> {
        let names: Vec<(Multihash, u64)> =
            blocks.iter().map(|block| (*block.multihash(), block.bytes().len() as u64)).collect();
        let outcomes = self.client.put_many(blocks, OnUnknown::Resolve).await;
        for ((name, bytes), outcome) in names.into_iter().zip(outcomes) {
            match outcome {
                Ok(_) => {
                    self.blocks += 1;
                    self.bytes += bytes;
                    self.progress.show(blockraft_files::Progress { blocks: self.blocks, bytes: self.bytes });
                }
                Err(error @ PutError::BlockTooLong { .. }) => self.leave_out(name, &name, causes(&error), output),
                Err(error) => return Err(file_failure("putting blocks", &error)),
            }
        }
        Ok(())
    }

    /// Reports a block that can't be taken over, once.
    pub(crate) fn leave_out(&mut self, name: Multihash, told: &dyn Display, reason: impl Display, output: &Output) {
        if self.left_out.insert(name) {
            self.progress.suspend(|| output.complain(format_args!("{told} was left out: {reason}")));
        }
    }

    pub(crate) fn is_left_out(&self, name: &Multihash) -> bool {
        self.left_out.contains(name)
    }

    /// The number of blocks that were left out.
    pub(crate) fn left_out(&self) -> usize {
        self.left_out.len()
    }

    pub(crate) fn exit(&self) -> Exit {
        if self.left_out.is_empty() { Exit::Done } else { Exit::Failed }
    }
}

/// Blocks in memory at a time.
pub(crate) const BATCH: usize = 32;
