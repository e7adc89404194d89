//! The encoding of outcomes, with and without gradual pins.

use blockraft_types::{LogIndex, Position, Term};

use super::gradual::pin_id;
use crate::commands::batch::COMMANDS_MAX;
use crate::outcomes::graph_outcome::{AnyOutcome, GraphOutcome};
use crate::outcomes::outcome::{DecodeOutcomesError, Outcome, Settled};

const HERE: Position = Position { term: Term(3), index: LogIndex(7) };

#[test]
fn without_gradual_pins_outcomes_are_encoded_as_earlier_releases_read_them() {
    let settled = Settled { outcome: Outcome::Deleted, position: HERE };
    let bytes = AnyOutcome::encode_list(&[AnyOutcome::Basic(settled)], HERE);
    assert_eq!(Settled::decode_list(&bytes, HERE), Ok(vec![settled]));
    assert_eq!(AnyOutcome::decode_list(&bytes, HERE), Ok(vec![AnyOutcome::Basic(settled)]));
}

#[test]
fn outcomes_of_gradual_pins_come_back_and_have_golden_bytes() {
    let repeated = Settled { outcome: Outcome::Created, position: Position { term: Term(1), index: LogIndex(2) } };
    let outcomes = [
        AnyOutcome::Graph(GraphOutcome::PinOpened { pin: pin_id(7, 0) }),
        AnyOutcome::Basic(repeated),
        AnyOutcome::Graph(GraphOutcome::PinStuck { lacking: 300 }),
    ];
    let bytes = AnyOutcome::encode_list(&outcomes, HERE);
    assert_eq!(bytes[..], [3, 3, 1, 0, 7, 0, 0, 1, 1, 2, 1, 5, 0xac, 2]);
    assert_eq!(AnyOutcome::decode_list(&bytes, HERE).unwrap(), outcomes);
    for cut in 1..bytes.len() {
        assert_eq!(AnyOutcome::decode_list(&bytes[..cut], HERE), Err(DecodeOutcomesError::Malformed), "{cut} bytes");
    }
    let longer = [&bytes[..], &[0]].concat();
    assert_eq!(AnyOutcome::decode_list(&longer, HERE), Err(DecodeOutcomesError::Malformed));
}

#[test]
fn more_outcomes_than_a_batch_has_commands_are_refused() {
    let outcomes = vec![AnyOutcome::Graph(GraphOutcome::PinComplete); COMMANDS_MAX + 1];
    let found = AnyOutcome::decode_list(&AnyOutcome::encode_list(&outcomes, HERE), HERE);
    assert_eq!(found, Err(DecodeOutcomesError::TooMany { found: COMMANDS_MAX + 1 }));
}
