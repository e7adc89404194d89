//! A payload goes to the store unless the existing copy was just written.

use blockraft_types::LogIndex;

use super::fixture::{B, C, Fixture, block, config, receipts, stores};
use crate::payloads::message::PushVerdict;
use crate::payloads::{LeaseHolder, ExchangeInput, PutId};

/// A node with a durable copy of block 1. The lease keeps the ledger's record.
fn holding() -> Fixture {
    let mut desk = Fixture::led_by(B);
    desk.staged(block(1));
    desk.exchange.lease(block(1).name, LeaseHolder::Reader);
    desk
}

fn deleted() -> Fixture {
    let mut desk = holding();
    desk.appended(1, &[block(1)]);
    desk.applied(1, &[block(1)], &[]);
    desk.appended(2, &[]);
    desk.applied(2, &[], &[block(1)]);
    desk
}

fn receipt_waits_for_the_store(desk: &mut Fixture) {
    let effects = desk.effects();
    assert_eq!(stores(&effects), [block(1)]);
    assert_eq!(receipts(&effects), []);
    desk.stored(block(1));
    assert_eq!(receipts(&desk.effects()), [(C, PushVerdict::Durable)]);
}

#[test]
fn a_deleted_block_goes_to_the_store_when_put_pushed_or_inlined() {
    let mut desk = deleted();
    desk.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
    assert_eq!(stores(&desk.effects()), [block(1)]);

    let mut desk = deleted();
    desk.pushed(C, block(1), 1);
    receipt_waits_for_the_store(&mut desk);

    let mut desk = deleted();
    desk.appended(3, &[block(1)]);
    desk.applied(3, &[block(1)], &[]);
    desk.step(ExchangeInput::InlineApplied { index: LogIndex(3), payload: block(1) });
    assert_eq!(stores(&desk.effects()), [block(1)]);
}

#[test]
fn a_written_copy_is_trusted_for_a_grace_period() {
    let mut desk = holding();
    desk.pushed(C, block(1), 1);
    assert_eq!(receipts(&desk.effects()), [(C, PushVerdict::Durable)]);
    desk.ticks(config().grace_ticks);
    desk.pushed(C, block(1), 2);
    receipt_waits_for_the_store(&mut desk);
}

#[test]
fn a_copy_known_by_a_stat_alone_earns_no_receipt() {
    for is_push_first in [true, false] {
        let mut desk = Fixture::led_by(B);
        desk.offer(1, &[block(1)]);
        if is_push_first {
            desk.pushed(C, block(1), 1);
        }
        desk.step(ExchangeInput::Statted { name: block(1).name, length: Some(100) });
        if !is_push_first {
            desk.pushed(C, block(1), 1);
        }
        receipt_waits_for_the_store(&mut desk);
        assert_eq!(desk.offer(1, &[block(1)]), 1);
    }
}
