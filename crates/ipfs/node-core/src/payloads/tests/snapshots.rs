//! Imports from a leader and exports to a follower, step by step.

use blockraft_blocks::Multihash;
use blockraft_types::{ChainDigest, LogIndex, LostLogTail, Membership, NodeId, RemoteRequestId, Term};
use bytes::Bytes;

use super::fixture::{B, C, Fixture, ME, at, block, config, fetches, stores, ticket_of, voters};
use crate::payloads::input::StoreFailure;
use crate::payloads::message::{
    ExchangeMessage, PayloadMissingReason, PayloadMissingResponse, SnapshotChunkRequest, SnapshotExportKeepAlive,
    SnapshotExportRequest, SnapshotExportResponse,
};
use crate::payloads::ticket::SnapshotExportId;
use crate::payloads::{
    BlockDescriptor, BulkTransferHeader, ChunkContinuation, ExchangeEffect, ExchangeInput, ManifestRow,
    PayloadExchangeConfig, SnapshotChunk, SnapshotManifest, SnapshotSealOutcome,
};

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

fn chunk(after: Option<Multihash>, blocks: &[BlockDescriptor], rest: ChunkContinuation) -> SnapshotChunk {
    let rows =
        blocks.iter().map(|named| ManifestRow { named: *named, created: at(1, 1), block_refs: Bytes::new() }).collect();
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
    fn asked(&mut self) -> (NodeId, SnapshotExportRequest) {
        let asked = self.effects().into_iter().find_map(|effect| match effect {
            ExchangeEffect::Send { to, message: ExchangeMessage::SnapshotWanted(wanted) } => Some((to, wanted)),
            _ => None,
        });
        asked.expect("a snapshot is asked for")
    }

    fn opened(&mut self, from: NodeId, ticket: RemoteRequestId, export: u64, manifest: SnapshotManifest) {
        let opened = SnapshotExportResponse { ticket, export: ticket_of(from, export), manifest };
        self.step(ExchangeInput::Message { from, message: ExchangeMessage::ExportOpened(opened) });
    }

    fn chunk(&mut self, from: NodeId, export: u64, chunk: SnapshotChunk) {
        self.step(ExchangeInput::ChunkArrived { from, export: ticket_of(from, export), chunk });
    }

    /// Responds to a fetch and stores the payload.
    fn fetched(&mut self, from: NodeId, ticket: RemoteRequestId, block: BlockDescriptor) {
        let header = BulkTransferHeader::Fetched { ticket, name: block.name };
        self.step(ExchangeInput::Arrived { from, header, payload: block });
        self.stored(block);
    }
}

/// A node with an offer from B for a snapshot of `blocks`, and with the manifest.
fn pulling(blocks: &[BlockDescriptor], config: PayloadExchangeConfig) -> Fixture {
    let mut fixture = Fixture::with(B, config);
    fixture.offered(B, 5);
    let (to, wanted) = fixture.asked();
    assert_eq!((to, wanted.least), (B, LogIndex(5)));
    fixture.opened(B, wanted.ticket, 1, manifest(9, blocks));
    let expected = SnapshotChunkRequest { export: ticket_of(B, 1), after: None };
    assert_eq!(said(&fixture.effects()), [(B, ExchangeMessage::ChunkWanted(expected))]);
    fixture
}

#[test]
fn a_snapshot_is_complete_only_with_its_payloads_and_those_that_are_here_are_not_fetched() {
    let blocks = blocks(0..3);
    let mut fixture = pulling(&blocks, config());
    fixture.staged(blocks[1]);
    fixture.chunk(B, 1, chunk(None, &blocks, ChunkContinuation::Nothing));
    let asked = fetches(&fixture.store_knows_nothing());
    assert_eq!(asked.len(), 2, "one is here already");
    fixture.fetched(asked[0].0, asked[0].1, blocks[0]);
    assert!(!fixture.effects().iter().any(|effect| matches!(effect, ExchangeEffect::ImportChunk { .. })));
    fixture.fetched(asked[1].0, asked[1].1, blocks[2]);
    assert!(
        fixture
            .effects()
            .contains(&ExchangeEffect::ImportChunk { chunk: chunk(None, &blocks, ChunkContinuation::Nothing) })
    );
    assert_eq!(fixture.exchange.status().leases.transfer, 3);
    fixture.step(ExchangeInput::ChunkImported);
    let status = fixture.exchange.status();
    assert_eq!(status.leases.transfer, 0, "the rows name them now");
    assert_eq!((status.names, status.staged_bytes), (0, 0), "and nothing of them is remembered");
    assert!(fixture.effects().contains(&ExchangeEffect::SealImport { manifest: manifest(9, &blocks) }));
    fixture.step(ExchangeInput::ImportSealed { outcome: SnapshotSealOutcome::Whole });
    assert_eq!(fixture.effects(), [ExchangeEffect::SnapshotComplete { manifest: manifest(9, &blocks) }]);
    fixture.step(ExchangeInput::SnapshotInstalled { position: at(1, 9) });
    assert_eq!(fixture.effects(), [ExchangeEffect::ClearImport]);
    // B keeps its log after the snapshot, and receives reports of this node's durable index, until B closes the export.
    let mut needed_after = |last| {
        fixture.appended(last, &[]);
        fixture.step(ExchangeInput::Persisted { position: at(1, last) });
        fixture.ticks(config().retry_ticks);
        said(&fixture.effects())
    };
    let needed = |after| {
        ExchangeMessage::ExportNeeded(SnapshotExportKeepAlive { export: ticket_of(B, 1), after: LogIndex(after) })
    };
    assert_eq!(needed_after(10), [(B, needed(10))]);
    assert_eq!(needed_after(15), [(B, needed(15))]);
    fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::ExportGone(ticket_of(B, 1)) });
    fixture.appended(16, &[]);
    fixture.step(ExchangeInput::Persisted { position: at(1, 16) });
    fixture.ticks(config().retry_ticks);
    assert_eq!(said(&fixture.effects()), []);
}

#[test]
fn as_long_as_payloads_come_the_giver_is_told_to_keep_its_log_and_no_longer() {
    let blocks = blocks(0..3);
    let mut fixture = pulling(&blocks, PayloadExchangeConfig { export_ticks_max: 40, ..config() });
    fixture.chunk(B, 1, chunk(None, &blocks, ChunkContinuation::Nothing));
    let asked = fetches(&fixture.store_knows_nothing());
    let needed = ExchangeMessage::ExportNeeded(SnapshotExportKeepAlive { export: ticket_of(B, 1), after: LogIndex(9) });
    for (number, (from, ticket, name)) in (1..).zip(asked.into_iter().take(2)) {
        fixture.ticks(15);
        let said_before = said(&fixture.effects());
        assert_eq!(said_before, [], "nothing came since {number}");
        fixture.fetched(from, ticket, BlockDescriptor { name, length: 100 });
        assert_eq!(said(&fixture.effects()), [(B, needed.clone())]);
    }
    fixture.ticks(200);
    assert!(!said(&fixture.effects()).contains(&(B, needed)), "a transfer that stands still holds nothing back");
}

#[test]
fn the_memory_of_an_import_and_the_space_that_is_left_do_not_hang_on_how_much_came() {
    let blocks = blocks(0..100);
    let mut fixture = pulling(&blocks, PayloadExchangeConfig { staged_blocks_max: 20, ..config() });
    let mut after = None;
    for (number, piece) in (1..).zip(blocks.chunks(10)) {
        let rest = if number == 10 { ChunkContinuation::Nothing } else { ChunkContinuation::More };
        fixture.chunk(B, 1, chunk(after, piece, rest));
        after = piece.last().map(|block| block.name);
        loop {
            let asked = fetches(&fixture.store_knows_nothing());
            if asked.is_empty() {
                break;
            }
            for (from, ticket, name) in asked {
                fixture.fetched(from, ticket, BlockDescriptor { name, length: 100 });
            }
            fixture.ticks(1);
        }
        fixture.step(ExchangeInput::ChunkImported);
        let status = fixture.exchange.status();
        assert_eq!((status.names, status.staged_blocks), (0, 0), "after chunk {number}");
    }
    // Peers may continue to push new puts.
    fixture.pushed(C, block(1_000), 1);
    assert_eq!(stores(&fixture.effects()), [block(1_000)]);
}

/// The rows of an import interrupted by a crash protect its payloads, regardless of the log.
#[test]
fn a_replay_of_the_log_clears_no_import_away() {
    let mut fixture = Fixture::starting(config());
    fixture.step(ExchangeInput::Replayed { position: at(1, 1), names: Vec::new() });
    fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
    assert!(!fixture.effects().contains(&ExchangeEffect::ClearImport));
    fixture.appended(2, &[]);
    assert!(fixture.effects().contains(&ExchangeEffect::ClearImport), "now the log grows by itself");
}

/// The other peer would send the same bytes once more.
#[test]
fn a_peer_that_sends_slowly_is_not_overdue_with_what_waits_behind() {
    let blocks = blocks(0..10);
    let mut fixture = pulling(&blocks, config());
    fixture.step(ExchangeInput::PeerDisconnected { peer: C });
    fixture.chunk(B, 1, chunk(None, &blocks, ChunkContinuation::Nothing));
    let mut asked = fetches(&fixture.store_knows_nothing());
    assert_eq!(asked.len(), 10);
    fixture.step(ExchangeInput::PeerConnected { peer: C });
    while asked.len() > 5 {
        fixture.ticks(config().fetch_ticks_max - 1);
        let (from, ticket, name) = asked.remove(0);
        fixture.fetched(from, ticket, BlockDescriptor { name, length: 100 });
        assert_eq!(fetches(&fixture.effects()), []);
    }
    fixture.ticks(config().fetch_ticks_max);
    assert_eq!(fetches(&fixture.effects()).len(), 5, "now it is silent");
}

#[test]
fn all_peers_are_asked_for_payloads_within_bounds_of_number_bytes_and_rate() {
    let blocks = blocks(0..40);
    let bounds = PayloadExchangeConfig {
        snapshot_fetches_max: 8,
        snapshot_tick_bytes_max: 200,
        snapshot_names_max: 40,
        ..config()
    };
    let mut fixture = pulling(&blocks, bounds);
    fixture.chunk(B, 1, chunk(None, &blocks, ChunkContinuation::Nothing));
    let mut peers = std::collections::BTreeMap::new();
    let mut bytes = 0_u64;
    let mut ticks = 0_u64;
    while fixture.exchange.status().wanted > 0 {
        for (from, ticket, named) in fetches(&fixture.store_knows_nothing()) {
            let status = fixture.exchange.status();
            assert!(
                status.snapshot_fetches <= 8 && status.snapshot_fetch_bytes <= status.bounds.snapshot_fetch_bytes_max
            );
            *peers.entry(from).or_insert(0) += 1;
            bytes += 100;
            fixture.fetched(from, ticket, BlockDescriptor { name: named, length: 100 });
        }
        assert!(bytes <= 200 * (ticks + 2) + 100, "{bytes} bytes in {ticks} ticks");
        fixture.ticks(1);
        ticks += 1;
    }
    assert_eq!(peers.keys().copied().collect::<Vec<_>>(), [B, C]);
    assert!(peers.values().all(|count| *count >= 10), "{peers:?}");
}

#[test]
fn chunks_of_another_snapshot_or_out_of_order_are_dropped() {
    let blocks = blocks(0..4);
    let mut fixture = pulling(&blocks, config());
    fixture.chunk(B, 2, chunk(None, &blocks[..2], ChunkContinuation::More));
    fixture.chunk(B, 1, chunk(Some(blocks[0].name), &blocks[1..2], ChunkContinuation::More));
    fixture.chunk(B, 1, chunk(None, &[blocks[1], blocks[0]], ChunkContinuation::More));
    fixture.chunk(B, 1, chunk(None, &[], ChunkContinuation::More));
    assert_eq!(fixture.exchange.status().wanted, 0);
    assert_eq!(fixture.effects(), []);
    fixture.chunk(B, 1, chunk(None, &blocks[..2], ChunkContinuation::More));
    let expected = SnapshotChunkRequest { export: ticket_of(B, 1), after: Some(blocks[1].name) };
    assert_eq!(
        said(&fixture.store_knows_nothing()),
        [(B, ExchangeMessage::ChunkWanted(expected))],
        "the next one, ahead"
    );
    fixture.chunk(B, 1, chunk(None, &blocks[..2], ChunkContinuation::More));
    assert_eq!(fixture.exchange.status().wanted, 2, "a repetition changes nothing");
}

#[test]
fn a_chunk_that_is_lost_is_asked_for_again_and_in_the_end_another_snapshot() {
    let mut fixture = pulling(&blocks(0..1), config());
    let mut questions = 1;
    for _ in 0..10 * config().fetch_ticks_max {
        fixture.ticks(1);
        for (_, message) in said(&fixture.effects()) {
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
    let mut fixture =
        pulling(&blocks(0..1), PayloadExchangeConfig { fetch_ticks_max: 3, export_ticks_max: 24, ..config() });
    let mut ends = Vec::new();
    for tick in 1..=144 {
        fixture.step(ExchangeInput::Tick);
        for (_, message) in said(&fixture.effects()) {
            if let ExchangeMessage::SnapshotWanted(wanted) = message {
                ends.push(tick);
                fixture.opened(B, wanted.ticket, 1 + tick, manifest(9, &blocks(0..1)));
            }
        }
    }
    assert_eq!(ends, [12, 24, 48, 96, 144]);
}

#[test]
fn a_chunk_that_waits_behind_a_slow_block_ends_no_import() {
    let blocks = blocks(0..2);
    let mut fixture = pulling(&blocks, config());
    fixture.chunk(B, 1, chunk(None, &blocks[..1], ChunkContinuation::More));
    let (from, ticket, ..) = fetches(&fixture.store_knows_nothing())[0];
    let begins_again = |fixture: &mut Fixture| {
        (0..6 * config().fetch_ticks_max).for_each(|_| fixture.step(ExchangeInput::Tick));
        said(&fixture.effects()).iter().any(|(_, message)| matches!(message, ExchangeMessage::SnapshotWanted(_)))
    };
    assert!(!begins_again(&mut fixture));
    fixture.fetched(from, ticket, blocks[0]);
    assert!(begins_again(&mut fixture));
}

#[test]
fn another_leader_changes_nothing_unless_it_needs_more() {
    let mut fixture = pulling(&blocks(0..2), config());
    fixture.step(ExchangeInput::Leader { term: Term(2), leader: Some(C) });
    fixture.offered(C, 9);
    assert_eq!(said(&fixture.effects()), [], "what B gives covers that");
    fixture.offered(C, 10);
    let (to, wanted) = fixture.asked();
    assert_eq!((to, wanted.least), (C, LogIndex(10)));
}

#[test]
fn a_snapshot_that_is_gone_is_replaced_by_a_newer_one_and_payloads_are_kept() {
    let blocks = blocks(0..3);
    let mut fixture = pulling(&blocks, config());
    fixture.chunk(B, 1, chunk(None, &blocks[..2], ChunkContinuation::More));
    for (from, ticket, named) in fetches(&fixture.store_knows_nothing()) {
        fixture.fetched(from, ticket, BlockDescriptor { name: named, length: 100 });
    }
    fixture.effects();
    fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::ExportGone(ticket_of(B, 1)) });
    let (_, wanted) = fixture.asked();
    fixture.opened(B, wanted.ticket, 2, manifest(12, &blocks));
    fixture.chunk(B, 2, chunk(None, &blocks, ChunkContinuation::Nothing));
    let asked: Vec<Multihash> = fetches(&fixture.store_knows_nothing()).into_iter().map(|(_, _, name)| name).collect();
    assert_eq!(asked, [blocks[2].name]);
}

#[test]
fn what_nobody_has_is_looked_for_in_a_newer_snapshot_and_then_named() {
    let blocks = blocks(0..1);
    let mut fixture = pulling(&blocks, config());
    let nobody_has = |fixture: &mut Fixture| {
        for _ in 0..40 {
            let effects = fixture.store_knows_nothing();
            for (from, ticket, name) in fetches(&effects) {
                let missing = PayloadMissingResponse { ticket, name, reason: PayloadMissingReason::Absent };
                fixture.step(ExchangeInput::Message { from, message: ExchangeMessage::Missing(missing) });
            }
            if effects.iter().any(|effect| matches!(effect, ExchangeEffect::ImportChunk { .. })) {
                fixture.step(ExchangeInput::ChunkImported);
            }
            fixture.ticks(1);
            let tells = |effect: &ExchangeEffect<BlockDescriptor>| {
                matches!(
                    effect,
                    ExchangeEffect::SnapshotStuck { .. }
                        | ExchangeEffect::Send { message: ExchangeMessage::SnapshotWanted(_), .. }
                )
            };
            if let Some(told) = effects.into_iter().find(tells) {
                return Some(told);
            }
        }
        None
    };
    fixture.chunk(B, 1, chunk(None, &blocks, ChunkContinuation::Nothing));
    let Some(ExchangeEffect::Send { to: B, message: ExchangeMessage::SnapshotWanted(wanted) }) =
        nobody_has(&mut fixture)
    else {
        panic!("a newer snapshot was not asked for");
    };
    fixture.opened(B, wanted.ticket, 2, manifest(12, &blocks));
    fixture.chunk(B, 2, chunk(None, &blocks, ChunkContinuation::Nothing));
    let stuck = ExchangeEffect::SnapshotStuck { name: blocks[0].name, position: at(1, 12) };
    assert_eq!(nobody_has(&mut fixture), Some(stuck));
}

/// The blocks that a node deletes of `stored` for a snapshot at entry 9, with its log ending at `last`.
fn shed(stored: &[BlockDescriptor], last: u64, write: Result<(), StoreFailure>) -> Vec<Multihash> {
    shed_by(Fixture::led_by(B), stored, last, write)
}

fn shed_by(
    mut fixture: Fixture,
    stored: &[BlockDescriptor],
    last: u64,
    write: Result<(), StoreFailure>,
) -> Vec<Multihash> {
    fixture.appended(last, stored);
    fixture.exchange.lease(stored[5].name, crate::payloads::LeaseHolder::Reader);
    fixture.pushed(B, block(99), 1);
    fixture.step(ExchangeInput::Stored { name: block(99).name, result: write });
    fixture.exchange.monitor_capacity(|_| None);
    fixture.offered(B, 5);
    let (_, wanted) = fixture.asked();
    fixture.opened(B, wanted.ticket, 1, manifest(9, &[stored[1], stored[3]]));
    fixture.chunk(B, 1, chunk(None, &stored[1..2], ChunkContinuation::More));
    fixture.step(ExchangeInput::StoreListed { entries: stored[..4].to_vec(), next: Some(stored[3].name) });
    fixture.chunk(B, 1, chunk(Some(stored[1].name), &stored[3..4], ChunkContinuation::Nothing));
    fixture.step(ExchangeInput::StoreListed { entries: stored[4..].to_vec(), next: None });
    super::fixture::deletes(&fixture.effects())
}

#[test]
fn only_a_full_node_behind_a_snapshot_drops_the_unused_blocks_that_the_snapshot_lacks() {
    let stored = blocks(0..6);
    assert_eq!(shed(&stored, 4, Err(StoreFailure::Full)), [0, 2, 4].map(|index| stored[index].name));
    assert_eq!(shed(&stored, 10, Err(StoreFailure::Full)), [], "the entry is newer than the snapshot");
    assert_eq!(shed(&stored, 4, Ok(())), [], "the store has room");
}

#[test]
fn a_lost_tail_holds_the_sweep_but_a_full_node_still_frees_space() {
    let sweeps = |fixture: &mut Fixture| {
        fixture.ticks(2);
        fixture.effects().iter().any(|effect| matches!(effect, ExchangeEffect::ListStore { .. }))
    };
    let [mut idle, full] = [(); 2].map(|()| {
        let mut fixture = Fixture::starting(config());
        fixture.exchange.await_lost_tail(LostLogTail { term: Term(1), index: LogIndex(8) });
        fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex::ZERO });
        fixture.step(ExchangeInput::Leader { term: Term(1), leader: Some(B) });
        assert!(!sweeps(&mut fixture));
        fixture
    });
    assert_eq!(shed_by(full, &blocks(0..6), 4, Err(StoreFailure::Full)).len(), 3);
    for term in [1, 2] {
        idle.step(ExchangeInput::SnapshotInstalled { position: at(term, 5 * term) });
        assert_eq!(sweeps(&mut idle), term == 2);
    }
}

#[test]
fn a_log_that_grows_by_itself_needs_no_snapshot() {
    let mut fixture = pulling(&blocks(0..1), config());
    fixture.appended(1, &[]);
    let effects = fixture.effects();
    assert_eq!(said(&effects), [(B, ExchangeMessage::ExportClosed(ticket_of(B, 1)))]);
    assert!(effects.contains(&ExchangeEffect::ClearImport));
}

/// Gives a snapshot of entry 8 to B.
pub(super) fn giving(bounds: PayloadExchangeConfig) -> (Fixture, SnapshotExportId, RemoteRequestId) {
    let mut fixture = Fixture::with(ME, bounds);
    fixture.applied(7, &[], &[]);
    let wanted = SnapshotExportRequest { ticket: ticket_of(B, 1), least: LogIndex(5) };
    fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::SnapshotWanted(wanted) });
    let [ExchangeEffect::OpenExport { export }] = fixture.effects()[..] else { panic!("an export is opened") };
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(7), "from the moment on in which it is wanted");
    fixture.step(ExchangeInput::ExportReady { export, manifest: Some(manifest(8, &[])) });
    let [ExchangeEffect::Send { to: B, message: ExchangeMessage::ExportOpened(opened) }] = &fixture.effects()[..]
    else {
        panic!("the asker is told")
    };
    let remote = opened.export;
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(8));
    (fixture, export, remote)
}

#[test]
fn an_export_pays_for_inlined_and_deleted_blocks_but_not_for_visible_ones() {
    let large = |index| BlockDescriptor { length: 10_000, ..block(index) };
    let survives = |after_put: &dyn Fn(&mut Fixture, u64, RemoteRequestId)| {
        let (mut fixture, _, remote) = giving(PayloadExchangeConfig { pinned_payload_bytes_max: 50_000, ..config() });
        for index in (10..50).step_by(2) {
            fixture.appended(index, &[large(index)]);
            fixture.applied(index, &[large(index)], &[]);
            after_put(&mut fixture, index, remote);
            fixture.ticks(1);
        }
        fixture.exchange.status().exports == 1
    };
    let delete = |fixture: &mut Fixture, index, length| {
        fixture.applied(index + 1, &[], &[block(index + 100)]);
        fixture.step(ExchangeInput::Statted { name: block(index + 100).name, length: Some(length) });
    };
    assert!(survives(&|_, _, _| {}));
    assert!(survives(&|fixture, index, _| delete(fixture, index, 100)));
    assert!(!survives(&|fixture, index, _| delete(fixture, index, 10_000)));
    assert!(!survives(&|fixture, index, _| {
        fixture.step(ExchangeInput::InlineApplied { index: LogIndex(index), payload: large(index) });
    }));
    // The receiver follows 19 entries behind, and the entries before cost nothing any more.
    assert!(!survives(&|fixture, index, _| delete(fixture, index, 4_000)));
    assert!(survives(&|fixture, index, export| {
        delete(fixture, index, 4_000);
        let needed = SnapshotExportKeepAlive { export, after: LogIndex(index.saturating_sub(18)) };
        fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::ExportNeeded(needed) });
    }));
}

#[test]
fn an_export_keeps_a_bounded_number_of_deleted_blocks() {
    for (deleted, exports) in [(10, 1), (11, 0)] {
        let (mut fixture, ..) = giving(PayloadExchangeConfig { pinned_entries_max: 10, ..config() });
        fixture.applied(9, &[], &blocks(0..deleted));
        fixture.store_knows_nothing();
        fixture.ticks(1);
        assert_eq!(fixture.exchange.status().exports, exports);
    }
}

#[test]
fn the_small_blocks_of_a_chunk_take_few_round_trips() {
    let blocks = blocks(0..992);
    let mut fixture = pulling(&blocks, config());
    fixture.chunk(B, 1, chunk(None, &blocks, ChunkContinuation::Nothing));
    assert_eq!([1; 6].map(|ticks| fixture.round_trip(ticks, usize::MAX)), [32, 64, 128, 256, 512, 0]);
}

#[test]
fn a_member_gives_what_an_earlier_life_applied() {
    let mut fixture = Fixture::with(ME, config());
    fixture.step(ExchangeInput::ReplayFinished { applied: LogIndex(7) });
    let wanted = SnapshotExportRequest { ticket: ticket_of(B, 1), least: LogIndex(7) };
    fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::SnapshotWanted(wanted) });
    assert!(matches!(fixture.effects()[..], [ExchangeEffect::OpenExport { .. }]), "though it applied nothing itself");
}

#[test]
fn a_removed_node_gets_no_snapshot() {
    let opens = |removed_through| {
        let mut fixture = Fixture::with(ME, config());
        fixture.applied(7, &[], &[]);
        fixture.step(ExchangeInput::Membership { membership: Membership { removed_through, ..voters(&[ME]) } });
        let wanted = SnapshotExportRequest { ticket: ticket_of(B, 1), least: LogIndex(5) };
        fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::SnapshotWanted(wanted) });
        fixture.effects().iter().any(|effect| matches!(effect, ExchangeEffect::OpenExport { .. }))
    };
    assert!(!opens(Some(B)));
    assert!(opens(None), "the log of a new member may be behind its own invitation");
}

#[test]
fn a_tail_that_waits_for_the_member_that_is_fed_ends_no_export() {
    let mut fixture = Fixture::with(ME, PayloadExchangeConfig { pinned_payload_bytes_max: 10, ..config() });
    fixture.applied(7, &[], &[]);
    let wanted = SnapshotExportRequest { ticket: ticket_of(B, 1), least: LogIndex(5) };
    fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::SnapshotWanted(wanted) });
    let tail = blocks(0..3);
    for (index, block) in (8..).zip(&tail) {
        fixture.appended(index, &[*block]);
    }
    fixture.ticks(2);
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(7), "it stands, with {tail:?} behind it");
    fixture.applied(8, &tail[..1], &[]);
    fixture.ticks(2);
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(u64::MAX), "what is applied could be compacted");
}

#[test]
fn an_export_keeps_the_log_until_it_is_closed_or_nobody_asks_or_it_keeps_too_much() {
    let pinned = |fixture: &Fixture| fixture.exchange.compaction_floor();
    let open = |pinned_entries_max| giving(PayloadExchangeConfig { pinned_entries_max, ..config() });
    let gone = |mut fixture: Fixture, export: SnapshotExportId, remote: RemoteRequestId| {
        assert!(fixture.effects().contains(&ExchangeEffect::CloseExport { export }));
        assert_eq!(pinned(&fixture), LogIndex(u64::MAX));
        let wanted = SnapshotChunkRequest { export: remote, after: None };
        fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::ChunkWanted(wanted) });
        assert_eq!(said(&fixture.effects()), [(B, ExchangeMessage::ExportGone(remote))]);
    };
    let (mut fixture, export, remote) = open(100);
    fixture.step(ExchangeInput::Message { from: C, message: ExchangeMessage::ExportClosed(remote) });
    assert_eq!(pinned(&fixture), LogIndex(8), "it isn't C's");
    fixture.step(ExchangeInput::Message { from: B, message: ExchangeMessage::ExportClosed(remote) });
    gone(fixture, export, remote);
    let (mut fixture, export, remote) = open(100);
    fixture.ticks(config().export_ticks_max);
    gone(fixture, export, remote);
    let (mut fixture, export, remote) = open(10);
    fixture.applied(19, &[], &[]);
    fixture.ticks(1);
    gone(fixture, export, remote);
}

#[test]
fn the_log_is_kept_for_a_receiver_that_gets_on_until_its_own_is_level() {
    let (mut fixture, export, remote) = giving(config());
    let needs = |fixture: &mut Fixture, from, after| {
        let needed = SnapshotExportKeepAlive { export: remote, after: LogIndex(after) };
        fixture.step(ExchangeInput::Message { from, message: ExchangeMessage::ExportNeeded(needed) });
        let floor = fixture.exchange.compaction_floor();
        (fixture.effects(), floor)
    };
    let gone = |to| ExchangeEffect::Send { to, message: ExchangeMessage::ExportGone(remote) };
    for _ in 0..3 {
        fixture.ticks(config().export_ticks_max - 1);
        assert_eq!(needs(&mut fixture, B, 8), (vec![], LogIndex(8)), "payloads come");
    }
    assert_eq!(needs(&mut fixture, C, 8), (vec![gone(C)], LogIndex(8)), "it isn't C's");
    fixture.applied(500, &[], &[]);
    assert_eq!(
        needs(&mut fixture, B, 108),
        (vec![ExchangeEffect::CloseExport { export }], LogIndex(108)),
        "it is installed"
    );
    assert_eq!(needs(&mut fixture, B, 400), (vec![], LogIndex(400)));
    fixture.applied(600, &[], &[]);
    assert_eq!(needs(&mut fixture, B, 590), (vec![gone(B)], LogIndex(u64::MAX)));
    let (mut fixture, ..) = giving(config());
    fixture.ticks(config().export_ticks_max);
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(u64::MAX), "who says nothing is dead or stuck");
}

#[test]
fn a_full_store_ends_only_an_export_that_keeps_deleted_blocks() {
    let (mut fixture, export, _) = giving(config());
    fixture.pushed(C, block(1), 1);
    fixture.step(ExchangeInput::Stored { name: block(1).name, result: Err(StoreFailure::Full) });
    let is_closed = |fixture: &mut Fixture| {
        fixture.ticks(2);
        fixture.effects().contains(&ExchangeEffect::CloseExport { export })
    };
    assert!(!is_closed(&mut fixture), "no block is deleted");
    fixture.applied(8, &[], &[block(2)]);
    assert!(!is_closed(&mut fixture), "the snapshot includes the delete");
    fixture.compacted(8);
    fixture.applied(9, &[], &[block(3)]);
    assert!(is_closed(&mut fixture));
    assert_eq!(fixture.exchange.compaction_floor(), LogIndex(u64::MAX));
}
