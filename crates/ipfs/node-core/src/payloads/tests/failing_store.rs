//! A local store that stalls or is full: bounded memory, and few bytes sent in vain.

use super::fixture::{B, C, Fixture, ME, block, config, fetches, pushes, receipts, stores};
use crate::payloads::input::StoreFailure;
use crate::payloads::message::{RefusalReason, PushVerdict};
use crate::payloads::{BulkHeader, ExchangeConfig, ExchangeEffect, ExchangeInput, BlockDescriptor, PutId};

const FULL: Result<(), StoreFailure> = Err(StoreFailure::Full);

/// Puts a block that both peers keep, and returns all effects.
fn put_at_peers(desk: &mut Fixture, number: u64) -> Vec<ExchangeEffect<BlockDescriptor>> {
    desk.step(ExchangeInput::Put { op: PutId(number), payload: block(number) });
    let mut effects = desk.effects();
    for peer in [B, C] {
        desk.receipt(peer, pushes(&effects, peer)[0].0, block(number), PushVerdict::Durable);
    }
    effects.extend(desk.effects());
    effects
}

fn is_any_ready(effects: &[ExchangeEffect<BlockDescriptor>]) -> bool {
    effects.iter().any(|effect| matches!(effect, ExchangeEffect::PutReady { .. }))
}

#[test]
fn own_puts_that_wait_for_the_disk_leave_room_for_pushes() {
    let mut desk = Fixture::with(ME, ExchangeConfig { arriving_bytes_max: 200, ..config() });
    for number in 1..=4 {
        desk.step(ExchangeInput::Put { op: PutId(number), payload: block(number) });
    }
    desk.stored(block(3));
    desk.step(ExchangeInput::PutClosed { op: PutId(4) });
    desk.stored(block(4));
    desk.effects();
    for number in 5..=7 {
        desk.pushed(C, block(number), number);
    }
    let effects = desk.effects();
    assert_eq!(
        (stores(&effects), receipts(&effects)),
        (vec![block(5), block(6)], vec![(C, PushVerdict::Refused(RefusalReason::Full))])
    );
}

#[test]
fn a_follower_with_a_stalled_store_takes_puts_without_keeping_their_bytes() {
    let mut desk = Fixture::with(B, ExchangeConfig { put_bytes_max: 200, arriving_bytes_max: 100, ..config() });
    for number in 0..20 {
        assert!(is_any_ready(&put_at_peers(&mut desk, number)));
        desk.step(ExchangeInput::PutClosed { op: PutId(number) });
    }
    assert_eq!(desk.exchange.status().arriving_bytes, 300);
    desk.stored(block(0));
    assert_eq!(stores(&desk.effects()), [], "the gate fetches the blocks of closed puts");
}

#[test]
fn a_put_doesnt_rely_on_a_stalled_local_store() {
    for is_stalled in [false, true] {
        let mut desk = Fixture::with(B, ExchangeConfig { lane_bytes_max: 150, ..config() });
        desk.step(ExchangeInput::Put { op: PutId(0), payload: block(0) });
        let first = desk.effects();
        desk.receipt(B, pushes(&first, B)[0].0, block(0), PushVerdict::Durable);
        desk.ticks(if is_stalled { config().stall_ticks } else { 0 });
        desk.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
        desk.receipt(C, pushes(&first, C)[0].0, block(0), PushVerdict::Durable);
        assert_eq!(pushes(&desk.effects(), C).len(), usize::from(is_stalled));
    }
}

#[test]
fn a_put_is_written_once_the_store_has_room() {
    let mut desk = Fixture::with(ME, ExchangeConfig { put_bytes_max: 100, arriving_bytes_max: 100, ..config() });
    for number in 0..2 {
        put_at_peers(&mut desk, number);
        desk.step(ExchangeInput::PutClosed { op: PutId(number) });
    }
    let effects = put_at_peers(&mut desk, 2);
    assert_eq!((stores(&effects), is_any_ready(&effects)), (vec![], false));
    desk.stored(block(0));
    assert_eq!(stores(&desk.effects()), [block(2)]);
    desk.stored(block(2));
    assert!(is_any_ready(&desk.effects()));
}

/// A leader whose store has the greatest backlog, of the closed puts of blocks 0 to 10.
fn backlogged(config: ExchangeConfig) -> Fixture {
    let mut desk = Fixture::with(ME, ExchangeConfig { put_bytes_max: 1_000, arriving_bytes_max: 100, ..config });
    for number in 0..11 {
        put_at_peers(&mut desk, number);
        desk.step(ExchangeInput::PutClosed { op: PutId(number) });
    }
    desk
}

#[test]
fn waiting_writes_begin_in_the_order_of_their_puts() {
    let mut desk = backlogged(config());
    (20..30).for_each(|number| drop(put_at_peers(&mut desk, number)));
    (0..10).for_each(|number| desk.stored(block(number)));
    assert_eq!(stores(&desk.effects()), (20..30).map(block).collect::<Vec<_>>());
}

#[test]
fn waiting_writes_count_as_staged() {
    let mut desk = backlogged(ExchangeConfig { staged_bytes_max: 300, ..config() });
    put_at_peers(&mut desk, 20);
    assert!(desk.exchange.has_room_for_put(100));
    put_at_peers(&mut desk, 21);
    assert!(!desk.exchange.has_room_for_put(100));
}

#[test]
fn a_put_that_needs_no_write_overtakes_the_waiting_writes() {
    let mut desk = backlogged(config());
    put_at_peers(&mut desk, 20);
    put_at_peers(&mut desk, 21);
    assert!(!is_any_ready(&put_at_peers(&mut desk, 3)));
    desk.stored(block(3));
    assert!(is_any_ready(&desk.effects()), "the put joined the earlier write");
    desk.step(ExchangeInput::PutClosed { op: PutId(3) });
    assert!(is_any_ready(&put_at_peers(&mut desk, 3)), "the copy is trusted");
}

#[test]
fn a_node_with_a_full_store_pushes_only_what_it_could_store() {
    let mut desk = Fixture::led_by(B);
    desk.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
    desk.step(ExchangeInput::Stored { name: block(1).name, result: FULL });
    desk.effects();
    desk.step(ExchangeInput::Put { op: PutId(2), payload: block(2) });
    let effects = desk.effects();
    assert_eq!((stores(&effects), pushes(&effects, B)), (vec![block(2)], vec![]));
    desk.stored(block(2));
    assert_eq!(pushes(&desk.effects(), B).len(), 1);
}

/// Delivers the fetches of a tick, answers their writes, and returns their number.
fn fetch(desk: &mut Fixture, result: Result<(), StoreFailure>) -> usize {
    desk.ticks(1);
    let asked = fetches(&desk.store_knows_nothing());
    for &(from, ticket, name) in &asked {
        let payload = BlockDescriptor { name, length: 100 };
        desk.step(ExchangeInput::Arrived { from, header: BulkHeader::Fetched { ticket, name }, payload });
    }
    for &(_, _, name) in &asked {
        desk.step(ExchangeInput::Stored { name, result });
    }
    asked.len()
}

#[test]
fn a_full_store_gets_single_fetches_with_pauses_until_a_write_succeeds() {
    let blocks: Vec<BlockDescriptor> = (0..50).map(block).collect();
    for is_for_gate in [true, false] {
        let mut desk = Fixture::led_by(B);
        if is_for_gate {
            desk.offer(1, &blocks);
        } else {
            blocks.iter().for_each(|block| desk.step(ExchangeInput::Repair { name: block.name, length: 100 }));
        }
        let mut fetched = |ticks, result| (0..ticks).map(|_| fetch(&mut desk, result)).collect::<Vec<_>>();
        fetched(10, FULL);
        let full = fetched(10 * config().retry_ticks, FULL);
        assert!((1..=10).contains(&full.iter().sum::<usize>()), "{full:?}");
        let freed = fetched(20, Ok(()));
        assert!(freed.iter().sum::<usize>() == 50 && freed.iter().any(|count| 1 < *count), "{freed:?}");
    }
}

#[test]
fn repairs_take_turns_on_a_full_store() {
    let mut desk = Fixture::with(B, ExchangeConfig { other_fetches_max: 1, ..config() });
    (0..3).for_each(|number| desk.step(ExchangeInput::Repair { name: block(number).name, length: 100 }));
    let mut tried = Vec::new();
    for _ in 0..3 {
        let [(from, ticket, name)] = fetches(&desk.store_knows_nothing())[..] else { panic!("after {tried:?}") };
        let payload = BlockDescriptor { name, length: 100 };
        desk.step(ExchangeInput::Arrived { from, header: BulkHeader::Fetched { ticket, name }, payload });
        desk.step(ExchangeInput::Stored { name, result: FULL });
        desk.ticks(config().retry_ticks);
        tried.push(name);
    }
    assert_eq!(tried, [0, 1, 2].map(|number| block(number).name));
}
