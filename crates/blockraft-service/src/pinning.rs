//! Outcomes of pins, and the words of the protocol for those of the catalog.

use core::error::Error;
use core::time::Duration;

use blockraft_catalog::{self as catalog, Lack, PinMode};
use blockraft_node::{Outcome, PinError, Pinning, WriteError};
use blockraft_types::Position;
use blockraft_wire::client::graph::{MISSING_MAX, PinExtent, REASON_BYTES_MAX, Vertex};
use blockraft_wire::client::{GraphAnswer, Refusal};

use crate::operations::{unread, unwritten};
use crate::served::Served;

/// The answer to a request for a pin.
pub(crate) fn pinned(served: &Served, done: Result<Pinning, PinError>) -> Result<(Position, GraphAnswer), Refusal> {
    let at = || served.node.status().last_applied();
    let error = match done {
        Ok(Pinning::Done(written)) => {
            let already = written.outcome == Outcome::AlreadyPinned;
            return Ok((written.position, GraphAnswer::Pinned { already }));
        }
        Ok(Pinning::GoesOn { position }) => return Ok((position, GraphAnswer::PinGoesOn)),
        Err(error) => error,
    };
    match error {
        PinError::Incomplete { missing, position } => {
            let absent = missing.into_iter().filter(|missing| missing.lack == Lack::Block);
            let missing: Vec<Vertex> = absent.map(|missing| told(missing.vertex)).take(MISSING_MAX).collect();
            // Everything came in the meantime.
            let answer =
                if missing.is_empty() { GraphAnswer::PinGoesOn } else { GraphAnswer::PinIncomplete { missing } };
            Ok((position, answer))
        }
        PinError::Write(error) => undone(served, &error),
        PinError::Read(error) => Err(unread(served, &error)),
        error => Ok((at(), GraphAnswer::PinRefused { reason: sentence(&error) })),
    }
}

/// The answer to a write that needs all members to run a recent release.
pub(crate) fn undone(served: &Served, error: &WriteError) -> Result<(Position, GraphAnswer), Refusal> {
    match error {
        WriteError::MemberTooOld { node } => {
            Ok((served.node.status().last_applied(), GraphAnswer::MemberTooOld { node: *node }))
        }
        error => Err(unwritten(served, error)),
    }
}

/// The error with its causes, cut to the length that an answer may have.
fn sentence(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    let end = (0..=REASON_BYTES_MAX.min(text.len())).rev().find(|end| text.is_char_boundary(*end));
    text.truncate(end.unwrap_or_default());
    text
}

pub(crate) const fn vertex(root: Vertex) -> catalog::Vertex {
    catalog::Vertex { multihash: root.multihash, codec: root.codec }
}

pub(crate) const fn told(vertex: catalog::Vertex) -> Vertex {
    Vertex { multihash: vertex.multihash, codec: vertex.codec }
}

pub(crate) const fn mode_of(extent: PinExtent) -> PinMode {
    match extent {
        PinExtent::Direct => PinMode::Direct,
        PinExtent::Recursive => PinMode::Recursive,
    }
}

pub(crate) const fn extent_of(mode: PinMode) -> PinExtent {
    match mode {
        PinMode::Direct => PinExtent::Direct,
        PinMode::Recursive => PinExtent::Recursive,
    }
}

/// How long a request reads links; the client asks again.
pub(crate) const PIN_TIME_MAX: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use core::fmt;

    use super::{REASON_BYTES_MAX, sentence};

    #[derive(Debug)]
    struct Long;

    impl fmt::Display for Long {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str(&"ä".repeat(REASON_BYTES_MAX))
        }
    }

    impl core::error::Error for Long {}

    #[test]
    fn a_long_reason_is_cut_between_letters() {
        let said = sentence(&Long);
        assert_eq!((said.len(), said.chars().all(|letter| letter == 'ä')), (REASON_BYTES_MAX, true));
    }
}
