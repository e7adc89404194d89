//! Derives coverage marks from the nodes' log events, messages and entries.

use blockraft_catalog::cold::ColdChange;
use blockraft_catalog::{AnyCommand, Command, GraphCommand, LifetimeCommand, Outcome, RequestCommand, Settled, batch};
use blockraft_node_core::payloads::message::BulkHeader;
use blockraft_types::Entry;
use blockraft_types::frames::node::{self, ForwardReply, ForwardResult, NodeMessage, NotProposed, ReadIndexReply};
use blockraft_types::frames::{Kind, frame};
use bytes::Bytes;

use crate::happening::Frame;
use crate::marks::Mark;
use crate::stage::Stage;

/// For situations that show only in a node's trace events.
pub(super) fn of_event(name: &str) -> Option<Mark> {
    Some(match name {
        "batch_lacked_block" => Mark::BatchLacked,
        "batch_looked_up_again" => Mark::BatchLookedAgain,
        "fetched_group" => Mark::Fetched,
        "held_commit_notice" => Mark::NoticeHeld,
        "proposal_overwritten" => Mark::Overwritten,
        "range_read" => Mark::RangeRead,
        "read_became_stale" => Mark::Doubted,
        "read_without_round" => Mark::ReadWithoutRound,
        "repair_done" => Mark::Repaired,
        "waited_for_inlined_blocks" => Mark::InlineWaited,
        "waited_for_round" => Mark::WaitedForRound,
        _ => return None,
    })
}

/// For a frame that arrives during the node's start number `boot`.
pub(crate) fn of_frame(frame: &Frame, boot: u64) -> Option<Mark> {
    match frame {
        Frame::Transfer(bulk) => {
            let (header, _) = frame::decode(Kind::Exchange, bulk.header.clone()).ok()?;
            matches!(header, BulkHeader::Fetched { .. }).then_some(Mark::Fetched)
        }
        Frame::Encoded(bytes) => match node::decode(bytes.clone()).ok()? {
            NodeMessage::ForwardReply(ForwardReply { ticket, .. })
            | NodeMessage::ReadIndexReply(ReadIndexReply { ticket, .. })
                if ticket.boot.0 != boot =>
            {
                Some(Mark::StaleTicket)
            }
            NodeMessage::ForwardReply(reply) => match reply.result {
                ForwardResult::Committed { .. } => Some(Mark::Forwarded),
                ForwardResult::NotProposed { reason: NotProposed::OtherTerm { .. }, .. } => Some(Mark::OtherTerm),
                _ => None,
            },
            _ => None,
        },
    }
}

/// For a frame that forwards a command which only the leader's background tasks make.
pub(super) fn of_deposed_leader(frame: &Bytes) -> Option<Mark> {
    let NodeMessage::Forward(forward) = node::decode(frame.clone()).ok()? else { return None };
    batch::decode(&forward.commands).ok()?.into_iter().find_map(|request| match request.command {
        AnyCommand::Graph(GraphCommand::Cold(command)) => matches!(
            command.change,
            ColdChange::Enqueue(..)
                | ColdChange::Condemn(..)
                | ColdChange::Forget(_)
                | ColdChange::BeginCheckpoint(_)
                | ColdChange::CompleteCheckpoint(..)
                | ColdChange::PublishCheckpoint(_)
        )
        .then_some(Mark::DeposedChangedBucket),
        AnyCommand::Graph(GraphCommand::Request(
            RequestCommand::ConvertPin(_) | RequestCommand::Lifetime(LifetimeCommand::Expire { .. }),
        )) => Some(Mark::DeposedChangedPin),
        _ => None,
    })
}

/// Counts the marks of the newest committed entry.
pub(crate) fn count_entry(stage: &mut Stage, entry: &Entry, outcomes: &[Settled]) {
    if 1 < outcomes.len() {
        stage.meet(Mark::SharedEntry);
    }
    for (request, settled) in batch::decode(&entry.body).unwrap_or_default().into_iter().zip(outcomes) {
        if settled.position != entry.head.position {
            stage.meet(Mark::AnsweredFromTable);
        } else if let AnyCommand::Basic(Command::Put { multihash, length, inline }) = request.command {
            let (is_new, is_short) = (settled.outcome == Outcome::Created, length <= stage.weather.inline_bytes_max);
            let marks = [
                (Mark::Inlined, inline.is_some()),
                (Mark::Diverted, is_new && is_short && inline.is_none() && 1 < stage.load_factor),
                (Mark::Reput, is_new && stage.oracle.is_back(&multihash)),
            ];
            marks.into_iter().filter(|(_, is_met)| *is_met).for_each(|(mark, _)| stage.meet(mark));
        }
    }
}
