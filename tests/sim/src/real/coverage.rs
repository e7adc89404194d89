//! Derives coverage marks from the nodes' log events, messages and entries.

use blockraft_catalog::tiering::TieringChange;
use blockraft_catalog::{
    AnyCommand, Command, DagCommand, LifetimeCommand, Outcome, RecordedOutcome, RequestCommand, batch,
};
use blockraft_node_core::payloads::message::BulkTransferHeader;
use blockraft_types::Entry;
use blockraft_types::frames::node::{
    self, ForwardReply, ForwardResult, NodeMessage, ProposalRejection, ReadIndexReply,
};
use blockraft_types::frames::{FrameKind, frame};
use bytes::Bytes;

use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::event_queue::Frame;

/// For situations that show only in a node's trace events.
pub(super) fn of_event(name: &str) -> Option<CoveragePoint> {
    Some(match name {
        "batch_lacked_block" => CoveragePoint::BatchLacked,
        "batch_looked_up_again" => CoveragePoint::BatchLookedAgain,
        "fetched_group" => CoveragePoint::Fetched,
        "held_commit_notice" => CoveragePoint::NoticeHeld,
        "proposal_overwritten" => CoveragePoint::Overwritten,
        "range_read" => CoveragePoint::RangeRead,
        "read_became_stale" => CoveragePoint::Doubted,
        "read_without_round" => CoveragePoint::ReadWithoutRound,
        "repair_done" => CoveragePoint::Repaired,
        "waited_for_inlined_blocks" => CoveragePoint::InlineWaited,
        "waited_for_round" => CoveragePoint::WaitedForRound,
        _ => return None,
    })
}

/// For a frame that arrives during the node's start number `boot`.
pub(crate) fn of_frame(frame: &Frame, boot: u64) -> Option<CoveragePoint> {
    match frame {
        Frame::Transfer(bulk) => {
            let (header, _) = frame::decode(FrameKind::Exchange, bulk.header.clone()).ok()?;
            matches!(header, BulkTransferHeader::Fetched { .. }).then_some(CoveragePoint::Fetched)
        }
        Frame::Encoded(bytes) => match node::decode(bytes.clone()).ok()? {
            NodeMessage::ForwardReply(ForwardReply { ticket, .. })
            | NodeMessage::ReadIndexReply(ReadIndexReply { ticket, .. })
                if ticket.boot.0 != boot =>
            {
                Some(CoveragePoint::StaleTicket)
            }
            NodeMessage::ForwardReply(reply) => match reply.result {
                ForwardResult::Committed { .. } => Some(CoveragePoint::Forwarded),
                ForwardResult::NotProposed { reason: ProposalRejection::OtherTerm { .. }, .. } => {
                    Some(CoveragePoint::OtherTerm)
                }
                _ => None,
            },
            _ => None,
        },
    }
}

/// For a frame that forwards a command which only the leader's background tasks make.
pub(super) fn of_deposed_leader(frame: &Bytes) -> Option<CoveragePoint> {
    let NodeMessage::Forward(forward) = node::decode(frame.clone()).ok()? else { return None };
    batch::decode(&forward.commands).ok()?.into_iter().find_map(|request| match request.command {
        AnyCommand::Dag(DagCommand::Cold(command)) => matches!(
            command.change,
            TieringChange::Enqueue(..)
                | TieringChange::Condemn(..)
                | TieringChange::Forget(_)
                | TieringChange::BeginCheckpoint(_)
                | TieringChange::CompleteCheckpoint(..)
                | TieringChange::PublishCheckpoint(_)
        )
        .then_some(CoveragePoint::DeposedChangedBucket),
        AnyCommand::Dag(DagCommand::Request(
            RequestCommand::ConvertPin(_) | RequestCommand::Lifetime(LifetimeCommand::Expire { .. }),
        )) => Some(CoveragePoint::DeposedChangedPin),
        _ => None,
    })
}

/// Counts the marks of the newest committed entry.
pub(crate) fn count_entry(env: &mut Environment, entry: &Entry, outcomes: &[RecordedOutcome]) {
    if outcomes.len() > 1 {
        env.meet(CoveragePoint::SharedEntry);
    }
    for (request, settled) in batch::decode(&entry.body).unwrap_or_default().into_iter().zip(outcomes) {
        if settled.position != entry.head.position {
            env.meet(CoveragePoint::RespondedFromTable);
        } else if let AnyCommand::Basic(Command::Put { multihash, length, inline }) = request.command {
            let is_new = settled.outcome == Outcome::Created;
            let is_short = length <= env.parameters.inline_bytes_max;
            let coverage = [
                (CoveragePoint::Inlined, inline.is_some()),
                (CoveragePoint::Diverted, is_new && is_short && inline.is_none() && env.load_factor > 1),
                (CoveragePoint::Reput, is_new && env.oracle.is_back(&multihash)),
            ];
            coverage.into_iter().filter(|(_, is_met)| *is_met).for_each(|(mark, _)| env.meet(mark));
        }
    }
}
