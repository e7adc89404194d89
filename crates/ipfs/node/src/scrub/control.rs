//! A manually requested scrub pass, which the caller runs step by step.

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::ScrubCursor;
use futures::stream::{StreamExt, TryStreamExt};
use futures::{FutureExt, stream};

use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::scrub::copies::{CopyCheckDepth, first_batch, hash_cost};
use crate::scrub::state::{BlockCopyHealth, now};

/// A manually requested scrub pass.
#[derive(Debug)]
#[must_use = "a run does nothing until `step` is awaited"]
pub struct ScrubRun {
    pub(crate) node: Node,
    pub(crate) cursor: Option<ScrubCursor>,
}

/// The result of a step of a [`ScrubRun`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScrubStep {
    /// The number of blocks that the step checked.
    pub checked: u64,
    /// The number of bad copies that were repaired.
    pub repaired: u64,
    /// The blocks that still have no good copy here.
    pub unrepairable: Vec<Multihash>,
}

impl ScrubRun {
    /// How far the scrub pass has progressed; `None` after the last step.
    #[must_use]
    pub const fn cursor(&self) -> Option<ScrubCursor> {
        self.cursor
    }

    /// Checks and repairs up to 1,000 further blocks, fewer if they are large or bad; `None` after the last step.
    ///
    /// Packs in a bucket are checked for presence and length, and not read.
    ///
    /// # Errors
    /// As [`Node::list`]. After an error or a cancellation, the next call repeats the step. If the bucket fails, the run
    /// checks all local copies first, and then keeps failing with [`ReadError::Bucket`]: begin another run.
    pub async fn step(&mut self) -> Result<Option<ScrubStep>, ReadError> {
        let Some(mut cursor) = self.cursor else { return Ok(None) };
        let copies = &*self.node.shared.copies;
        if cursor.after.is_none() {
            copies.packs.begin_pass();
            let files = copies.reader.scrub.borrow().files.clone();
            if let Some(files) = files {
                files.check().await.map_err(|what| ReadError::Storage { what })?;
            }
        }
        let page = self.node.list(cursor.after, LIST_LIMIT_MAX, Consistency::default()).await?.value;
        if cursor.begun != INCOMPLETE {
            let names = page.entries.iter().map(|(name, _)| *name).collect();
            if !copies.packs.check(&copies.reader, &self.node.shared.writer, names).boxed().await? {
                cursor.begun = INCOMPLETE;
            }
        } else if page.entries.is_empty() {
            return Err(copies.packs.failure());
        }
        let mut rest = page.entries.as_slice();
        let mut checks = Vec::new();
        let mut bytes = 0;
        while !rest.is_empty() && bytes < STEP_BYTES {
            let (batch, behind) = first_batch(rest);
            checks.push(async move { copies.check(batch, CopyCheckDepth::Hash).await.map(|bad| (batch.len(), bad)) });
            bytes += batch.iter().map(|(_, row)| hash_cost(row)).sum::<u64>();
            rest = behind;
        }
        let mut checks = stream::iter(checks).buffered(CONCURRENCY);
        let mut checked = 0;
        let mut bad = Vec::new();
        while bad.len() < STEP_REPAIRS
            && let Some((blocks, found)) = checks.try_next().await?
        {
            checked += blocks;
            bad.extend(found);
        }
        drop(checks);
        let repair = |name: Multihash| async move {
            copies.reader.scrub.send_modify(|state| state.record_if_capacity(name));
            (name, copies.repair(name).await)
        };
        let mut repairs = stream::iter(bad).map(repair).buffer_unordered(STEP_REPAIRS);
        let mut step = ScrubStep { checked: checked as u64, ..ScrubStep::default() };
        while let Some((name, verdict)) = repairs.next().await {
            match verdict? {
                BlockCopyHealth::Whole => step.repaired += 1,
                BlockCopyHealth::Bad => step.unrepairable.push(name),
                BlockCopyHealth::Deleted => {}
            }
        }
        step.unrepairable.sort_unstable();
        let (done, rest) = page.entries.split_at(checked);
        cursor.checked = cursor.checked.saturating_add(step.checked);
        // If some packs couldn't be checked, don't end the pass here. The next step reports the failure, so that this
        // step's findings aren't lost.
        let may_end = rest.is_empty() && cursor.begun != INCOMPLETE;
        cursor.after = if may_end { page.next } else { done.last().map(|(name, _)| *name) };
        self.cursor = cursor.after.is_some().then_some(cursor);
        if self.cursor.is_none() {
            copies.reader.scrub.send_modify(|state| state.note_full_pass((cursor.begun, now()), cursor.checked));
        }
        Ok(Some(step))
    }
}

/// A marker that replaces the start time in the cursor of a pass that couldn't check all packs. The wire format has no
/// separate field for that.
const INCOMPLETE: u64 = u64::MAX;

/// A step ends with the batch that reaches `STEP_BYTES` of hashing cost or `STEP_REPAIRS` bad copies. Steps are kept
/// short because a client waits for each one.
const STEP_BYTES: u64 = 64 << 20;
const STEP_REPAIRS: usize = 48;

/// The number of batches that a run checks concurrently.
const CONCURRENCY: usize = 8;
