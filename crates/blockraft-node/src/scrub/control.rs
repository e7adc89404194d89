//! The scrub for a node's owner: policy, status, checkpoints, and passes on request.

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_member::consistency::Consistency;
use futures::stream::{self, StreamExt, TryStreamExt};

use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::scrub::checkpoint::ScrubCheckpoint;
use crate::scrub::copies::Depth;
use crate::scrub::state::{ScrubPolicy, ScrubStatus, Verdict, now};

impl Node {
    /// Sets how often and how fast this node hashes its blocks. Before the first call, no pass is periodic.
    pub fn set_scrub_policy(&self, policy: ScrubPolicy) {
        self.shared.reader.scrub.send_modify(|state| state.policy = policy);
    }

    /// The progress and the findings of the scrub.
    #[must_use]
    pub fn scrub_status(&self) -> ScrubStatus {
        self.shared.reader.scrub.borrow().status()
    }

    /// Up to 1,024 blocks without a good copy here, for which no peer has sent one so far.
    ///
    /// The node keeps asking. A block leaves the list soon after it is repaired, put again or deleted.
    #[must_use]
    pub fn unrepairable_blocks(&self) -> Vec<Multihash> {
        self.shared.reader.scrub.borrow().kept.unrepairable.iter().copied().collect()
    }

    /// The state to store every few seconds and after a stop, for [`resume_scrub`](Self::resume_scrub).
    #[must_use]
    pub fn scrub_checkpoint(&self) -> ScrubCheckpoint {
        self.shared.reader.scrub.borrow().kept.clone()
    }

    /// Goes on where an earlier process stopped. Call this method before setting the policy.
    pub fn resume_scrub(&self, checkpoint: ScrubCheckpoint) {
        self.shared.reader.scrub.send_modify(|state| state.resume(checkpoint));
    }

    /// A full pass at the caller's pace, without the policy's rate. Dropping the run ends the pass.
    pub fn scrub_now(&self) -> ScrubRun {
        ScrubRun { node: self.clone(), begun: now(), checked: 0, after: None, has_ended: false }
    }
}

/// A pass on request.
#[derive(Debug)]
#[must_use = "a run does nothing until `step` is awaited"]
pub struct ScrubRun {
    node: Node,
    begun: u64,
    checked: u64,
    after: Option<Multihash>,
    has_ended: bool,
}

/// The result of a step of a [`ScrubRun`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScrubStep {
    /// The blocks that the step checked.
    pub checked: u64,
    /// The bad copies that are whole now.
    pub repaired: u64,
    /// The blocks that still have no good copy here.
    pub unrepairable: Vec<Multihash>,
}

impl ScrubRun {
    /// Checks and repairs up to 1,000 further blocks; `None` after the last step.
    ///
    /// # Errors
    /// As [`Node::list`]. After an error or a cancellation, the next call repeats the step.
    pub async fn step(&mut self) -> Result<Option<ScrubStep>, ReadError> {
        if self.has_ended {
            return Ok(None);
        }
        let copies = &*self.node.shared.copies;
        let page = self.node.list(self.after, LIST_LIMIT_MAX, Consistency::default()).await?.value;
        let (mut rest, mut checks) = (page.entries.as_slice(), Vec::new());
        while !rest.is_empty() {
            let (batch, behind) = Depth::Hash.batch(rest);
            checks.push(copies.check(batch, Depth::Hash));
            rest = behind;
        }
        let bad = stream::iter(checks).buffered(SIDE_BY_SIDE).try_concat().await?;
        let repair = |name: Multihash| async move {
            copies.reader.scrub.send_modify(|state| state.found_if_room(name));
            (name, copies.repair(name).await)
        };
        let mut repairs = stream::iter(bad).map(repair).buffer_unordered(SIDE_BY_SIDE);
        let mut step = ScrubStep { checked: page.entries.len() as u64, ..ScrubStep::default() };
        while let Some((name, verdict)) = repairs.next().await {
            match verdict? {
                Verdict::Whole => step.repaired += 1,
                Verdict::Bad => step.unrepairable.push(name),
                Verdict::Deleted => {}
            }
        }
        step.unrepairable.sort_unstable();
        self.checked += step.checked;
        (self.after, self.has_ended) = (page.next, page.next.is_none());
        if self.has_ended {
            copies.reader.scrub.send_modify(|state| state.note_full_pass((self.begun, now()), self.checked));
        }
        Ok(Some(step))
    }
}

/// Batches or repairs of a run at once.
const SIDE_BY_SIDE: usize = 8;
