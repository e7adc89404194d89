//! Imports from a leader and exports to a follower, step by step.

use blockraft_blocks::Multihash;
use blockraft_types::{ChainDigest, LogIndex, LostTail, Membership, NodeId, RemoteTicket, Term};
use bytes::Bytes;

use super::fixture::{B, C, Fixture, ME, at, block, config, fetches, stores, ticket_of, voters};
use crate::payloads::input::StoreFailure;
use crate::payloads::message::{
    ChunkWanted, ExportNeeded, ExportOpened, ExchangeMessage, PayloadMissing, MissingReason, SnapshotWanted,
};
use crate::payloads::ticket::ExportTicket;
use crate::payloads::{BulkHeader, SnapshotChunk, ExchangeConfig, ExchangeEffect, ExchangeInput, SnapshotManifest, ManifestRow, BlockDescriptor, MoreRows, SealOutcome};

fn manifest(index: u64, blocks: &[BlockDescriptor]) -> SnapshotManifest {
    SnapshotManifest {
        position: at(1, index),
        chain: ChainDigest::from_bytes([index as u8; 16]),
        blocks: blocks.len() as u64,
        bytes: blocks.iter().map(|block| u64::from(block.length)).sum(),
        membership: Membership::default(),
        membership_index: LogIndex::ZERO,
    }
}

/// Blocks in the order of their names.
fn blocks(numbers: core::ops::Range<u64>) -> Vec<BlockDescriptor> {
    let mut blocks: Vec<BlockDescriptor> = numbers.map(block).collect();
    blocks.sort();
    blocks
}

fn chunk(after: Option<Multihash>, blocks: &[BlockDescriptor], rest: MoreRows) -> SnapshotChunk {
    let rows =
        blocks.iter().map(|named| ManifestRow { named: *named, created: at(1, 1), bond: Bytes::new() }).collect();
    SnapshotChunk { after, rows, rest, clients: Bytes::new() }
}

/// The messages about snapshots among `effects`.
fn said(effects: &[ExchangeEffect<BlockDescriptor>]) -> Vec<(NodeId, ExchangeMessage)> {
    let about_snapshots = |effect: &ExchangeEffect<BlockDescriptor>| match effect {
        ExchangeEffect::Send { message: ExchangeMessage::Fetch(_) | ExchangeMessage::Receipt(_), .. } => None,
        ExchangeEffect::Send { to, message } => Some((*to, message.clone())),
        _ => None,
    };
    effects.iter().filter_map(about_snapshots).collect()
}

impl Fixture {
    fn offered(&mut self, from: NodeId, least: u64) {
        self.step(ExchangeInput::SnapshotOffered { from, least: LogIndex(least) });
    }

    /// Takes the latest request for a snapshot.
    fn asked(&mut self) -> (NodeId, SnapshotWanted) {
        let asked = self.effects().into_iter().find_map(|effect| match effect {
            ExchangeEffect::Send { to, message: ExchangeMessage::SnapshotWanted(wanted) } => Some((to, wanted)),
            _ => None,
        });
        asked.expect("a snapshot is asked for")
    }

    fn opened(&mut self, from: NodeId, ticket: RemoteTicket, export: u64, manifest: SnapshotManifest) {
        let opened = ExportOpened { ticket, export: ticket_of(from, export), manifest };
        self.step(ExchangeInput::Message { from, message: ExchangeMessage::ExportOpened(opened) });
    }

    fn chunk(&mut self, from: NodeId, export: u64, chunk: SnapshotChunk) {
        self.step(ExchangeInput::ChunkArrived { from, export: ticket_of(from, export), chunk });
    }

    /// Answers a fetch and stores the payload.
    fn fetched(&mut self, from: NodeId, ticket: RemoteTicket, block: BlockDescriptor) {
        let header = BulkHeader::Fetched { ticket, name: block.name };
        self.step(ExchangeInput::Arrived { from, header, payload: block });
        self.stored(block);
    }
}

/// A node with an offer from B for a snapshot of `blocks`, and with the manifest.
fn pulling(blocks: &[BlockDescriptor], config: ExchangeConfig) -> Fixture {
    let mut desk = Fixture::with(B, config);
    desk.offered(B, 5);
    let (to, wanted) = desk.asked();
    assert_eq!((to, wanted.least), (B, LogIndex(5)));
    desk.opened(B, wanted.ticket, 1, manifest(9, blocks));
    let expected = ChunkWanted { export: ticket_of(B, 1), after: None };
    assert_eq!(said(&desk.effects()), [(B, ExchangeMessage::ChunkWanted(expected))]);
    desk
}

#[test]
fn a_snapshot_is_complete_only_with_its_payloads_and_those_that_are_here_are_not_fetched() {
    let blocks = blocks(0..3);
    let mut desk = pulling(&blocks, config());
    desk.staged(blocks[1]);
    desk.chunk(B, 1, chunk(None, &blocks, MoreRows::Nothing));
    let asked = fetches(&desk.store_knows_nothing());
    assert_eq!(asked.len(), 2, "one is here already");
    desk.fetched(asked[0].0, asked[0].1, blocks[0]);
    assert!(!desk.effects().iter().any(|effect| matches!(effect, ExchangeEffect::ImportChunk { .. })));
    desk.fetched(asked[1].0, asked[1].1, blocks[2]);
    assert!(desk.effects().contains(&ExchangeEffect::ImportChunk { chunk: chunk(None, &blocks, MoreRows::Nothing) }));
    assert_eq!(desk.exchange.status().leases.transfer, 3);
    desk.step(ExchangeInput::ChunkImported);
    let status = desk.exchange.status();
    assert_eq!(status.leases.transfer, 0, "the rows name them now");
    assert_eq!((status.names, status.staged_bytes), (0, 0), "and nothing of them is remembered");
    assert!(desk.effects().contains(&ExchangeEffect::SealImport { manifest: manifest(9, &blocks) }));
    desk.step(ExchangeInput::ImportSealed { outcome: SealOutcome::Whole });
    assert_eq!(desk.effects(), [ExchangeEffect::SnapshotComplete { manifest: manifest(9, &blocks) }]);
    desk.step(ExchangeInput::SnapshotInstalled { position: at(1, 9) });
    assert_eq!(desk.effects(), [ExchangeEffect::ClearImport]);
    // B keeps its log after the snapshot, and receives reports of this node's durable index, until B closes the export.
    let mut needed_after = |last| {
        desk.appended(last, &[]);
        desk.step(ExchangeInput::Persisted { position: at(1, last) });
        desk.ticks(config().retry_ticks);
        said(&desk.effects())
    };
    let needed = |after| ExchangeMessage::ExportNeeded(ExportNeeded { export: ticket_of(B, 1), after: LogIndex(after) });
    assert_eq!(needed_after(10), [(B, needed(10))]);
    assert_eq!(needed_after(15), [(B, needed(15))]);
    desk.step(ExchangeInput::Message { from: B, message: ExchangeMessage::ExportGone(ticket_of(B, 1)) });
    desk.appended(16, &[]);
    desk.step(ExchangeInput::Persisted { position: at(1, 16) });
    desk.ticks(config().retry_ticks);
    assert_eq!(said(&desk.effects()), []);
}

#[test]
fn as_long_as_payloads_come_the_giver_is_told_to_keep_its_log_and_no_longer() {
    let blocks = blocks(0..3);
    let mut desk = pulling(&blocks, ExchangeConfig { export_ticks_max: 40, ..config() });
    desk.chunk(B, 1, chunk(None, &blocks, MoreRows::Nothing));
    let asked = fetches(&desk.store_knows_nothing());
    let needed = ExchangeMessage::ExportNeeded(ExportNeeded { export: ticket_of(B, 1), after: LogIndex(9) });
    for (number, (from, ticket, name)) in (1..).zip(asked.into_iter().take(2)) {
        desk.ticks(15);
        let said_before = said(&desk.effects());
        assert_eq!(said_before, [], "nothing came since {number}");
        desk.fetched(from, ticket, BlockDescriptor { name, length: 100 });
        assert_eq!(said(&desk.effects()), [(B, needed.clone())]);
    }
    desk.ticks(200);
    assert!(!said(&desk.effects()).contains(&(B, needed)), "a transfer that stands still holds nothing back");
}

#[test]
fn the_memory_of_an_import_and_the_room_that_is_left_do_not_hang_on_how_much_came() {
    let blocks = blocks(0..100);
    let mut desk = pulling(&blocks, ExchangeConfig { staged_blocks_max: 20, ..config() });
    let mut after = None;
    for (number, piece) in (1..).zip(blocks.chunks(10)) {
        let rest = if number == 10 { MoreRows::Nothing } else { MoreRows::More };
        desk.chunk(B, 1, chunk(after, piece, rest));
        after = piece.last().map(|block| block.name);
        loop {
            let asked = fetches(&desk.store_knows_nothing());
            if asked.is_empty() {
                break;
            }
            for (from, ticket, name) in asked {
                desk.fetched(from, ticket, BlockDescriptor { name, length: 100 });
            }
            desk.ticks(1);
        }
        desk.step(ExchangeInput::ChunkImported);
        let status = desk.exchange.status();
        assert_eq!((status.names, status.staged_blocks), (0, 0), "after chunk {number}");
    }
    // Peers may continue to push new puts.
    desk.pushed(C, block(1_000), 1);
    assert_eq!(stores(&desk.effects()), [block(1_000)]);
}

/// The rows of an import interrupted by a crash protect its payloads, regardless of the log.
#[test]
fn a_replay_of_the_log_clears_no_import_away() {
    let mut desk = Fixture::starting(config());
    desk.step(ExchangeInput::Replayed { position: at(1, 1), names: Vec::new() });
    desk.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
    assert!(!desk.effects().contains(&ExchangeEffect::ClearImport));
    desk.appended(2, &[]);
    assert!(desk.effects().contains(&ExchangeEffect::ClearImport), "now the log grows by itself");
}

/// The other peer would send the same bytes once more.
#[test]
fn a_peer_that_sends_slowly_is_not_overdue_with_what_waits_behind() {
    let blocks = blocks(0..10);
    let mut desk = pulling(&blocks, config());
    desk.step(ExchangeInput::PeerDisconnected { peer: C });
    desk.chunk(B, 1, chunk(None, &blocks, MoreRows::Nothing));
    let mut asked = fetches(&desk.store_knows_nothing());
    assert_eq!(asked.len(), 10);
    desk.step(ExchangeInput::PeerConnected { peer: C });
    while asked.len() > 5 {
        desk.ticks(config().fetch_ticks_max - 1);
        let (from, ticket, name) = asked.remove(0);
        desk.fetched(from, ticket, BlockDescriptor { name, length: 100 });
        assert_eq!(fetches(&desk.effects()), []);
    }
    desk.ticks(config().fetch_ticks_max);
    assert_eq!(fetches(&desk.effects()).len(), 5, "now it is silent");
}

#[test]
fn all_peers_are_asked_for_payloads_within_bounds_of_number_bytes_and_rate() {
    let blocks = blocks(0..40);
    let bounds = ExchangeConfig { snapshot_fetches_max: 8, snapshot_tick_bytes_max: 200, snapshot_names_max: 40, ..config() };
    let mut desk = pulling(&blocks, bounds);
    desk.chunk(B, 1, chunk(None, &blocks, MoreRows::Nothing));
    let (mut peers, mut bytes, mut ticks) = (std::collections::BTreeMap::new(), 0_u64, 0_u64);
    while desk.exchange.status().wanted > 0 {
        for (from, ticket, named) in fetches(&desk.store_knows_nothing()) {
            let status = desk.exchange.status();
            assert!(
                status.snapshot_fetches <= 8 && status.snapshot_fetch_bytes <= status.bounds.snapshot_fetch_bytes_max
            );
            *peers.entry(from).or_insert(0) += 1;
            bytes += 100;
            desk.fetched(from, ticket, BlockDescriptor { name: named, length: 100 });
        }
        assert!(bytes <= 200 * (ticks + 2) + 100, "{bytes} bytes in {ticks} ticks");
        desk.ticks(1);
        ticks += 1;
    }
    assert_eq!(peers.keys().copied().collect::<Vec<_>>(), [B, C]);
    assert!(peers.values().all(|count| 10 <= *count), "{peers:?}");
}

#[test]
fn chunks_of_another_snapshot_or_out_of_turn_are_dropped() {
    let blocks = blocks(0..4);
    let mut desk = pulling(&blocks, config());
    desk.chunk(B, 2, chunk(None, &blocks[..2], MoreRows::More));
    desk.chunk(B, 1, chunk(Some(blocks[0].name), &blocks[1..2], MoreRows::More));
    desk.chunk(B, 1, chunk(None, &[blocks[1], blocks[0]], MoreRows::More));
    desk.chunk(B, 1, chunk(None, &[], MoreRows::More));
    assert_eq!(desk.exchange.status().wanted, 0);
    assert_eq!(desk.effects(), []);
    desk.chunk(B, 1, chunk(None, &blocks[..2], MoreRows::More));
    let expected = ChunkWanted { export: ticket_of(B, 1), after: Some(blocks[1].name) };
    assert_eq!(said(&desk.store_knows_nothing()), [(B, ExchangeMessage::ChunkWanted(expected))], "the next one, ahead");
    desk.chunk(B, 1, chunk(None, &blocks[..2], MoreRows::More));
    assert_eq!(desk.exchange.status().wanted, 2, "a repetition changes nothing");
}

#[test]
fn a_chunk_that_is_lost_is_asked_for_again_and_in_the_end_another_snapshot() {
    let mut desk = pulling(&blocks(0..1), config());
    let mut questions = 1;
    for _ in 0..10 * config().fetch_ticks_max {
        desk.ticks(1);
        for (_, message) in said(&desk.effects()) {
            match message {
                ExchangeMessage::ChunkWanted(_) => questions += 1,
                ExchangeMessage::SnapshotWanted(_) => return assert_eq!(questions, 4),
                _ => {}
            }
        }
    }
    panic!("{questions} questions and no other snapshot");
}

#[test]
fn attempts_get_longer_while_no_chunk_comes_but_keep_the_export_open() {
    let mut desk = pulling(&blocks(0..1), ExchangeConfig { fetch_ticks_max: 3, export_ticks_max: 24, ..config() });
    let mut ends = Vec::new();
    for tick in 1..=144 {
        desk.step(ExchangeInput::Tick);
        for (_, message) in said(&desk.effects()) {
            if let ExchangeMessage::SnapshotWanted(wanted) = message {
                ends.push(tick);
                desk.opened(B, wanted.ticket, 1 + tick, manifest(9, &blocks(0..1)));
            }
        }
    }
    assert_eq!(ends, [12, 24, 48, 96, 144]);
}

#[test]
fn a_chunk_that_waits_behind_a_slow_block_ends_no_import() {
    let blocks = blocks(0..2);
    let mut desk = pulling(&blocks, config());
    desk.chunk(B, 1, chunk(None, &blocks[..1], MoreRows::More));
    let (from, ticket, ..) = fetches(&desk.store_knows_nothing())[0];
    let begins_again = |desk: &mut Fixture| {
        (0..6 * config().fetch_ticks_max).for_each(|_| desk.step(ExchangeInput::Tick));
        said(&desk.effects()).iter().any(|(_, message)| matches!(message, ExchangeMessage::SnapshotWanted(_)))
    };
    assert!(!begins_again(&mut desk));
    desk.fetched(from, ticket, blocks[0]);
    assert!(begins_again(&mut desk));
}

#[test]
fn another_leader_changes_nothing_unless_it_needs_more() {
    let mut desk = pulling(&blocks(0..2), config());
    desk.step(ExchangeInput::Leader { term: Term(2), leader: Some(C) });
    desk.offered(C, 9);
    assert_eq!(said(&desk.effects()), [], "what B gives covers that");
    desk.offered(C, 10);
    let (to, wanted) = desk.asked();
    assert_eq!((to, wanted.least), (C, LogIndex(10)));
}

#[test]
fn a_snapshot_that_is_gone_is_replaced_by_a_newer_one_and_payloads_are_kept() {
    let blocks = blocks(0..3);
    let mut desk = pulling(&blocks, config());
    desk.chunk(B, 1, chunk(None, &blocks[..2], MoreRows::More));
    for (from, ticket, named) in fetches(&desk.store_knows_nothing()) {
        desk.fetched(from, ticket, BlockDescriptor { name: named, length: 100 });
    }
    desk.effects();
    desk.step(ExchangeInput::Message { from: B, message: ExchangeMessage::ExportGone(ticket_of(B, 1)) });
    let (_, wanted) = desk.asked();
    desk.opened(B, wanted.ticket, 2, manifest(12, &blocks));
    desk.chunk(B, 2, chunk(None, &blocks, MoreRows::Nothing));
    let asked: Vec<Multihash> = fetches(&desk.store_knows_nothing()).into_iter().map(|(_, _, name)| name).collect();
    assert_eq!(asked, [blocks[2].name]);
}

#[test]
fn what_nobody_has_is_looked_for_in_a_newer_snapshot_and_then_named() {
    let blocks = blocks(0..1);
    let mut desk = pulling(&blocks, config());
    let nobody_has = |desk: &mut Fixture| {
        for _ in 0..40 {
            let effects = desk.store_knows_nothing();
            for (from, ticket, name) in fetches(&effects) {
                let missing = PayloadMissing { ticket, name, reason: MissingReason::Absent };
                desk.step(ExchangeInput::Message { from, message: ExchangeMessage::Missing(missing) });
            }
            if effects.iter().any(|effect| matches!(effect, ExchangeEffect::ImportChunk { .. })) {
                desk.step(ExchangeInput::ChunkImported);
            }
            desk.ticks(1);
            let tells = |effect: &ExchangeEffect<BlockDescriptor>| {
                matches!(
                    effect,
                    ExchangeEffect::SnapshotStuck { .. } | ExchangeEffect::Send { message: ExchangeMessage::SnapshotWanted(_), .. }
                )
            };
            if let Some(told) = effects.into_iter().find(tells) {
                return Some(told);
            }
        }
        None
    };
    desk.chunk(B, 1, chunk(None, &blocks, MoreRows::Nothing));
    let Some(ExchangeEffect::Send { to: B, message: ExchangeMessage::SnapshotWanted(wanted) }) = nobody_has(&mut desk) else {
        panic!("a newer snapshot was not asked for");
    };
    desk.opened(B, wanted.ticket, 2, manifest(12, &blocks));
    desk.chunk(B, 2, chunk(None, &blocks, MoreRows::Nothing));
    let stuck = ExchangeEffect::SnapshotStuck { name: blocks[0].name, position: at(1, 12) };
    assert_eq!(nobody_has(&mut desk), Some(stuck));
}

/// The blocks that a node deletes of `stored` for a snapshot at entry 9, with its log ending at `last`.
fn shed(stored: &[BlockDescriptor], last: u64, write: Result<(), StoreFailure>) -> Vec<Multihash> {
    shed_by(Fixture::led_by(B), stored, last, write)
}

fn shed_by(mut desk: Fixture, stored: &[BlockDescriptor], last: u64, write: Result<(), StoreFailure>) -> Vec<Multihash> {
    desk.appended(last, stored);
    desk.exchange.lease(stored[5].name, crate::payloads::LeaseHolder::Reader);
    desk.pushed(B, block(99), 1);
    desk.step(ExchangeInput::Stored { name: block(99).name, result: write });
    desk.exchange.watch_room(|_| None);
    desk.offered(B, 5);
    let (_, wanted) = desk.asked();
    desk.opened(B, wanted.ticket, 1, manifest(9, &[stored[1], stored[3]]));
    desk.chunk(B, 1, chunk(None, &stored[1..2], MoreRows::More));
    desk.step(ExchangeInput::StoreListed { entries: stored[..4].to_vec(), next: Some(stored[3].name) });
    desk.chunk(B, 1, chunk(Some(stored[1].name), &stored[3..4], MoreRows::Nothing));
    desk.step(ExchangeInput::StoreListed { entries: stored[4..].to_vec(), next: None });
    super::fixture::deletes(&desk.effects())
}

#[test]
fn only_a_full_node_behind_a_snapshot_drops_the_unused_blocks_that_the_snapshot_lacks() {
    let stored = blocks(0..6);
    assert_eq!(shed(&stored, 4, Err(StoreFailure::Full)), [0, 2, 4].map(|place| stored[place].name));
    assert_eq!(shed(&stored, 10, Err(StoreFailure::Full)), [], "the entry is newer than the snapshot");
    assert_eq!(shed(&stored, 4, Ok(())), [], "the store has room");
}

#[test]
fn a_lost_tail_holds_the_sweep_but_a_full_node_still_makes_room() {
    let sweeps = |desk: &mut Fixture| {
        desk.ticks(2);
        desk.effects().iter().any(|effect| matches!(effect, ExchangeEffect::ListStore { .. }))
    };
    let [mut idle, full] = [(); 2].map(|()| {
        let mut desk = Fixture::starting(config());
        desk.exchange.await_lost_tail(LostTail { term: Term(1), index: LogIndex(8) });
        desk.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
        desk.step(ExchangeInput::Leader { term: Term(1), leader: Some(B) });
        assert!(!sweeps(&mut desk));
        desk
    });
    assert_eq!(shed_by(full, &blocks(0..6), 4, Err(StoreFailure::Full)).len(), 3);
    for term in [1, 2] {
        idle.step(ExchangeInput::SnapshotInstalled { position: at(term, 5 * term) });
        assert_eq!(sweeps(&mut idle), term == 2);
    }
}

#[test]
fn a_log_that_grows_by_itself_needs_no_snapshot() {
    let mut desk = pulling(&blocks(0..1), config());
    desk.appended(1, &[]);
    let effects = desk.effects();
    assert_eq!(said(&effects), [(B, ExchangeMessage::ExportClosed(ticket_of(B, 1)))]);
    assert!(effects.contains(&ExchangeEffect::ClearImport));
}

/// Gives a snapshot of entry 8 to B.
pub(super) fn giving(bounds: ExchangeConfig) -> (Fixture, ExportTicket, RemoteTicket) {
    let mut desk = Fixture::with(ME, bounds);
    desk.applied(7, &[], &[]);
    let wanted = SnapshotWanted { ticket: ticket_of(B, 1), least: LogIndex(5) };
    desk.step(ExchangeInput::Message { from: B, message: ExchangeMessage::SnapshotWanted(wanted) });
    let [ExchangeEffect::OpenExport { export }] = desk.effects()[..] else { panic!("an export is opened") };
    assert_eq!(desk.exchange.compaction_floor(), LogIndex(7), "from the moment on in which it is wanted");
    desk.step(ExchangeInput::ExportReady { export, manifest: Some(manifest(8, &[])) });
    let [ExchangeEffect::Send { to: B, message: ExchangeMessage::ExportOpened(opened) }] = &desk.effects()[..] else {
        panic!("the asker is told")
    };
    let remote = opened.export;
    assert_eq!(desk.exchange.compaction_floor(), LogIndex(8));
    (desk, export, remote)
}

#[test]
fn an_export_pays_for_inlined_and_deleted_blocks_but_not_for_visible_ones() {
    let large = |index| BlockDescriptor { length: 10_000, ..block(index) };
    let survives = |after_put: &dyn Fn(&mut Fixture, u64, RemoteTicket)| {
        let (mut desk, _, remote) = giving(ExchangeConfig { pinned_payload_bytes_max: 50_000, ..config() });
        for index in (10..50).step_by(2) {
            desk.appended(index, &[large(index)]);
            desk.applied(index, &[large(index)], &[]);
            after_put(&mut desk, index, remote);
            desk.ticks(1);
        }
        desk.exchange.status().exports == 1
    };
    let delete = |desk: &mut Fixture, index, length| {
        desk.applied(index + 1, &[], &[block(index + 100)]);
        desk.step(ExchangeInput::Statted { name: block(index + 100).name, length: Some(length) });
    };
    assert!(survives(&|_, _, _| {}));
    assert!(survives(&|desk, index, _| delete(desk, index, 100)));
    assert!(!survives(&|desk, index, _| delete(desk, index, 10_000)));
    assert!(!survives(&|desk, index, _| {
        desk.step(ExchangeInput::InlineApplied { index: LogIndex(index), payload: large(index) });
    }));
    // The receiver follows 19 entries behind, and the entries before cost nothing any more.
    assert!(!survives(&|desk, index, _| delete(desk, index, 4_000)));
    assert!(survives(&|desk, index, export| {
        delete(desk, index, 4_000);
        let needed = ExportNeeded { export, after: LogIndex(index.saturating_sub(18)) };
        desk.step(ExchangeInput::Message { from: B, message: ExchangeMessage::ExportNeeded(needed) });
    }));
}

#[test]
fn an_export_keeps_a_bounded_number_of_deleted_blocks() {
    for (deleted, exports) in [(10, 1), (11, 0)] {
        let (mut desk, ..) = giving(ExchangeConfig { pinned_entries_max: 10, ..config() });
        desk.applied(9, &[], &blocks(0..deleted));
        desk.store_knows_nothing();
        desk.ticks(1);
        assert_eq!(desk.exchange.status().exports, exports);
    }
}

#[test]
fn the_small_blocks_of_a_chunk_take_few_round_trips() {
    let blocks = blocks(0..992);
    let mut desk = pulling(&blocks, config());
    desk.chunk(B, 1, chunk(None, &blocks, MoreRows::Nothing));
    assert_eq!([1; 6].map(|ticks| desk.round_trip(ticks, usize::MAX)), [32, 64, 128, 256, 512, 0]);
}

#[test]
fn a_member_gives_what_an_earlier_life_applied() {
    let mut desk = Fixture::with(ME, config());
    desk.step(ExchangeInput::ReplayFinished { applied: LogIndex(7) });
    let wanted = SnapshotWanted { ticket: ticket_of(B, 1), least: LogIndex(7) };
    desk.step(ExchangeInput::Message { from: B, message: ExchangeMessage::SnapshotWanted(wanted) });
    assert!(matches!(desk.effects()[..], [ExchangeEffect::OpenExport { .. }]), "though it applied nothing itself");
}

#[test]
fn a_removed_node_gets_no_snapshot() {
    let opens = |removed_through| {
        let mut desk = Fixture::with(ME, config());
        desk.applied(7, &[], &[]);
        desk.step(ExchangeInput::Membership { membership: Membership { removed_through, ..voters(&[ME]) } });
        let wanted = SnapshotWanted { ticket: ticket_of(B, 1), least: LogIndex(5) };
        desk.step(ExchangeInput::Message { from: B, message: ExchangeMessage::SnapshotWanted(wanted) });
        desk.effects().iter().any(|effect| matches!(effect, ExchangeEffect::OpenExport { .. }))
    };
    assert!(!opens(Some(B)));
    assert!(opens(None), "the log of a new member may be behind its own invitation");
}

#[test]
fn a_tail_that_waits_for_the_member_that_is_fed_ends_no_export() {
    let mut desk = Fixture::with(ME, ExchangeConfig { pinned_payload_bytes_max: 10, ..config() });
    desk.applied(7, &[], &[]);
    let wanted = SnapshotWanted { ticket: ticket_of(B, 1), least: LogIndex(5) };
    desk.step(ExchangeInput::Message { from: B, message: ExchangeMessage::SnapshotWanted(wanted) });
    let tail = blocks(0..3);
    for (index, block) in (8..).zip(&tail) {
        desk.appended(index, &[*block]);
    }
    desk.ticks(2);
    assert_eq!(desk.exchange.compaction_floor(), LogIndex(7), "it stands, with {tail:?} behind it");
    desk.applied(8, &tail[..1], &[]);
    desk.ticks(2);
    assert_eq!(desk.exchange.compaction_floor(), LogIndex(u64::MAX), "what is applied could be compacted");
}

#[test]
fn an_export_keeps_the_log_until_it_is_closed_or_nobody_asks_or_it_keeps_too_much() {
    let pinned = |desk: &Fixture| desk.exchange.compaction_floor();
    let open = |pinned_entries_max| giving(ExchangeConfig { pinned_entries_max, ..config() });
    let gone = |mut desk: Fixture, export: ExportTicket, remote: RemoteTicket| {
        assert!(desk.effects().contains(&ExchangeEffect::CloseExport { export }));
        assert_eq!(pinned(&desk), LogIndex(u64::MAX));
        let wanted = ChunkWanted { export: remote, after: None };
        desk.step(ExchangeInput::Message { from: B, message: ExchangeMessage::ChunkWanted(wanted) });
        assert_eq!(said(&desk.effects()), [(B, ExchangeMessage::ExportGone(remote))]);
    };
    let (mut desk, export, remote) = open(100);
    desk.step(ExchangeInput::Message { from: C, message: ExchangeMessage::ExportClosed(remote) });
    assert_eq!(pinned(&desk), LogIndex(8), "it isn't C's");
    desk.step(ExchangeInput::Message { from: B, message: ExchangeMessage::ExportClosed(remote) });
    gone(desk, export, remote);
    let (mut desk, export, remote) = open(100);
    desk.ticks(config().export_ticks_max);
    gone(desk, export, remote);
    let (mut desk, export, remote) = open(10);
    desk.applied(19, &[], &[]);
    desk.ticks(1);
    gone(desk, export, remote);
}

#[test]
fn the_log_is_kept_for_a_receiver_that_gets_on_until_its_own_is_level() {
    let (mut desk, export, remote) = giving(config());
    let needs = |desk: &mut Fixture, from, after| {
        let needed = ExportNeeded { export: remote, after: LogIndex(after) };
        desk.step(ExchangeInput::Message { from, message: ExchangeMessage::ExportNeeded(needed) });
        let floor = desk.exchange.compaction_floor();
        (desk.effects(), floor)
    };
    let gone = |to| ExchangeEffect::Send { to, message: ExchangeMessage::ExportGone(remote) };
    for _ in 0..3 {
        desk.ticks(config().export_ticks_max - 1);
        assert_eq!(needs(&mut desk, B, 8), (vec![], LogIndex(8)), "payloads come");
    }
    assert_eq!(needs(&mut desk, C, 8), (vec![gone(C)], LogIndex(8)), "it isn't C's");
    desk.applied(500, &[], &[]);
    assert_eq!(needs(&mut desk, B, 108), (vec![ExchangeEffect::CloseExport { export }], LogIndex(108)), "it is installed");
    assert_eq!(needs(&mut desk, B, 400), (vec![], LogIndex(400)));
    desk.applied(600, &[], &[]);
    assert_eq!(needs(&mut desk, B, 590), (vec![gone(B)], LogIndex(u64::MAX)));
    let (mut desk, ..) = giving(config());
    desk.ticks(config().export_ticks_max);
    assert_eq!(desk.exchange.compaction_floor(), LogIndex(u64::MAX), "who says nothing is dead or stuck");
}

#[test]
fn a_full_store_ends_only_an_export_that_keeps_deleted_blocks() {
    let (mut desk, export, _) = giving(config());
    desk.pushed(C, block(1), 1);
    desk.step(ExchangeInput::Stored { name: block(1).name, result: Err(StoreFailure::Full) });
    let is_closed = |desk: &mut Fixture| {
        desk.ticks(2);
        desk.effects().contains(&ExchangeEffect::CloseExport { export })
    };
    assert!(!is_closed(&mut desk), "no block is deleted");
    desk.applied(8, &[], &[block(2)]);
    assert!(!is_closed(&mut desk), "the snapshot includes the delete");
    desk.compacted(8);
    desk.applied(9, &[], &[block(3)]);
    assert!(is_closed(&mut desk));
    assert_eq!(desk.exchange.compaction_floor(), LogIndex(u64::MAX));
}
