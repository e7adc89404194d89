//! The measured kinds of operations, and the blocks that must be present before.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_history::material;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::target::Connection;

/// The operation that each client repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Kind {
    /// Put a new block
    Put,
    /// Put a block that is already present
    Duplicate,
    /// Get a block that is present
    Get,
    /// Get a block that is absent
    Absent,
    /// Delete a block that is present; ends when no blocks are left
    Delete,
}

/// The operations of one load, by number.
#[derive(Debug)]
pub(crate) struct Operations {
    kind: Kind,
    seed: u64,
    block_bytes: usize,
    /// The blocks that were put before the load began.
    stock: Vec<Block>,
    /// The blocks of the first puts, hashed before the load began.
    premade: Vec<Block>,
    /// New blocks for the next puts, by number.
    ahead: Mutex<BTreeMap<u64, Block>>,
}

/// An operation whose block is already made and hashed, so that only the request is timed.
#[derive(Debug)]
pub(crate) enum Operation {
    Put(Block),
    Get(Multihash),
    Miss(Multihash),
    Delete(Multihash),
}

impl Operations {
    /// Puts the blocks that operations of this kind need, and pauses so that late copies can finish. Different seeds
    /// make different blocks.
    pub(crate) async fn prepare(kind: Kind, seed: u64, block_bytes: usize, connections: &[Connection]) -> Result<Self> {
        let count = match kind {
            Kind::Put => 0,
            Kind::Duplicate | Kind::Get | Kind::Absent => stock_blocks(block_bytes, STOCK_BLOCKS),
            Kind::Delete => stock_blocks(block_bytes, DELETED_BLOCKS),
        };
        let stock: Vec<Block> = (0..count).map(|number| material::block(seed, number, block_bytes)).collect();
        let puts =
            stock.iter().zip(connections.iter().cycle()).map(|(block, connection)| connection.put(block.clone()));
        let puts: Vec<_> = puts.collect();
        let stored = stream::iter(puts).buffer_unordered(PUTS_MAX).try_collect::<Vec<()>>().await;
        stored.context("can't put the blocks that the load is about")?;
        if count > 0 {
            sleep(SETTLE_TIME).await;
        }
        Ok(Self { kind, seed, block_bytes, stock, premade: Vec::new(), ahead: Mutex::default() })
    }

    /// Uses these blocks for the first puts.
    pub(crate) fn with_premade(self, premade: Vec<Block>) -> Self {
        Self { premade, ..self }
    }

    /// The operation with this number, or `None` if no blocks are left.
    pub(crate) fn get(&self, number: u64) -> Option<Operation> {
        let stocked = |number: u64| self.stock.get(usize::try_from(number).ok()?);
        let again = || stocked(number.checked_rem(self.stock.len() as u64)?);
        match self.kind {
            Kind::Put => Some(Operation::Put(self.new_block(number))),
            Kind::Duplicate => again().cloned().map(Operation::Put),
            Kind::Get => again().map(|block| Operation::Get(*block.multihash())),
            Kind::Absent => {
                let name = format!("absent {} {number}", self.seed);
                Some(Operation::Miss(Multihash::of(HashCode::Sha2_256, name.as_bytes())))
            }
            Kind::Delete => stocked(number).map(|block| Operation::Delete(*block.multihash())),
        }
    }

    /// Hashes new blocks in groups, as `blockraft add` does. Single hashes would take most of a core from the servers.
    fn new_block(&self, number: u64) -> Block {
        if let Some(block) = usize::try_from(number).ok().and_then(|number| self.premade.get(number)) {
            return block.clone();
        }
        let mut ahead = self.ahead.lock();
        if !ahead.contains_key(&number) {
            let numbers = number..number + GROUP_BLOCKS;
            *ahead = numbers.clone().zip(material::blocks(self.seed, numbers, self.block_bytes)).collect();
        }
        ahead.remove(&number).expect("the group contains the number")
    }
}

impl Operation {
    /// Performs the operation once.
    pub(crate) async fn run(self, connection: &Connection) -> Result<()> {
        match self {
            Self::Put(block) => connection.put(block).await,
            Self::Get(multihash) => {
                ensure!(connection.get(multihash).await?.is_some(), "a block that was put is not there");
                Ok(())
            }
            Self::Miss(multihash) => {
                ensure!(connection.get(multihash).await?.is_none(), "a block that nobody put is there");
                Ok(())
            }
            Self::Delete(multihash) => {
                ensure!(connection.delete(multihash).await?, "a block that was put is not there");
                Ok(())
            }
        }
    }
}

/// Makes and hashes new blocks of at most `bytes_max` in total.
pub(crate) fn premake(seed: u64, block_bytes: usize, bytes_max: u64) -> Vec<Block> {
    material::overlapping_blocks(seed, premade_blocks(block_bytes, bytes_max), block_bytes)
}

fn premade_blocks(block_bytes: usize, bytes_max: u64) -> usize {
    let count = bytes_max / (block_bytes as u64).max(1);
    usize::try_from(count).unwrap_or(usize::MAX).min(PREMADE_BLOCKS_MAX)
}

/// How many blocks to put before a load. The limit in bytes exists because the load generator keeps the blocks in
/// memory.
fn stock_blocks(block_bytes: usize, blocks_max: u64) -> u64 {
    (STOCK_BYTES_MAX / (block_bytes as u64).max(1)).clamp(1, blocks_max)
}

/// New blocks that are hashed together.
const GROUP_BLOCKS: u64 = 16;

/// Limits the memory for premade blocks.
const PREMADE_BLOCKS_MAX: usize = 150_000;

const STOCK_BYTES_MAX: u64 = 64 << 20;

/// The maximum number of blocks for operations that use blocks repeatedly.
const STOCK_BLOCKS: u64 = 2_048;

/// The maximum number of blocks for deletes, which use each block once.
const DELETED_BLOCKS: u64 = 16_384;

const SETTLE_TIME: Duration = Duration::from_secs(1);

/// Concurrent puts before the load begins.
const PUTS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{Connection, Kind, Operation, Operations, material, premade_blocks, premake, stock_blocks};
    use crate::framed::tests::client_of_new_server;

    #[test]
    fn the_stock_is_bounded_in_bytes_and_blocks() {
        assert_eq!(stock_blocks(0, 100), 100);
        assert_eq!(stock_blocks(1 << 20, 100), 64);
        assert_eq!(stock_blocks(1 << 30, 100), 1);
    }

    fn of(kind: Kind, count: u64) -> Operations {
        Operations {
            kind,
            seed: 1,
            block_bytes: 32,
            stock: (0..count).map(|number| material::block(1, number, 32)).collect(),
            premade: Vec::new(),
            ahead: parking_lot::Mutex::default(),
        }
    }

    #[test]
    fn a_new_block_depends_on_its_number_alone() {
        let operations = of(Kind::Put, 0);
        for number in (0..40).chain([3, 90]) {
            assert_eq!(operations.new_block(number), material::block(1, number, 32));
        }
    }

    #[test]
    fn premade_blocks_are_bounded_in_bytes_and_number() {
        assert_eq!(premade_blocks(1 << 20, 250 << 20), 250);
        assert_eq!(premade_blocks(256, u64::MAX), 150_000);
        for (block_bytes, bytes_max) in [(32, 0), (32, 31), (0, 100), (15, 100)] {
            assert_eq!(premake(1, block_bytes, bytes_max).len(), 0);
        }
    }

    #[test]
    fn puts_take_the_premade_blocks_first_and_repeat_no_block() {
        let mut names = BTreeSet::new();
        for (seed, block_bytes) in [(1, 16), (2, 16), (1, 1_000), (2, 1_000)] {
            let premade = premake(seed, block_bytes, 20 * block_bytes as u64);
            let operations = Operations { seed, block_bytes, ..of(Kind::Put, 0) }.with_premade(premade.clone());
            let later = (20..40).map(|number| material::block(seed, number, block_bytes));
            for (number, expected) in (0..).zip(premade.into_iter().chain(later)) {
                assert_eq!(operations.new_block(number), expected);
                assert_eq!(expected.bytes().len(), block_bytes);
                names.insert(*expected.multihash());
            }
        }
        assert_eq!(names.len(), 160);
    }

    #[test]
    fn only_deletes_run_out_of_blocks() {
        for kind in [Kind::Put, Kind::Duplicate, Kind::Get, Kind::Absent] {
            assert!(of(kind, 2).get(7).is_some(), "{kind:?}");
        }
        assert!(of(Kind::Delete, 2).get(1).is_some());
        assert!(of(Kind::Delete, 2).get(2).is_none());
        assert!(of(Kind::Get, 0).get(0).is_none());
    }

    #[tokio::test]
    async fn a_response_that_contradicts_what_was_put_is_a_failure() {
        let connection = Connection::Framed(vec![client_of_new_server().await]);
        let block = material::block(1, 1, 32);
        let name = *block.multihash();
        Operation::Miss(name).run(&connection).await.unwrap();
        Operation::Get(name).run(&connection).await.unwrap_err();
        Operation::Put(block).run(&connection).await.unwrap();
        Operation::Get(name).run(&connection).await.unwrap();
        Operation::Miss(name).run(&connection).await.unwrap_err();
        connection.close().await;
    }
}
