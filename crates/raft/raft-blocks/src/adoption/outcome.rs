//! The results of an adoption, including the blocks that it skipped.

use core::fmt;
use std::io;

use cid::Cid;
use parking_lot::Mutex;
use tracing::warn;

/// The result of [`BlockNode::adopt`](crate::BlockNode::adopt).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BlockAdoptionOutcome {
    /// The number of newly adopted blocks: those that hadn't been put or adopted through
    /// [`BlockNode`](crate::BlockNode) before.
    pub added: usize,
    /// The number of replicated blocks of which no member has an intact copy, such as damaged files.
    /// [`CidBlocks::list_missing`](crate::CidBlocks::list_missing) lists them.
    pub lost: usize,
}

/// An adoption that has skipped some blocks, and replicated all others. See
/// [`BlockError::partial_adoption`](crate::BlockError::partial_adoption).
#[derive(Debug)]
#[non_exhaustive]
pub struct PartialAdoption {
    /// The result for the blocks that weren't skipped.
    pub adopted: BlockAdoptionOutcome,
    /// The number of skipped blocks and of errors in the listing. One such error may stand for many blocks.
    pub skipped: usize,
    /// The errors for the first 20 skipped blocks. Every error, including these, is also logged as the warning
    /// `block_not_adopted`.
    pub errors: Vec<io::Error>,
}

impl fmt::Display for PartialAdoption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "adopted {} new blocks, but skipped {}", self.adopted.added, self.skipped)?;
        let mut separator = ":";
        for error in &self.errors {
            write!(f, "{separator} {error}")?;
            separator = ";";
        }
        match self.skipped.saturating_sub(self.errors.len()) {
            0 => Ok(()),
            more => write!(f, "; and {more} more"),
        }
    }
}

impl core::error::Error for PartialAdoption {}

/// The blocks that a running adoption has skipped.
#[derive(Default)]
pub(crate) struct SkippedBlocks(Mutex<SkipReasons>);

#[derive(Default)]
struct SkipReasons {
    count: usize,
    first: Vec<io::Error>,
    /// The error that made the adoption stop reading the store's listing.
    fatal: Option<io::Error>,
}

impl SkippedBlocks {
    /// Yields the CIDs of `listing`, and records its errors as skipped blocks. Stops after many consecutive errors,
    /// since a broken cursor may never end.
    pub(crate) fn without_errors(
        &self,
        mut listing: impl Iterator<Item = io::Result<Cid>> + Send,
    ) -> impl Iterator<Item = Cid> + Send {
        core::iter::from_fn(move || {
            for _ in 0..ERRORS_IN_A_ROW_MAX {
                match listing.next()? {
                    Ok(cid) => return Some(cid),
                    Err(error) => self.add(error),
                }
            }
            listing.next()?.map_err(|error| self.0.lock().fatal = Some(error)).ok()
        })
    }

    pub(crate) fn add(&self, error: io::Error) {
        warn!(%error, "block_not_adopted");
        let mut reasons = self.0.lock();
        reasons.count += 1;
        if reasons.first.len() < ERRORS_MAX {
            reasons.first.push(error);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        let reasons = self.0.lock();
        reasons.count == 0 && reasons.fatal.is_none()
    }

    /// Fails if anything was skipped, so that no caller mistakes a partial adoption for a complete one.
    pub(crate) fn into_result(self, adopted: BlockAdoptionOutcome) -> io::Result<BlockAdoptionOutcome> {
        let reasons = self.0.into_inner();
        if let Some(error) = reasons.fatal {
            return Err(error);
        }
        let Some(kind) = reasons.first.first().map(io::Error::kind) else { return Ok(adopted) };
        Err(io::Error::new(kind, PartialAdoption { adopted, skipped: reasons.count, errors: reasons.first }))
    }
}

const ERRORS_MAX: usize = 20;
const ERRORS_IN_A_ROW_MAX: usize = 1_000;
