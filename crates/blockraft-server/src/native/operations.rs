//! Executes the native protocol's basic operations on the node, and converts the results to the wire format.

use blockraft_blocks::limits::BlockTooLarge;
use blockraft_blocks::{Block, BlockLimits, Multihash};
use blockraft_catalog::{self as catalog, MismatchedCommandOutcome};
use blockraft_node::{
    Consistency as NodeConsistency, MemberChangeBlocker, MemberChangeOutcome, MembersError, NotProposedReason, Outcome,
    ReadError, ReadResponse as NodeResponse, WriteError, Written,
};
use blockraft_protocol::client::{
    BlockPresence, ChangeMembersOutcome, Consistency, DeleteOutcome, GetResult, GiveUpReason, LeaderHint, ListCursor,
    ListedBlock, Operation, OperationResult, PutOutcome, Refusal, Request, Response, RetryElsewhereReason,
    RetryLaterReason, UnverifiedBlock,
};
use blockraft_transport_quic::ClientName;
use blockraft_types::{Position, RequestId};
use futures::FutureExt;
use futures::future::try_join;
use tracing::warn;

use crate::native::reads;
use crate::native::response_budget::ResponseMemoryReservation;
use crate::native::served_node::ServedNode;
use crate::native::status;

/// Executes a client's request, and returns the response.
///
/// Memory for the response's blocks is reserved in `share`, and stays reserved until `share` is dropped.
pub(crate) async fn perform(
    served: &ServedNode,
    client: &ClientName,
    share: &mut ResponseMemoryReservation,
    request: Request,
) -> Response {
    let Request { position, operation } = request;
    let done = match operation {
        Operation::Put { blocks } if !blocks.is_empty() && blocks.iter().all(UnverifiedBlock::is_name) => {
            put_names(served, share, blocks.into_iter().map(|block| block.multihash).collect()).await
        }
        Operation::Put { blocks } => put(served, None, blocks).await,
        Operation::PutInSession { request_id, blocks } => put(served, Some(request_id), blocks).await,
        Operation::Get { multihashes, consistency } => get(served, share, multihashes, at(consistency, position)).await,
        Operation::Stat { multihashes, consistency } => stat(served, &multihashes, at(consistency, position)).await,
        Operation::Delete { multihashes } => delete(served, None, multihashes).await,
        Operation::DeleteInSession { request_id, multihashes } => delete(served, Some(request_id), multihashes).await,
        Operation::OpenSession => open_session(served).await,
        Operation::List { cursor, limit, consistency } => {
            let seen = cursor.map_or(position, |cursor| later(cursor.position, position));
            list(served, cursor.map(|cursor| cursor.after), limit, at(consistency, seen)).await
        }
        Operation::Status => {
            let status = status::of(served).await;
            let position = served.node.status().last_applied();
            Ok((position, OperationResult::Status(status)))
        }
        Operation::ChangeMembers(_) | Operation::ChangeMembersAcceptingDataLoss(_)
            if client.as_str() != ADMINISTRATOR =>
        {
            Err(Refusal::GiveUp { reason: GiveUpReason::Forbidden })
        }
        Operation::ChangeMembers(change) => members_changed(served, served.node.change_members(change).await),
        Operation::ChangeMembersAcceptingDataLoss(change) => {
            members_changed(served, served.node.change_members_accepting_data_loss(change).await)
        }
    };
    match done {
        Ok((position, result)) => Response::Success { position, result },
        Err(refusal) => Response::Refused(refusal),
    }
}

type OperationOutcome = Result<(Position, OperationResult), Refusal>;

async fn put(served: &ServedNode, request_id: Option<RequestId>, blocks: Vec<UnverifiedBlock>) -> OperationOutcome {
    check_lengths(served.node.block_limits(), &blocks)?;
    let blocks = verified(served, blocks).await?;
    let results = match request_id {
        Some(request_id) => served.node.put_many_in(request_id, blocks).await,
        None => served.node.put_many(blocks).await,
    };
    let (position, outcomes) = written(served, results)?;
    let told = |outcome: catalog::PutOutcome| match outcome {
        catalog::PutOutcome::Created => PutOutcome::Created,
        catalog::PutOutcome::AlreadyPresent => PutOutcome::AlreadyPresent,
    };
    Ok((position, OperationResult::Put { outcomes: outcomes.into_iter().map(told).collect() }))
}

/// Handles a put that has only multihashes and no block data: the response confirms that all blocks are present, or
/// identifies a missing one. A block counts as present only if this node has an intact copy, since the client then
/// discards its bytes. The call doesn't wait for a repair.
async fn put_names(
    served: &ServedNode,
    share: &mut ResponseMemoryReservation,
    multihashes: Vec<Multihash>,
) -> OperationOutcome {
    let lacks = |index: usize| {
        let number = u32::try_from(index).unwrap_or(u32::MAX);
        Refusal::GiveUp { reason: GiveUpReason::HashMismatch { number } }
    };
    // Check the local copies concurrently with the read index round trip.
    let batch = served.node.batch(multihashes.clone(), NodeConsistency::Linearizable);
    let are_intact = served.node.has_intact_copies(&multihashes).map(Ok);
    let (batch, are_intact) = try_join(batch, are_intact).await.map_err(|error| unread(served, &error))?;
    let lengths: Vec<Option<u32>> = batch.lengths().collect();
    if let Some(index) = lengths.iter().position(Option::is_none) {
        return Err(lacks(index));
    }
    if !are_intact {
        // Blocks are read one at a time, so reserving memory for the longest is enough.
        let longest = lengths.iter().flatten().max().map_or(0, |length| *length as usize);
        let overloaded = Refusal::RetryLater { reason: RetryLaterReason::Overloaded };
        share.take(longest).await.map_err(|_| overloaded)?;
        for index in 0..lengths.len() {
            if !batch.has_copy(index).await {
                return Err(lacks(index));
            }
        }
    }
    let NodeResponse { value: present, position } = batch.finish_put().await.map_err(|error| unread(served, &error))?;
    match present.iter().position(|is_present| !is_present) {
        Some(index) => Err(lacks(index)),
        None => Ok((position, OperationResult::Put { outcomes: vec![PutOutcome::AlreadyPresent; present.len()] })),
    }
}

fn members_changed(served: &ServedNode, changed: Result<MemberChangeOutcome, MembersError>) -> OperationOutcome {
    let outcome = match changed {
        Ok(MemberChangeOutcome::AlreadySo) => ChangeMembersOutcome::AlreadySo,
        Ok(MemberChangeOutcome::Changed) => ChangeMembersOutcome::Changed,
        Err(MembersError::Refused(refusal)) => ChangeMembersOutcome::Refused { refusal },
        Err(MembersError::NotYet { reason: MemberChangeBlocker::Leader(refusal), .. }) => {
            ChangeMembersOutcome::NotYet { refusal: Some(refusal) }
        }
        Err(MembersError::NotYet { reason: MemberChangeBlocker::NoLeader, .. }) => {
            return Err(elsewhere(served, RetryElsewhereReason::NoLeader));
        }
        // Report `LastCopy` as `Forbidden`, which clients of every release can decode. The client finds the actual
        // reason in the members' status reports.
        Err(MembersError::LastCopy { .. }) => return Err(Refusal::GiveUp { reason: GiveUpReason::Forbidden }),
        Err(MembersError::Stopping) => return Err(elsewhere(served, RetryElsewhereReason::Stopping)),
        Err(_) => ChangeMembersOutcome::NotYet { refusal: None },
    };
    Ok((served.node.status().last_applied(), OperationResult::ChangeMembers { outcome }))
}

async fn delete(served: &ServedNode, request_id: Option<RequestId>, multihashes: Vec<Multihash>) -> OperationOutcome {
    let results = match request_id {
        Some(request_id) => served.node.delete_many_in(request_id, multihashes).await,
        None => served.node.delete_many(multihashes).await,
    };
    let (position, outcomes) = written(served, results)?;
    let told = |outcome: catalog::DeleteOutcome| match outcome {
        catalog::DeleteOutcome::Deleted => DeleteOutcome::Deleted,
        catalog::DeleteOutcome::Absent => DeleteOutcome::Absent,
        catalog::DeleteOutcome::HeldByPin => DeleteOutcome::HeldByPin,
    };
    Ok((position, OperationResult::Delete { outcomes: outcomes.into_iter().map(told).collect() }))
}

async fn open_session(served: &ServedNode) -> OperationOutcome {
    let session = served.node.open_session().await.map_err(|error| unwritten(served, &error))?;
    Ok((served.node.status().last_applied(), OperationResult::SessionOpened { session }))
}

async fn get(
    served: &ServedNode,
    share: &mut ResponseMemoryReservation,
    multihashes: Vec<Multihash>,
    consistency: NodeConsistency,
) -> OperationOutcome {
    let batch = served.node.batch(multihashes, consistency).await.map_err(|error| unread(served, &error))?;
    let lengths: Vec<_> = batch.lengths().map(|length| length.map_or(0, |length| length as usize)).collect();
    let mut budget = fitting_bytes(&lengths);
    if served.node.memory_budget().spare() < budget {
        // Memory is short, so shrink the response. The client requests the omitted blocks again.
        budget = lengths.iter().copied().find(|length| *length > 0).unwrap_or(0).max(budget.min(SHORT_RESPONSE_BYTES));
    }
    let overloaded = Refusal::RetryLater { reason: RetryLaterReason::Overloaded };
    share.take(budget).await.map_err(|_| overloaded)?;

    // Read only the blocks that fit into the response.
    let fits = |length: &&usize| budget.checked_sub(**length).map(|rest| budget = rest).is_some();
    let count = lengths.iter().take_while(fits).count();
    let mut read = reads::first_blocks(served, &batch, count).await.map_err(|error| unread(served, &error))?;
    read.resize(lengths.len(), GetResult::LeftOut);
    let NodeResponse { value: present, position } = batch.finish().await.map_err(|error| unread(served, &error))?;
    let found = |(found, is_present): (GetResult, bool)| match found {
        GetResult::LeftOut => GetResult::LeftOut,
        _ if !is_present => GetResult::Absent,
        found => found,
    };
    Ok((position, OperationResult::Get { blocks: read.into_iter().zip(present).map(found).collect() }))
}

/// The maximum total size of the blocks in a get response when memory is short, unless the first block alone is larger.
const SHORT_RESPONSE_BYTES: usize = 256 << 10;

/// The total size of the leading blocks that fit into one response. At least the first block is counted.
fn fitting_bytes(lengths: &[usize]) -> usize {
    let mut bytes = 0;
    for length in lengths {
        if bytes > 0 && bytes + length > RESPONSE_BYTES_MAX {
            break;
        }
        bytes += length;
    }
    bytes
}

async fn stat(served: &ServedNode, multihashes: &[Multihash], consistency: NodeConsistency) -> OperationOutcome {
    // A stat of a single block may be served locally, without Raft's ReadIndex. Several blocks must all be looked up at
    // the same log position.
    let rows = match multihashes {
        [multihash] => served
            .node
            .stat(*multihash, consistency)
            .await
            .map(|result| NodeResponse { value: vec![result.value], position: result.position }),
        multihashes => served.node.stat_many(multihashes, consistency).await,
    };
    let rows = rows.map_err(|error| unread(served, &error))?;
    let presence = |row: Option<blockraft_node::BlockRecord>| match row {
        Some(row) => BlockPresence::Present { length: row.length },
        None => BlockPresence::Absent,
    };
    let presences = rows.value.into_iter().map(presence).collect();
    Ok((rows.position, OperationResult::Stat { presences }))
}

async fn list(
    served: &ServedNode,
    after: Option<Multihash>,
    limit: u32,
    consistency: NodeConsistency,
) -> OperationOutcome {
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let page = served.node.list_present(after, limit, consistency).await.map_err(|error| unread(served, &error))?;
    let position = page.position;
    let listed =
        |(multihash, row): (Multihash, blockraft_node::BlockRecord)| ListedBlock { multihash, length: row.length };
    let mut blocks: Vec<_> = page.value.entries.into_iter().map(listed).collect();
    let fitting = fitting(&blocks);
    let mut next = page.value.next;
    if fitting < blocks.len() {
        blocks.truncate(fitting);
        next = blocks.last().map(|last| last.multihash);
    }
    let next = next.map(|after| ListCursor { after, position });
    Ok((position, OperationResult::List { blocks, next }))
}

/// Counts how many entries from the start of a block listing fit into a response header.
fn fitting(blocks: &[ListedBlock]) -> usize {
    let mut bytes = 0;
    let fits = |block: &&ListedBlock| {
        bytes += block.multihash.as_bytes().len() + LISTED_NUMBERS_BYTES_MAX;
        bytes <= LISTED_BYTES_MAX
    };
    blocks.iter().take_while(fits).count()
}

/// Refuses the whole request, before any write, if a block exceeds the block size limit.
fn check_lengths(limits: BlockLimits, blocks: &[UnverifiedBlock]) -> Result<(), Refusal> {
    for (number, block) in blocks.iter().enumerate() {
        if let Err(BlockTooLarge { bytes, bytes_max }) = limits.check(block.bytes.len() as u64) {
            let number = u32::try_from(number).unwrap_or(u32::MAX);
            let reason = GiveUpReason::BlockTooLong { number, bytes, bytes_max: bytes_max.into() };
            return Err(Refusal::GiveUp { reason });
        }
    }
    Ok(())
}

/// Verifies the received blocks against their multihashes. One mismatch refuses the whole request.
async fn verified(served: &ServedNode, blocks: Vec<UnverifiedBlock>) -> Result<Vec<Block>, Refusal> {
    let said = blocks.into_iter().map(|UnverifiedBlock { multihash, bytes }| (multihash, bytes)).collect();
    // The refusal for the case that the verifier returns no result: the runtime is then shutting down, and no block was
    // stored.
    let stopping = Refusal::RetryElsewhere { reason: RetryElsewhereReason::Stopping, leader: None };
    let verified = served.node.verifier().verify(said).await.ok_or(stopping)?;
    let false_name = |number| Refusal::GiveUp { reason: GiveUpReason::HashMismatch { number } };
    (0..).zip(verified).map(|(number, verified)| verified.map_err(|_| false_name(number))).collect()
}

/// Converts the results of a batch of writes to outcomes of type `O`. If any write failed, refuses the whole request.
fn written<O>(served: &ServedNode, results: Vec<Result<Written, WriteError>>) -> Result<(Position, Vec<O>), Refusal>
where
    O: TryFrom<Outcome, Error = MismatchedCommandOutcome>,
{
    let results: Vec<Result<(O, Position), WriteError>> = results
        .into_iter()
        .map(|result| result.and_then(|written| Ok((O::try_from(written.outcome)?, written.position))))
        .collect();
    let open = |result: &Result<(O, Position), WriteError>| matches!(result, Ok(_) | Err(WriteError::Unknown { .. }));
    let any_open = results.iter().any(open);
    let mut seen = Position::ZERO;
    let mut outcomes = Vec::with_capacity(results.len());
    for result in results {
        match result {
            Ok((outcome, position)) => {
                seen = later(seen, position);
                outcomes.push(outcome);
            }
            // Another write of the batch was or may have been applied, so the refusal must not claim that nothing was
            // done.
            Err(_) if any_open => return Err(Refusal::OutcomeUnknown),
            Err(error) => return Err(unwritten(served, &error)),
        }
    }
    Ok((seen, outcomes))
}

pub(crate) fn unwritten(served: &ServedNode, error: &WriteError) -> Refusal {
    match error {
        WriteError::NotProposed { reason, .. } => match reason {
            NotProposedReason::NoLeader => elsewhere(served, RetryElsewhereReason::NoLeader),
            NotProposedReason::NoQuorum => Refusal::RetryLater { reason: RetryLaterReason::NotEnoughCopies },
            NotProposedReason::DiskFull => Refusal::RetryLater { reason: RetryLaterReason::DiskFull },
            NotProposedReason::LeaderChanging => Refusal::RetryLater { reason: RetryLaterReason::NoLeader },
            NotProposedReason::StoreFailed | NotProposedReason::Replaced | NotProposedReason::Superseded => {
                elsewhere(served, RetryElsewhereReason::Stopping)
            }
            // Treat any other reason, including those added to the node later, as a temporary overload.
            _ => Refusal::RetryLater { reason: RetryLaterReason::Overloaded },
        },
        WriteError::Stopping => elsewhere(served, RetryElsewhereReason::Stopping),
        WriteError::SessionExpired => Refusal::GiveUp { reason: GiveUpReason::SessionExpired },
        // Report a request id that is already used as an expired session. The protocol has no separate reason for it,
        // and the client's remedy is the same: to open a new session.
        WriteError::RequestIdTaken { outcome } => {
            warn!(?outcome, "refused_taken_turn");
            Refusal::GiveUp { reason: GiveUpReason::SessionExpired }
        }
        _ => Refusal::OutcomeUnknown,
    }
}

pub(crate) fn unread(served: &ServedNode, error: &ReadError) -> Refusal {
    let reason = match error {
        error if error.is_disk_stalled() => RetryElsewhereReason::Behind,
        ReadError::NotConfirmed { leader: None, .. } => RetryElsewhereReason::NoLeader,
        ReadError::NotConfirmed { .. } => RetryElsewhereReason::NoQuorum,
        ReadError::Stopping => RetryElsewhereReason::Stopping,
        _ => {
            served.read_failures.note(None, error);
            RetryElsewhereReason::Unreadable
        }
    };
    elsewhere(served, reason)
}

pub(crate) fn elsewhere(served: &ServedNode, reason: RetryElsewhereReason) -> Refusal {
    let leader = served.node.current_leader();
    let leader = leader.map(|node| LeaderHint { node, address: served.address_of(node) });
    Refusal::RetryElsewhere { reason, leader }
}

pub(crate) const fn at(consistency: Consistency, at_least: Position) -> NodeConsistency {
    match consistency {
        Consistency::Local => NodeConsistency::Local,
        Consistency::Confirmed => NodeConsistency::Confirmed { at_least },
        Consistency::Linearizable => NodeConsistency::Linearizable,
    }
}

fn later(one: Position, other: Position) -> Position {
    if one.index < other.index { other } else { one }
}

/// The name of the client that may make administrative requests, such as membership changes. `init` creates this
/// client.
pub(crate) const ADMINISTRATOR: &str = "admin";

/// The maximum total size of the blocks in a response, unless the first block alone is larger. The client requests the
/// rest again.
const RESPONSE_BYTES_MAX: usize = 8 << 20;

/// The maximum encoded size of the entries in one page of a block listing. It leaves some of the 64 KiB response header
/// for the other fields.
const LISTED_BYTES_MAX: usize = 60 << 10;

/// The maximum encoded size of the two lengths in a listing entry: that of the multihash, and that of the block.
const LISTED_NUMBERS_BYTES_MAX: usize = 6;
