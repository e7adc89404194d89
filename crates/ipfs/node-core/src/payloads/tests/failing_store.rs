//! A local store that stalls or is full: bounded memory, and few bytes sent in vain.

use super::fixture::{B, C, Fixture, ME, block, config, fetches, pushes, receipts, stores};
use crate::payloads::input::StoreFailure;
use crate::payloads::message::{PayloadPushResult, PayloadRefusalReason};
use crate::payloads::{
    BlockDescriptor, BulkTransferHeader, ExchangeEffect, ExchangeInput, PayloadExchangeConfig, PutId,
};

const FULL: Result<(), StoreFailure> = Err(StoreFailure::Full);

/// Puts a block that both peers keep, and returns all effects.
fn put_at_peers(fixture: &mut Fixture, number: u64) -> Vec<ExchangeEffect<BlockDescriptor>> {
    fixture.step(ExchangeInput::Put { op: PutId(number), payload: block(number) });
    let mut effects = fixture.effects();
    for peer in [B, C] {
        fixture.receipt(peer, pushes(&effects, peer)[0].0, block(number), PayloadPushResult::Durable);
    }
    effects.extend(fixture.effects());
    effects
}

fn is_any_ready(effects: &[ExchangeEffect<BlockDescriptor>]) -> bool {
    effects.iter().any(|effect| matches!(effect, ExchangeEffect::PutReady { .. }))
}

#[test]
fn own_puts_that_wait_for_the_disk_leave_capacity_for_pushes() {
    let mut fixture = Fixture::with(ME, PayloadExchangeConfig { arriving_bytes_max: 200, ..config() });
    for number in 1..=4 {
        fixture.step(ExchangeInput::Put { op: PutId(number), payload: block(number) });
    }
    fixture.stored(block(3));
    fixture.step(ExchangeInput::PutClosed { op: PutId(4) });
    fixture.stored(block(4));
    fixture.effects();
    for number in 5..=7 {
        fixture.pushed(C, block(number), number);
    }
    let effects = fixture.effects();
    assert_eq!(
        (stores(&effects), receipts(&effects)),
        (vec![block(5), block(6)], vec![(C, PayloadPushResult::Refused(PayloadRefusalReason::Full))])
    );
}

#[test]
fn a_follower_with_a_stalled_store_takes_puts_without_keeping_their_bytes() {
    let mut fixture =
        Fixture::with(B, PayloadExchangeConfig { put_bytes_max: 200, arriving_bytes_max: 100, ..config() });
    for number in 0..20 {
        assert!(is_any_ready(&put_at_peers(&mut fixture, number)));
        fixture.step(ExchangeInput::PutClosed { op: PutId(number) });
    }
    assert_eq!(fixture.exchange.status().arriving_bytes, 300);
    fixture.stored(block(0));
    assert_eq!(stores(&fixture.effects()), [], "the gate fetches the blocks of closed puts");
}

#[test]
fn a_put_doesnt_rely_on_a_stalled_local_store() {
    for is_stalled in [false, true] {
        let mut fixture = Fixture::with(B, PayloadExchangeConfig { lane_bytes_max: 150, ..config() });
        fixture.step(ExchangeInput::Put { op: PutId(0), payload: block(0) });
        let first = fixture.effects();
        fixture.receipt(B, pushes(&first, B)[0].0, block(0), PayloadPushResult::Durable);
        fixture.ticks(if is_stalled { config().stall_ticks } else { 0 });
        fixture.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
        fixture.receipt(C, pushes(&first, C)[0].0, block(0), PayloadPushResult::Durable);
        assert_eq!(pushes(&fixture.effects(), C).len(), usize::from(is_stalled));
    }
}

#[test]
fn a_put_is_written_once_the_store_has_space() {
    let mut fixture =
        Fixture::with(ME, PayloadExchangeConfig { put_bytes_max: 100, arriving_bytes_max: 100, ..config() });
    for number in 0..2 {
        put_at_peers(&mut fixture, number);
        fixture.step(ExchangeInput::PutClosed { op: PutId(number) });
    }
    let effects = put_at_peers(&mut fixture, 2);
    assert_eq!((stores(&effects), is_any_ready(&effects)), (vec![], false));
    fixture.stored(block(0));
    assert_eq!(stores(&fixture.effects()), [block(2)]);
    fixture.stored(block(2));
    assert!(is_any_ready(&fixture.effects()));
}

/// A leader whose store has the greatest backlog, of the closed puts of blocks 0 to 10.
fn backlogged(config: PayloadExchangeConfig) -> Fixture {
    let mut fixture =
        Fixture::with(ME, PayloadExchangeConfig { put_bytes_max: 1_000, arriving_bytes_max: 100, ..config });
    for number in 0..11 {
        put_at_peers(&mut fixture, number);
        fixture.step(ExchangeInput::PutClosed { op: PutId(number) });
    }
    fixture
}

#[test]
fn waiting_writes_begin_in_the_order_of_their_puts() {
    let mut fixture = backlogged(config());
    (20..30).for_each(|number| drop(put_at_peers(&mut fixture, number)));
    (0..10).for_each(|number| fixture.stored(block(number)));
    assert_eq!(stores(&fixture.effects()), (20..30).map(block).collect::<Vec<_>>());
}

#[test]
fn waiting_writes_count_as_staged() {
    let mut fixture = backlogged(PayloadExchangeConfig { staged_bytes_max: 300, ..config() });
    put_at_peers(&mut fixture, 20);
    assert!(fixture.exchange.has_capacity_for_put(100));
    put_at_peers(&mut fixture, 21);
    assert!(!fixture.exchange.has_capacity_for_put(100));
}

#[test]
fn a_put_that_needs_no_write_overtakes_the_waiting_writes() {
    let mut fixture = backlogged(config());
    put_at_peers(&mut fixture, 20);
    put_at_peers(&mut fixture, 21);
    assert!(!is_any_ready(&put_at_peers(&mut fixture, 3)));
    fixture.stored(block(3));
    assert!(is_any_ready(&fixture.effects()), "the put joined the earlier write");
    fixture.step(ExchangeInput::PutClosed { op: PutId(3) });
    assert!(is_any_ready(&put_at_peers(&mut fixture, 3)), "the copy is trusted");
}

#[test]
fn a_node_with_a_full_store_pushes_only_what_it_could_store() {
    let mut fixture = Fixture::led_by(B);
    fixture.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
    fixture.step(ExchangeInput::Stored { name: block(1).name, result: FULL });
    fixture.effects();
    fixture.step(ExchangeInput::Put { op: PutId(2), payload: block(2) });
    let effects = fixture.effects();
    assert_eq!((stores(&effects), pushes(&effects, B)), (vec![block(2)], vec![]));
    fixture.stored(block(2));
    assert_eq!(pushes(&fixture.effects(), B).len(), 1);
}

/// Delivers the fetches of a tick, completes their writes, and returns their number.
fn fetch(fixture: &mut Fixture, result: Result<(), StoreFailure>) -> usize {
    fixture.ticks(1);
    let asked = fetches(&fixture.store_knows_nothing());
    for &(from, ticket, name) in &asked {
        let payload = BlockDescriptor { name, length: 100 };
        fixture.step(ExchangeInput::Arrived { from, header: BulkTransferHeader::Fetched { ticket, name }, payload });
    }
    for &(_, _, name) in &asked {
        fixture.step(ExchangeInput::Stored { name, result });
    }
    asked.len()
}

#[test]
fn a_full_store_gets_single_fetches_with_pauses_until_a_write_succeeds() {
    let blocks: Vec<BlockDescriptor> = (0..50).map(block).collect();
    for is_for_gate in [true, false] {
        let mut fixture = Fixture::led_by(B);
        if is_for_gate {
            fixture.offer(1, &blocks);
        } else {
            blocks.iter().for_each(|block| fixture.step(ExchangeInput::Repair { name: block.name, length: 100 }));
        }
        let mut fetched = |ticks, result| (0..ticks).map(|_| fetch(&mut fixture, result)).collect::<Vec<_>>();
        fetched(10, FULL);
        let full = fetched(10 * config().retry_ticks, FULL);
        assert!((1..=10).contains(&full.iter().sum::<usize>()), "{full:?}");
        let freed = fetched(20, Ok(()));
        assert!(freed.iter().sum::<usize>() == 50 && freed.iter().any(|count| *count > 1), "{freed:?}");
    }
}

#[test]
fn repairs_alternate_on_a_full_store() {
    let mut fixture = Fixture::with(B, PayloadExchangeConfig { other_fetches_max: 1, ..config() });
    (0..3).for_each(|number| fixture.step(ExchangeInput::Repair { name: block(number).name, length: 100 }));
    let mut tried = Vec::new();
    for _ in 0..3 {
        let [(from, ticket, name)] = fetches(&fixture.store_knows_nothing())[..] else { panic!("after {tried:?}") };
        let payload = BlockDescriptor { name, length: 100 };
        fixture.step(ExchangeInput::Arrived { from, header: BulkTransferHeader::Fetched { ticket, name }, payload });
        fixture.step(ExchangeInput::Stored { name, result: FULL });
        fixture.ticks(config().retry_ticks);
        tried.push(name);
    }
    assert_eq!(tried, [0, 1, 2].map(|number| block(number).name));
}
