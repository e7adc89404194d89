//! A payload goes to the store unless the existing copy was just written.

use blockraft_types::LogIndex;

use super::fixture::{B, C, Fixture, block, config, receipts, stores};
use crate::payloads::message::PayloadPushResult;
use crate::payloads::{ExchangeInput, LeaseHolder, PutId};

/// A node with a durable copy of block 1. The lease keeps the ledger's record.
fn holding() -> Fixture {
    let mut fixture = Fixture::led_by(B);
    fixture.staged(block(1));
    fixture.exchange.lease(block(1).name, LeaseHolder::Reader);
    fixture
}

fn deleted() -> Fixture {
    let mut fixture = holding();
    fixture.appended(1, &[block(1)]);
    fixture.applied(1, &[block(1)], &[]);
    fixture.appended(2, &[]);
    fixture.applied(2, &[], &[block(1)]);
    fixture
}

fn receipt_waits_for_the_store(fixture: &mut Fixture) {
    let effects = fixture.effects();
    assert_eq!(stores(&effects), [block(1)]);
    assert_eq!(receipts(&effects), []);
    fixture.stored(block(1));
    assert_eq!(receipts(&fixture.effects()), [(C, PayloadPushResult::Durable)]);
}

#[test]
fn a_deleted_block_goes_to_the_store_when_put_pushed_or_inlined() {
    let mut fixture = deleted();
    fixture.step(ExchangeInput::Put { op: PutId(1), payload: block(1) });
    assert_eq!(stores(&fixture.effects()), [block(1)]);

    let mut fixture = deleted();
    fixture.pushed(C, block(1), 1);
    receipt_waits_for_the_store(&mut fixture);

    let mut fixture = deleted();
    fixture.appended(3, &[block(1)]);
    fixture.applied(3, &[block(1)], &[]);
    fixture.step(ExchangeInput::InlineApplied { index: LogIndex(3), payload: block(1) });
    assert_eq!(stores(&fixture.effects()), [block(1)]);
}

#[test]
fn a_written_copy_is_trusted_for_a_grace_period() {
    let mut fixture = holding();
    fixture.pushed(C, block(1), 1);
    assert_eq!(receipts(&fixture.effects()), [(C, PayloadPushResult::Durable)]);
    fixture.ticks(config().grace_ticks);
    fixture.pushed(C, block(1), 2);
    receipt_waits_for_the_store(&mut fixture);
}

#[test]
fn a_copy_known_by_a_stat_alone_earns_no_receipt() {
    for is_push_first in [true, false] {
        let mut fixture = Fixture::led_by(B);
        fixture.offer(1, &[block(1)]);
        if is_push_first {
            fixture.pushed(C, block(1), 1);
        }
        fixture.step(ExchangeInput::Statted { name: block(1).name, length: Some(100) });
        if !is_push_first {
            fixture.pushed(C, block(1), 1);
        }
        receipt_waits_for_the_store(&mut fixture);
        assert_eq!(fixture.offer(1, &[block(1)]), 1);
    }
}
