//! The commands for the expiry of pins, and for references that keep versions.

use blockraft_types::{NodeId, Position};
use serde::{Deserialize, Serialize};

use crate::pins::label::Label;
use crate::pins::pin_id::PinId;

/// The outcome is `Done`, unless a variant says otherwise. Times are milliseconds since 1970.
///
/// The order of the variants belongs to the format of a batch: new variants come last.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LifetimeCommand {
    /// Record a voter's wall clock in the current [round](crate::ClockReports), or in a new one. Needs no turn.
    ReportClock {
        /// The voter.
        node: NodeId,
        /// Its time.
        time: u64,
    },
    /// End the round of reports. Needs no turn.
    ForgetClocks,
    /// Release a pin that is due for a majority. The outcome is `PinReleasing`, or else `PinAbsent`. Needs no turn.
    Expire {
        /// The pin.
        pin: PinId,
        /// The round, which must still last.
        round: Position,
        /// The voters and the outgoing voters during the round. The log lacks a group's first configuration.
        voters: [Vec<NodeId>; 2],
    },
    /// Set the number of [versions](crate::ReferenceRetention) of a reference. `NotAllowed` for an unfit name or number.
    Keep {
        /// The reference.
        name: Label,
        /// The number; 0 for none.
        versions: u8,
    },
    /// Record that a member serves a reference as a site. `NotAllowed` for an unfit name.
    Serve {
        /// The reference.
        name: Label,
        /// The member.
        node: NodeId,
    },
    /// Take back [`Serve`](Self::Serve). The versions stay.
    StopServing {
        /// The reference.
        name: Label,
        /// The member.
        node: NodeId,
    },
}
