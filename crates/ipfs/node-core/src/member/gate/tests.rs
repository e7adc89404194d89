#![expect(clippy::disallowed_methods, reason = "a thread plays the other side of the gate")]

mod full_stores;

use core::pin::pin;
use core::task::{Context, Waker};

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_catalog::{Command, batch};
use blockraft_types::{BodyDigest, BootNonce, EntryKind, Incarnation, NodeId, Term};

use super::*;
use crate::member::testing::WATCHDOG;
use crate::payloads::ticket::PutId;
use crate::payloads::{PayloadExchangeConfig, ProcessIdentity};

fn gate(inline: &Arc<PendingInlineBlocks>) -> DataPlaneAppendGate {
    let identity =
        ProcessIdentity { node: NodeId(1), incarnation: Incarnation::from_bytes([1; 16]), boot: BootNonce(1) };
    let mut exchange = PayloadExchange::new(identity, PayloadExchangeConfig::for_ticks_of(10))
        .expect("the default bounds fit together");
    exchange.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
    let (effects, _) = mpsc::unbounded_channel();
    let (status, _) = watch::channel(exchange.status());
    DataPlaneAppendGate::new(exchange, LogIndex(3), Arc::clone(inline), effects, status, Arc::default())
}

/// The driver learns that entry 4 is applied before the data plane learns of the inlined block: a compaction in between
/// would drop the only durable copy.
#[test]
fn the_log_isnt_compacted_beyond_what_the_data_plane_was_told_of_applying() {
    let mut gate = gate(&Arc::new(PendingInlineBlocks::new(1_000)));
    assert_eq!(gate.compaction_floor(), LogIndex(3));
    gate.observe(LogEvent::Applied { through: LogIndex(4) });
    assert_eq!(gate.compaction_floor(), LogIndex(3));

    let block = Block::hash(HashCode::Sha2_256, vec![7; 100]);
    let name = *block.multihash();
    let index = LogIndex(4);
    assert_eq!(
        gate.handle(ExchangeInput::InlineApplied { index, payload: BlockPayload(block) }),
        AppendGateUpdates::default()
    );
    assert_eq!(
        gate.handle(ExchangeInput::Applied { index, created: vec![name], deleted: vec![] }),
        AppendGateUpdates::default()
    );
    assert_eq!(gate.compaction_floor(), LogIndex(3));
    assert_eq!(gate.handle(ExchangeInput::Stored { name, result: Ok(()) }), AppendGateUpdates::default());
    assert_eq!(gate.compaction_floor(), LogIndex(4));
}

/// A stopping driver waits for the apply thread, which may be waiting for a store without further requests.
#[test]
fn the_end_of_the_loop_ends_the_wait_for_space() {
    let inline = Arc::new(PendingInlineBlocks::new(0));
    let block = Block::hash(HashCode::Sha2_256, vec![7; 100]);
    inline.add(LogIndex(1), &block.clone().into());
    let apply = Arc::clone(&inline);
    let gate = gate(&inline);
    let (done, went_on) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        apply.wait_for_space();
        done.send(()).expect("the test waits");
    });
    drop(gate);
    went_on.recv_timeout(WATCHDOG).expect("the apply thread goes on");
}

#[test]
fn an_old_leaders_entry_is_dropped_without_the_one_that_took_its_place() {
    let mut gate = gate(&Arc::new(PendingInlineBlocks::new(1_000)));
    let block = Block::hash(HashCode::Sha2_256, vec![7; 10_000]);
    let name = *block.multihash();
    let length = 10_000;
    gate.exchange.step(ExchangeInput::InlineApplied { index: LogIndex(1), payload: BlockPayload(block) });
    gate.exchange.step(ExchangeInput::Stored { name, result: Ok(()) });
    let put = Command::Put { multihash: name, length, inline: None };
    let body = batch::encode([put], batch::BatchLimits::default()).expect("one put fits");
    let entry = |term| {
        let position = Position { term: Term(term), index: LogIndex(4) };
        let digest = BodyDigest::of(&body);
        let head = blockraft_types::EntryMetadata::chained(
            blockraft_types::ChainDigest::from_bytes([0; 16]),
            position,
            EntryKind::Command,
            body.len() as u32,
            digest,
        );
        Entry { head, body: body.clone() }
    };
    assert_eq!(gate.admit(&[entry(1)]), 1);
    assert_eq!(gate.admit(&[entry(2)]), 1);
    gate.observe(LogEvent::Dropped { entries: &[entry(1)] });
    assert_eq!(gate.exchange.status().leases.gate, 1);
    gate.observe(LogEvent::Appended { entries: &[entry(2)] });
    assert_eq!(gate.exchange.status().leases.gate, 0);
}

fn put(seed: u8) -> (Block, Command) {
    let block = Block::hash(HashCode::Sha2_256, vec![seed; 100]);
    let command = Command::Put { multihash: *block.multihash(), length: 100, inline: Some(block.bytes().clone()) };
    (block, command)
}

fn batch_of(command: Command) -> Bytes {
    batch::encode([command], batch::BatchLimits::default()).expect("one command fits")
}

fn entry_of(index: u64, command: Command) -> Entry {
    entry_with(index, batch_of(command))
}

fn entry_with(index: u64, body: Bytes) -> Entry {
    let position = Position { term: Term(1), index: LogIndex(index) };
    let chain = blockraft_types::ChainDigest::from_bytes([0; 16]);
    let digest = BodyDigest::of(&body);
    let head = blockraft_types::EntryMetadata::chained(chain, position, EntryKind::Command, body.len() as u32, digest);
    Entry { head, body }
}

/// A gate after entry 4 put a small block and was applied, while the store had no space for the block.
fn full_gate(inline: &Arc<PendingInlineBlocks>, inline_bytes_max: u64) -> (DataPlaneAppendGate, Multihash) {
    let mut gate = gate(inline);
    gate.exchange = {
        let identity =
            ProcessIdentity { node: NodeId(1), incarnation: Incarnation::from_bytes([1; 16]), boot: BootNonce(1) };
        PayloadExchange::new(
            identity,
            PayloadExchangeConfig { inline_bytes_max, ..PayloadExchangeConfig::for_ticks_of(10) },
        )
        .expect("the bounds fit together")
    };
    let (block, _) = put(1);
    let name = *block.multihash();
    gate.step(ExchangeInput::InlineApplied { index: LogIndex(4), payload: BlockPayload(block) });
    gate.step(ExchangeInput::Stored { name, result: Err(crate::payloads::input::StoreFailure::Full) });
    (gate, name)
}

#[test]
fn a_leader_whose_store_is_full_refuses_small_puts_and_takes_deletes() {
    let (mut gate, name) = full_gate(&Arc::new(PendingInlineBlocks::new(1_000)), 1_000);
    let admission = gate.admit_proposal(ProposalTicket(1), &batch_of(put(2).1));
    assert_eq!(admission, ProposalAdmissionDecision::Refuse(GateRefusal::NoSpace));
    let admission = gate.admit_proposal(ProposalTicket(2), &batch_of(Command::Delete { multihash: name }));
    assert_eq!(admission, ProposalAdmissionDecision::Enter);
}

/// Applying the entries would take more and more memory, or stop before the delete that frees space.
#[test]
fn a_follower_whose_store_is_full_lets_bodies_wait_in_front_of_its_log() {
    let (mut gate, name) = full_gate(&Arc::new(PendingInlineBlocks::new(1_000)), 50);
    let delete = entry_of(5, Command::Delete { multihash: name });
    let put = entry_of(6, put(2).1);
    assert_eq!(gate.admit(&[delete, put.clone()]), 1);
    assert_eq!(gate.tick().held, HeldAppendRecheck::Unchanged);
    (0..100).for_each(|_| drop(gate.tick()));
    gate.step(ExchangeInput::Stored { name, result: Ok(()) });
    assert_eq!(gate.tick().held, HeldAppendRecheck::Recheck);
    assert_eq!(gate.admit(&[put]), 1);
}

#[test]
fn applying_never_waits_for_a_full_store() {
    let inline = Arc::new(PendingInlineBlocks::new(0));
    inline.add(LogIndex(4), &put(1).0.into());
    let (mut gate, _) = full_gate(&inline, 1_000);
    let apply = Arc::clone(&inline);
    let (done, went_on) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        apply.wait_for_space();
        done.send(()).expect("the test waits");
    });
    drop(gate.tick());
    went_on.recv_timeout(WATCHDOG).expect("the apply thread goes on");
}

/// Waiting entries are checked again at each arrival: without the cache, the loop's thread would hash up to 8 MiB each
/// time.
#[test]
fn an_entry_that_waits_has_its_blocks_hashed_once() {
    let mut gate = gate(&Arc::new(PendingInlineBlocks::new(1_000)));
    let missing = Block::hash(HashCode::Sha2_256, vec![7; 10_000]);
    let beside = Command::Put { multihash: *missing.multihash(), length: 10_000, inline: None };
    let body = batch::encode([beside, put(1).1], batch::BatchLimits::default()).expect("two puts fit");
    let waiting = entry_with(4, body);
    assert_eq!(gate.admit(core::slice::from_ref(&waiting)), 0);
    let decoded = gate.bodies.of(&waiting);
    assert_eq!(gate.admit(core::slice::from_ref(&waiting)), 0);
    assert!(Arc::ptr_eq(&decoded, &gate.bodies.of(&waiting)));
}

#[test]
fn a_block_that_is_not_what_it_is_called_never_enters_the_log() {
    let mut gate = gate(&Arc::new(PendingInlineBlocks::new(1_000)));
    let (_, mut lie) = put(2);
    if let Command::Put { inline: Some(inline), .. } = &mut lie {
        *inline = Bytes::from_static(&[9; 100]);
    }
    assert_eq!(gate.admit(&[entry_of(4, lie)]), 0);
}

#[test]
fn an_entry_that_waits_for_a_pending_block_asks_for_its_write() {
    let inline = Arc::new(PendingInlineBlocks::new(1_000));
    let mut gate = gate(&inline);
    let was_wanted = || pin!(inline.wanted()).poll(&mut Context::from_waker(Waker::noop())).is_ready();
    let by_name = |seed| Command::Put { multihash: *put(seed).0.multihash(), length: 100, inline: None };
    inline.add(LogIndex(4), &put(1).0.into());
    gate.step(ExchangeInput::InlineApplied { index: LogIndex(4), payload: BlockPayload(put(1).0) });
    for (seed, is_pending) in [(2, false), (1, true)] {
        assert_eq!(gate.admit(&[entry_of(5, by_name(seed))]), 0);
        assert_eq!(was_wanted(), is_pending);
        assert_eq!(
            gate.admit_proposal(ProposalTicket(seed.into()), &batch_of(by_name(seed))),
            ProposalAdmissionDecision::Wait
        );
        assert_eq!(was_wanted(), is_pending);
    }
    assert_eq!(gate.admit(&[entry_of(5, put(1).1)]), 1);
    assert!(!was_wanted());
}

#[test]
fn an_inlined_block_is_not_delayed_if_an_entry_or_a_put_waits_for_it() {
    let inline = Arc::new(PendingInlineBlocks::new(1_000));
    let mut gate = gate(&inline);
    let blocks = [1, 2, 3].map(|seed| put(seed).0);
    let by_name = Command::Put { multihash: *blocks[0].multihash(), length: 100, inline: None };
    assert_eq!(gate.admit(&[entry_of(5, by_name)]), 0);
    for block in &blocks {
        inline.add(LogIndex(4), &block.clone().into());
        drop(gate.handle(ExchangeInput::InlineApplied { index: LogIndex(4), payload: BlockPayload(block.clone()) }));
    }
    drop(gate.handle(ExchangeInput::Put { op: PutId(1), payload: BlockPayload(blocks[1].clone()) }));
    assert_eq!(blocks.map(|block| inline.may_wait(block.multihash())), [false, false, true]);
}

#[test]
fn a_group_of_events_has_the_effects_and_the_changes_of_all_its_members() {
    let mut gate = gate(&Arc::new(PendingInlineBlocks::new(1_000)));
    let blocks = [1, 2].map(|byte| Block::hash(HashCode::Sha2_256, vec![byte; 100]));
    let names = blocks.each_ref().map(|block| *block.multihash());
    let index = LogIndex(4);
    let mut effects = Vec::new();
    let inlined = blocks.into_iter().map(|block| ExchangeInput::InlineApplied { index, payload: BlockPayload(block) });
    let applied = ExchangeInput::Applied { index, created: names.to_vec(), deleted: vec![] };
    assert_eq!(gate.handle_all(inlined.chain([applied]), |effect| effects.push(effect)), AppendGateUpdates::default());
    assert!(matches!(effects[..], [ExchangeEffect::Store { .. }, ExchangeEffect::Store { .. }]));

    let tickets = [ProposalTicket(1), ProposalTicket(2)];
    for (ticket, multihash) in tickets.into_iter().zip(names) {
        let put = Command::Put { multihash, length: 100, inline: None };
        let body = batch::encode([put], batch::BatchLimits::default()).expect("one put fits");
        assert_eq!(gate.admit_proposal(ticket, &body), ProposalAdmissionDecision::Wait);
    }
    assert_eq!(
        gate.handle_all(names.map(|name| ExchangeInput::Stored { name, result: Ok(()) }), drop).released,
        tickets
    );
    assert_eq!(gate.compaction_floor(), index);
}
