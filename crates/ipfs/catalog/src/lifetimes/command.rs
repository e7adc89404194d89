//! The commands for pin expiry, and for retaining the recent versions of a reference.

use blockraft_types::{NodeId, Position};
use serde::{Deserialize, Serialize};

use crate::pins::label::Label;
use crate::pins::pin_id::PinId;

/// A command for pin expiry or version retention. The outcome is `Done`, unless a variant says otherwise. Times are
/// milliseconds since 1970.
///
/// The order of the variants is part of the batch format: add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LifetimeCommand {
    /// Record a voter's wall clock in the current [round](crate::ClockReports), or in a new one. Needs no request id.
    ReportClock {
        /// The voter that reports its clock.
        node: NodeId,
        /// The voter's wall clock time.
        time: u64,
    },
    /// Discard the recorded clock reports, which ends the current round of reporting. Needs no request id.
    ForgetClocks,
    /// Release a pin that has expired according to the clocks of a majority of the voters. The outcome is
    /// `PinReleasing`, or `PinAbsent` if no pin is released. Needs no request id.
    Expire {
        /// The pin.
        pin: PinId,
        /// The round of clock reports on which the expiry is based. The pin isn't released if that round has ended.
        round: Position,
        /// The voters and the outgoing voters during the round of clock reports. They are included in the command
        /// because the log doesn't contain a group's initial configuration.
        voters: [Vec<NodeId>; 2],
    },
    /// Set how many [versions](crate::ReferenceRetention) of a reference stay pinned. The outcome is `NotAllowed` for
    /// an invalid name or number.
    Keep {
        /// The name of the reference.
        name: Label,
        /// The number of versions to retain; 0 for none.
        versions: u8,
    },
    /// Record that a member serves a reference's target as a website. The outcome is `NotAllowed` for an invalid name.
    Serve {
        /// The name of the reference whose target is served.
        name: Label,
        /// The member that serves the website.
        node: NodeId,
    },
    /// Undo [`Serve`](Self::Serve). The retained versions stay.
    StopServing {
        /// The name of the reference whose target is no longer served.
        name: Label,
        /// The member that stops serving the website.
        node: NodeId,
    },
}
