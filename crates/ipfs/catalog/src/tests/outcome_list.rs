//! The encoding of outcomes, with and without gradual pins.

use blockraft_types::{LogIndex, Position, Term};

use super::gradual::pin_id;
use crate::commands::batch::COMMANDS_MAX;
use crate::outcomes::dag_outcome::{AnyOutcome, DagOutcome};
use crate::outcomes::outcome::{DecodeOutcomesError, Outcome, RecordedOutcome};

const HERE: Position = Position { term: Term(3), index: LogIndex(7) };

#[test]
fn lists_of_outcomes_come_back_and_nothing_else_passes_for_one() {
    let settled =
        |number| AnyOutcome::Basic(RecordedOutcome { outcome: Outcome::try_from(number).unwrap(), position: HERE });
    let all: Vec<AnyOutcome> = (1..=25).map(settled).collect();
    let bytes = AnyOutcome::encode_list(&all, HERE);
    assert_eq!(bytes[0], 1);
    assert_eq!(bytes[1..], (1..=25).collect::<Vec<u8>>());
    assert_eq!(AnyOutcome::decode_list(&bytes, HERE).unwrap(), all);
    assert_eq!(AnyOutcome::decode_list(&[], HERE), Err(DecodeOutcomesError::Empty));
    assert_eq!(AnyOutcome::decode_list(&[4], HERE), Err(DecodeOutcomesError::Version { found: 4, supported: 3 }));
    assert_eq!(AnyOutcome::decode_list(&[1, 26], HERE), Err(DecodeOutcomesError::Unknown { found: 26 }));
    assert_eq!(AnyOutcome::decode_list(&[1, 0x81], HERE), Err(DecodeOutcomesError::Unknown { found: 0x81 }));
    let longer = vec![1; COMMANDS_MAX + 2];
    assert_eq!(AnyOutcome::decode_list(&longer, HERE), Err(DecodeOutcomesError::TooMany { found: COMMANDS_MAX + 1 }));
}

#[test]
fn an_outcome_of_an_earlier_entry_travels_with_its_position() {
    let earlier = Position { term: Term(2), index: LogIndex(258) };
    let list = [HERE, earlier, HERE]
        .map(|position| AnyOutcome::Basic(RecordedOutcome { outcome: Outcome::Deleted, position }));
    let bytes = AnyOutcome::encode_list(&list, HERE);
    assert_eq!(&bytes[..], [2, 3, 0x83, 2, 0, 0, 0, 0, 0, 0, 0, 2, 1, 0, 0, 0, 0, 0, 0, 3]);
    assert_eq!(AnyOutcome::decode_list(&bytes, HERE).unwrap(), list);
    for cut in 3..19 {
        assert_eq!(AnyOutcome::decode_list(&bytes[..cut], HERE), Err(DecodeOutcomesError::Short { outcomes: 1 }));
    }
}

#[test]
fn outcomes_of_gradual_pins_come_back_and_have_golden_bytes() {
    let repeated =
        RecordedOutcome { outcome: Outcome::Created, position: Position { term: Term(1), index: LogIndex(2) } };
    let outcomes = [
        AnyOutcome::Dag(DagOutcome::PinOpened { pin: pin_id(7, 0) }),
        AnyOutcome::Basic(repeated),
        AnyOutcome::Dag(DagOutcome::PinStuck { lacking: 300 }),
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
    let outcomes = vec![AnyOutcome::Dag(DagOutcome::PinComplete); COMMANDS_MAX + 1];
    let found = AnyOutcome::decode_list(&AnyOutcome::encode_list(&outcomes, HERE), HERE);
    assert_eq!(found, Err(DecodeOutcomesError::TooMany { found: COMMANDS_MAX + 1 }));
}
