//! Checks read responses against the requested consistency.

use blockraft_blocks::Multihash;
use blockraft_catalog::BlockRowPage;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_types::{LogIndex, Position};

use crate::invariant::{Invariant, Verdict, demand};
use crate::oracle::{Oracle, Presence};
use crate::time::Time;

/// A read response, with the facts to check it against.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ReadResponse {
    pub(crate) name: Multihash,
    pub(crate) consistency: Consistency,
    pub(crate) position: Position,
    pub(crate) presence: Presence,
    /// The highest index of any response before the request.
    pub(crate) min_index: LogIndex,
    /// All reads except `Local` must reflect deletes acknowledged before this moment.
    pub(crate) not_before: Time,
}

impl ReadResponse {
    pub(crate) fn check(&self, oracle: &Oracle) -> Verdict {
        let Self { name, consistency, position, presence, min_index, not_before } = *self;
        let there = oracle.presence_at(&name, position.index);
        let said = |what: &str| {
            (
                Invariant::ReadsAreTrue,
                format!("{consistency:?} read of {name} said {presence:?} as of {position}, but {what}"),
            )
        };
        if there != presence {
            return Err(said("that isn't how it was"));
        }
        match (consistency, presence) {
            (Consistency::Local, _) => Ok(()),
            (Consistency::Linearizable, _) => demand(position.index >= min_index, Invariant::ReadsAreTrue, || {
                said(&format!("{min_index} was acknowledged before")).1
            }),
            (Consistency::Confirmed { at_least }, Presence::Absent) => {
                let min_index = min_index.max(at_least.index);
                demand(position.index >= min_index, Invariant::ReadsAreTrue, || {
                    said(&format!("{min_index} was acknowledged before")).1
                })
            }
            (Consistency::Confirmed { at_least }, Presence::Present) => {
                demand(at_least.index <= position.index, Invariant::ReadsAreTrue, || {
                    said("the client had seen more").1
                })?;
                // Any response may miss writes acknowledged after the request.
                let known = oracle.acknowledged_before(not_before).min(min_index);
                demand(
                    position.index >= known || oracle.was_present_since(&name, known),
                    Invariant::ReadsAreTrue,
                    || said(&format!("its delete was acknowledged by {known}, long before")).1,
                )
            }
        }
    }
}

/// A response about all blocks, with the facts to check it against.
#[derive(Clone, Debug)]
pub(crate) struct SurveyResponse {
    pub(crate) consistency: Consistency,
    pub(crate) position: Position,
    /// The highest index of any response before the request.
    pub(crate) min_index: LogIndex,
    pub(crate) survey: Survey,
}

/// The content of a response about all blocks.
#[derive(Clone, Debug)]
pub(crate) enum Survey {
    Page { after: Option<Multihash>, page: BlockRowPage },
    Count { blocks: u64, bytes: u64 },
}

impl SurveyResponse {
    pub(crate) fn check(&self, oracle: &Oracle) -> Verdict {
        let Self { consistency, position, min_index, survey } = self;
        let min_index = match consistency {
            Consistency::Local => LogIndex::ZERO,
            Consistency::Confirmed { at_least } => at_least.index.max(*min_index),
            Consistency::Linearizable => *min_index,
        };
        demand(position.index >= min_index, Invariant::ReadsAreTrue, || {
            format!("{survey:?} was said as of {position}, but {min_index} was acknowledged before")
        })?;
        match survey {
            Survey::Page { after, page } => {
                let said = page.rows.iter().map(|(name, _)| *name);
                demand(oracle.page(position.index, *after, page.next).eq(said), Invariant::ReadsAreTrue, || {
                    format!("a page behind {after:?} was {page:?} as of {position}, and that isn't how it was")
                })
            }
            Survey::Count { blocks, bytes } => {
                let counted = oracle.count(position.index);
                demand(counted == (*blocks, *bytes), Invariant::ReadsAreTrue, || {
                    format!(
                        "{blocks} blocks of {bytes} bytes were counted as of {position}, and there were {counted:?}"
                    )
                })
            }
        }
    }
}
