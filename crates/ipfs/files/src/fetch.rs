//! Fetches the blocks that a read needs, all at once.

use blockraft_blocks::{Block, Cid, Multihash};
use thiserror::Error;

use crate::access::{BlockAccess, BlockAccessError};
use crate::dag::step::Step;

/// Why a needed block couldn't be fetched.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum FetchError {
    /// A block is absent.
    #[error("the DAG is incomplete")]
    Absent(#[source] AbsentBlock),
    /// The blocks can't be read.
    #[error(transparent)]
    Access(#[from] BlockAccessError),
}

/// A linked block that the store lacks.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("block {cid} is absent")]
pub struct AbsentBlock {
    /// The block.
    pub cid: Cid,
}

/// Fetches the blocks of `cids`. Readers never ask for identity CIDs.
///
/// Only the first block must be present. A later block that is absent is reported once the read needs it.
pub(crate) async fn fetch<A: BlockAccess + ?Sized>(access: &A, cids: &[Cid]) -> Result<Vec<Block>, FetchError> {
    let names: Vec<Multihash> = cids.iter().filter_map(|cid| cid.multihash().copied()).collect();
    let blocks = access.get_blocks(&names).await?;
    match (cids.first(), blocks.first()) {
        (Some(cid), None | Some(None)) => Err(FetchError::Absent(AbsentBlock { cid: cid.clone() })),
        _ => Ok(blocks.into_iter().flatten().collect()),
    }
}

/// Drives a sans-I/O reader to its next result: calls `step`, and fetches and supplies the blocks that it requests.
pub(crate) async fn drive<A, M, T, E, F>(
    access: &A,
    machine: &mut M,
    step: impl Fn(&mut M) -> Result<Step<T>, E>,
    give: impl Fn(&mut M, &Block),
) -> Result<T, F>
where
    A: BlockAccess + ?Sized,
    F: From<FetchError> + From<E>,
{
    loop {
        match step(machine)? {
            Step::Ready(result) => return Ok(result),
            Step::Need(cids) => fetch(access, &cids).await?.iter().for_each(|block| give(machine, block)),
        }
    }
}
