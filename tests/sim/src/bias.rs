//! The bias of a run towards a situation that needs several rare events at once.
//!
//! Most runs draw all of their parameters evenly. A bias is drawn from a random sequence of its own, and
//! [`RunParameters`](crate::parameters::RunParameters) applies it on top of the other draws, so runs without a bias
//! stay the same.

use crate::fault::{Fault, Faults};
use crate::rng::SeededRng;

/// A situation made likely in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScenarioBias {
    Nowhere,
    /// A node's log is so slow that leases outlive the grace period of their blocks.
    Leases,
    /// Nodes campaign at the same time, responses are duplicated, and leaders fail early.
    Elections,
    /// Members change all the time.
    Members,
    /// Blocks ride in a log that is compacted long before the stores have written them, and all nodes lose their power.
    Inlines,
    /// Busy clients read and delete the same few blocks, also through nodes that are cut off.
    Reads,
}

impl ScenarioBias {
    pub(crate) fn draw(rng: &mut SeededRng) -> Self {
        match rng.below(1_000) {
            0..80 => Self::Leases,
            80..200 => Self::Elections,
            200..300 => Self::Members,
            300..330 => Self::Inlines,
            330..390 => Self::Reads,
            _ => Self::Nowhere,
        }
    }

    /// The faults of the run, based on the drawn faults.
    pub(crate) const fn faults(self, drawn: Faults) -> Faults {
        match self {
            Self::Nowhere | Self::Leases => drawn,
            Self::Elections => drawn.with(Fault::Duplication).with(Fault::Hunt),
            Self::Members => drawn.with(Fault::Members),
            Self::Reads => Faults::NONE.with(Fault::Partition).with(Fault::Pause).with(Fault::Straggling),
            Self::Inlines => drawn.with(Fault::PowerCutAll),
        }
    }

    /// The fault that strikes as often as all others together, if any.
    pub(crate) const fn favourite(self) -> Option<Fault> {
        match self {
            Self::Nowhere | Self::Leases => None,
            Self::Elections => Some(Fault::Hunt),
            Self::Members => Some(Fault::Members),
            Self::Reads => Some(Fault::Partition),
            Self::Inlines => Some(Fault::PowerCutAll),
        }
    }
}
