//! The number of fetches in each round trip of a catch-up.

use super::fixture::{B, C, Fixture, block, config, fetches, ticket_of};
use crate::payloads::message::{ExchangeMessage, PayloadMissingReason, PayloadMissingResponse, PayloadRequest};
use crate::payloads::{BlockDescriptor, BulkTransferHeader, ExchangeEffect, ExchangeInput};

impl Fixture {
    /// Takes all fetches, serves `served_max` of them after `ticks`, and refuses the others. Returns the number of
    /// fetches.
    pub(super) fn round_trip(&mut self, ticks: u64, served_max: usize) -> usize {
        let asked = fetches(&self.store_knows_nothing());
        self.ticks(ticks);
        for &(from, ticket, name) in asked.iter().skip(served_max) {
            let message =
                ExchangeMessage::Missing(PayloadMissingResponse { ticket, name, reason: PayloadMissingReason::Busy });
            self.step(ExchangeInput::Message { from, message });
        }
        for &(from, ticket, name) in asked.iter().take(served_max) {
            let header = BulkTransferHeader::Fetched { ticket, name };
            let payload = BlockDescriptor { name, length: 100 };
            self.step(ExchangeInput::Arrived { from, header, payload });
        }
        asked.iter().take(served_max).for_each(|&(_, _, name)| self.stored(BlockDescriptor { name, length: 100 }));
        asked.len()
    }
}

fn behind(blocks: u64) -> Fixture {
    let mut fixture = Fixture::led_by(B);
    fixture.offer(1, &(0..blocks).map(block).collect::<Vec<_>>());
    fixture
}

#[test]
fn prompt_responses_double_the_fetches_of_each_round_trip() {
    let mut fixture = behind(4_080);
    assert_eq!([1; 9].map(|ticks| fixture.round_trip(ticks, usize::MAX)), [16, 32, 64, 128, 256, 512, 1_024, 2_048, 0]);
}

#[test]
fn late_responses_and_time_outs_narrow_the_window() {
    let mut fixture = behind(1_000);
    let late = config().fetch_ticks_max - 1;
    assert_eq!([1, 1, late, late, 1, 1].map(|ticks| fixture.round_trip(ticks, usize::MAX)), [16, 32, 64, 16, 16, 32]);
    assert_eq!(fetches(&fixture.effects()).len(), 64);
    fixture.ticks(config().fetch_ticks_max);
    assert_eq!(fetches(&fixture.effects()).len(), 16);
}

#[test]
fn single_fetches_leave_the_window_narrow() {
    let mut fixture = Fixture::led_by(B);
    for index in 1..100 {
        fixture.offer(index, &[block(index)]);
        assert_eq!(fixture.round_trip(0, 1), 1);
    }
    fixture.offer(100, &(100..200).map(block).collect::<Vec<_>>());
    assert_eq!(fixture.round_trip(0, 0), 16);
}

/// The peer serves only 32 fetches at a time.
#[test]
fn a_busy_peer_is_not_flooded() {
    let mut fixture = behind(1_000);
    let refused: usize = (0..100).map(|_| fixture.round_trip(0, 32).saturating_sub(32)).sum();
    assert!(refused <= 64, "{refused} refusals");
    assert_eq!(fixture.exchange.status().wanted, 0);
}

#[test]
fn the_widest_windows_of_two_peers_are_served() {
    let mut fixture = Fixture::led_by(B);
    let window = config().gate_fetches_max;
    for (from, number) in (0..window as u64).flat_map(|number| [(B, number), (C, number)]) {
        let fetch = PayloadRequest { ticket: ticket_of(from, number), name: block(number).name, length: 100 };
        fixture.step(ExchangeInput::Message { from, message: ExchangeMessage::Fetch(fetch) });
    }
    assert_eq!(
        fixture.effects().iter().filter(|effect| matches!(effect, ExchangeEffect::Serve { .. })).count(),
        2 * window
    );
}
