//! The selection of commands that share a log entry.
//!
//! A batch is accepted or refused as a whole, and a leader with a full disk refuses puts. Puts therefore never share a
//! batch with other commands: a refusal would also hit the deletes that free space, and the commands that open the
//! sessions of puts. Only [`RequestCommand::PinLeaf`] and [`RequestCommand::CommitFolders`] are batched with puts,
//! because each follows the puts of its blocks. Bucket commands are batched separately because they are exempt from
//! checks that stop other writes, and so is [`RequestCommand::RaiseVersion`] because a leader may refuse it if a member
//! runs too old a release.

use blockraft_catalog::batch::{BatchBuilder, BatchLimits, BatchPushError};
use blockraft_catalog::{AnyCommand, Command, DagCommand, Request, RequestCommand};
use bytes::Bytes;

use crate::member::config::NodeLimits;

/// A command that waits to be batched into an entry, and the receiver of its result.
#[derive(Clone, Debug)]
pub struct QueuedCommand<T> {
    /// The command.
    pub request: Request,
    /// The receiver of the result.
    pub requester: T,
}

/// A batch, ready to be proposed.
#[derive(Clone, Debug)]
pub struct ReadyBatch<T> {
    /// The body of the entry.
    pub body: Bytes,
    /// The receivers of the commands' results, in order.
    pub requesters: Vec<T>,
    /// The requesters of commands that were rejected because they can't fit in any batch.
    pub refused: Vec<T>,
}

/// A class of commands that may share a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BatchKind {
    Put,
    Raise,
    Cold,
    Other,
}

/// Moves commands from `gathered` into a new batch until it is full. Takes only commands of the same `BatchKind` as the
/// first.
pub fn fill<T>(gathered: &mut Vec<QueuedCommand<T>>, limits: BatchLimits) -> ReadyBatch<T> {
    let kind = |submission: &QueuedCommand<T>| match submission.request.command {
        AnyCommand::Basic(Command::Put { .. })
        | AnyCommand::Dag(DagCommand::Request(RequestCommand::CommitFolders(_))) => BatchKind::Put,
        AnyCommand::Dag(DagCommand::Request(ref command)) if command.pins_leaf() => BatchKind::Put,
        AnyCommand::Dag(DagCommand::Request(RequestCommand::RaiseVersion(_))) => BatchKind::Raise,
        AnyCommand::Dag(DagCommand::Cold(_)) => BatchKind::Cold,
        _ => BatchKind::Other,
    };
    let first = gathered.first().map(kind);
    let mut batch = BatchBuilder::new(limits);
    let mut requesters = Vec::with_capacity(gathered.len());
    let mut refused = Vec::new();
    let mut submissions = core::mem::take(gathered).into_iter();
    while let Some(submission) = submissions.next() {
        if Some(kind(&submission)) != first {
            gathered.push(submission);
            continue;
        }
        match batch.push(submission.request.clone()) {
            Ok(()) => requesters.push(submission.requester),
            Err(BatchPushError::Full) => {
                gathered.push(submission);
                gathered.extend(submissions);
                break;
            }
            Err(_) => refused.push(submission.requester),
        }
    }
    ReadyBatch { body: batch.finish(), requesters, refused }
}

/// The limits for the batches of a node: the catalog's defaults, with the node's limit for inlined blocks.
#[must_use]
pub fn limits(limits: &NodeLimits) -> BatchLimits {
    BatchLimits { inline_bytes_max: limits.inline_bytes_max as usize, ..BatchLimits::default() }
}

#[cfg(test)]
mod tests;
