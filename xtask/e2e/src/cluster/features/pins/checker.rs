//! Checks the responses of clients that pin and unpin the same root at once.
//!
//! Pinning has several steps, so pins aren't linearizable: a removal that overlaps a pin request permits both states.

use anyhow::{Result, bail};

/// A request about the root. Times come from a counter that all clients share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Operation {
    pub(crate) request: Request,
    pub(crate) invoked: u64,
    /// `u64::MAX` for an unknown outcome, since the request may take effect at any later time.
    pub(crate) returned: u64,
    pub(crate) outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// Uploads the file and pins it.
    Add(Pin),
    /// Uploads the file without a pin.
    Put,
    /// Disconnects before the end of an upload.
    Disconnect,
    /// Pins the root, whether or not the blocks are present.
    Pin(Pin),
    Unpin(Filter),
    /// Asks for a complete pin.
    List(Filter),
    Read,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Done,
    NotPinned,
    BlockMissing,
    /// The pin was removed before it was complete.
    Cancelled,
    Unknown,
}

/// A recursive pin. Each CID version and each name makes a separate one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Pin {
    pub(crate) version: cid::Version,
    pub(crate) is_named: bool,
}

/// `None` matches every pin.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Filter {
    pub(crate) version: Option<cid::Version>,
    pub(crate) is_named: Option<bool>,
}

pub(crate) fn check(history: &[Operation]) -> Result<()> {
    for seen in history {
        let complaint = match (seen.request, seen.outcome) {
            (Request::List(filter) | Request::Unpin(filter), Outcome::NotPinned) => {
                must_exist(history, filter, seen).then_some("an acknowledged pin is missing")
            }
            (Request::List(filter), Outcome::Done) => {
                (!may_exist(history, filter, seen)).then_some("a pin exists without a request, or after its removal")
            }
            (Request::Add(_), Outcome::BlockMissing) => Some("an upload lost a block before it was pinned"),
            (Request::Read | Request::Pin(_), Outcome::BlockMissing) => {
                must_exist(history, Filter::default(), seen).then_some("a pinned file lacks a block")
            }
            (Request::Add(pin) | Request::Pin(pin), Outcome::Cancelled) => {
                let is_explained = history.iter().any(|other| may_remove(other, pin, seen.invoked, seen.returned));
                (!is_explained).then_some("a pin was cancelled without a removal")
            }
            _ => None,
        };
        if let Some(complaint) = complaint {
            bail!("{complaint}: {seen:?}");
        }
    }
    Ok(())
}

/// Whether a list after all of `history` may have `found` for `filter`.
pub(crate) fn may_end_with(history: &[Operation], filter: Filter, found: Outcome) -> bool {
    let last = Operation { request: Request::List(filter), invoked: END, returned: END, outcome: found };
    if found == Outcome::Done { may_exist(history, filter, &last) } else { !must_exist(history, filter, &last) }
}

/// Whether a matching pin was acknowledged before `seen`, and can't have been removed until `seen` returned.
fn must_exist(history: &[Operation], filter: Filter, seen: &Operation) -> bool {
    pin_requests(history, filter).any(|(request, pin)| {
        request.outcome == Outcome::Done
            && request.returned < seen.invoked
            && !history.iter().any(|other| may_remove(other, pin, request.invoked, seen.returned))
    })
}

/// Whether a matching pin was requested, and no removal lies entirely between that request and `seen`.
fn may_exist(history: &[Operation], filter: Filter, seen: &Operation) -> bool {
    pin_requests(history, filter).any(|(request, pin)| {
        let is_between = |other: &Operation| request.returned < other.invoked && other.returned < seen.invoked;
        request.invoked < seen.returned && !history.iter().any(|other| unpins(other, pin) && is_between(other))
    })
}

fn pin_requests(history: &[Operation], filter: Filter) -> impl Iterator<Item = (&Operation, Pin)> {
    history.iter().filter_map(move |operation| {
        let (Request::Add(pin) | Request::Pin(pin)) = operation.request else { return None };
        filter.matches(pin).then_some((operation, pin))
    })
}

fn may_remove(operation: &Operation, pin: Pin, from: u64, to: u64) -> bool {
    let overlaps = from < operation.returned && operation.invoked < to;
    unpins(operation, pin) && operation.outcome != Outcome::NotPinned && overlaps
}

fn unpins(operation: &Operation, pin: Pin) -> bool {
    matches!(operation.request, Request::Unpin(filter) if filter.matches(pin))
}

impl Filter {
    pub(crate) const fn of_name(is_named: bool) -> Self {
        Self { version: None, is_named: Some(is_named) }
    }

    pub(crate) const fn of_version(version: cid::Version) -> Self {
        Self { version: Some(version), is_named: None }
    }

    fn matches(self, pin: Pin) -> bool {
        self.version.is_none_or(|version| version == pin.version)
            && self.is_named.is_none_or(|is_named| is_named == pin.is_named)
    }
}

/// After every response, and before the effect of a request with an unknown outcome is certain.
const END: u64 = u64::MAX - 1;

#[cfg(test)]
mod tests;
