//! Requests that set and remove pins.

use core::error::Error;

use blockraft_catalog::{self as catalog, PinRoot};
use blockraft_node::{Outcome, PinError, PinOptions, Pinning, UnpinOptions, WriteError};
use blockraft_protocol::client::dag::{DagNodeId, MISSING_MAX, REASON_BYTES_MAX};
use blockraft_protocol::client::{DagResult, Refusal};
use blockraft_types::{Position, RequestId};

use crate::native::operations::{unread, unwritten};
use crate::native::served_node::ServedNode;

pub(crate) type DagOperationOutcome = Result<(Position, DagResult), Refusal>;

pub(crate) async fn add(
    served: &ServedNode,
    request_id: RequestId,
    root: PinRoot,
    options: &PinOptions,
) -> DagOperationOutcome {
    added(served, served.node.pin_set().add_in(Some(request_id), root, options).await)
}

pub(crate) fn added(served: &ServedNode, pinning: Result<Pinning, PinError>) -> DagOperationOutcome {
    match pinning {
        Ok(Pinning::Done(written)) => {
            Ok((written.position, DagResult::Pinned { already: written.outcome == Outcome::AlreadyPinned }))
        }
        Ok(Pinning::GoesOn { position }) => Ok((position, DagResult::PinGoesOn)),
        Err(error) => refused(served, error),
    }
}

pub(crate) async fn remove(
    served: &ServedNode,
    request_id: RequestId,
    root: PinRoot,
    options: &UnpinOptions,
) -> DagOperationOutcome {
    match served.node.pin_set().remove_in(Some(request_id), root, options).await {
        Ok(removed) => Ok((removed.position, DagResult::PinsRemoved { widest: removed.value })),
        Err(error) => refused(served, error),
    }
}

pub(crate) fn refused(served: &ServedNode, error: PinError) -> DagOperationOutcome {
    match error {
        PinError::Incomplete { missing, position } => {
            let missing = missing.iter().map(|missing| told(missing.dag_node)).take(MISSING_MAX).collect();
            Ok((position, DagResult::PinIncomplete { missing }))
        }
        PinError::Write(error) => write_failure_response(served, &error),
        PinError::Read(error) => Err(unread(served, &error)),
        error => Ok((served.node.status().last_applied(), DagResult::PinRefused { reason: sentence(&error) })),
    }
}

/// Converts a write error to a response. A member that is too old for the write gets a dedicated result; other errors
/// become refusals.
pub(crate) fn write_failure_response(
    served: &ServedNode,
    error: &WriteError,
) -> Result<(Position, DagResult), Refusal> {
    match error {
        WriteError::MemberTooOld { node } => {
            Ok((served.node.status().last_applied(), DagResult::MemberTooOld { node: *node }))
        }
        error => Err(unwritten(served, error)),
    }
}

/// Formats an error with its causes, truncated to the maximum length of a reason in a response.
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

pub(crate) const fn told(dag_node: catalog::DagNodeId) -> DagNodeId {
    DagNodeId { multihash: dag_node.multihash, codec: dag_node.codec }
}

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
