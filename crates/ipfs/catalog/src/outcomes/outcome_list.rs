//! The encoding of a list of outcomes, as the leader sends it in response to a forwarded batch.
//!
//! A list of basic outcomes has a compact form, of version 1 or 2. Any other list has version 3, and uses postcard.

use blockraft_types::{LogIndex, Position, Term};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::commands::batch::COMMANDS_MAX;
use crate::outcomes::dag_outcome::{AnyOutcome, DagOutcome};
use crate::outcomes::outcome::{DecodeOutcomesError, Outcome, RecordedOutcome};

#[derive(Serialize, Deserialize)]
enum WireOutcome {
    Basic(RecordedOutcome),
    Graph(DagOutcome),
}

impl AnyOutcome {
    /// Encodes the outcomes of the entry at `position`.
    #[must_use]
    pub fn encode_list(outcomes: &[Self], position: Position) -> Bytes {
        let basic = |outcome: &Self| match outcome {
            Self::Basic(settled) => Some(*settled),
            Self::Dag(_) => None,
        };
        if let Some(settled) = outcomes.iter().map(basic).collect::<Option<Vec<RecordedOutcome>>>() {
            return encode_basic(&settled, position);
        }
        let outcome = |outcome: &Self| match outcome {
            Self::Basic(settled) => WireOutcome::Basic(*settled),
            Self::Dag(outcome) => WireOutcome::Graph(*outcome),
        };
        let outcomes: Vec<WireOutcome> = outcomes.iter().map(outcome).collect();
        postcard::to_vec(&(DAG_VERSION, outcomes)).expect("postcard can serialize any outcome").into()
    }

    /// Decodes the output of [`encode_list`](Self::encode_list) for the entry at `position`.
    ///
    /// # Errors
    /// The bytes are not a list of outcomes, or have another version.
    pub fn decode_list(bytes: &[u8], position: Position) -> Result<Vec<Self>, DecodeOutcomesError> {
        let Some((&DAG_VERSION, rest)) = bytes.split_first() else {
            return Ok(decode_basic(bytes, position)?.into_iter().map(Self::Basic).collect());
        };
        let (outcomes, rest) =
            postcard::take_from_bytes::<Vec<WireOutcome>>(rest).map_err(|_| DecodeOutcomesError::Malformed)?;
        if !rest.is_empty() {
            return Err(DecodeOutcomesError::Malformed);
        }
        if outcomes.len() > COMMANDS_MAX {
            return Err(DecodeOutcomesError::TooMany { found: outcomes.len() });
        }
        let outcome = |outcome| match outcome {
            WireOutcome::Basic(settled) => Self::Basic(settled),
            WireOutcome::Graph(outcome) => Self::Dag(outcome),
        };
        Ok(outcomes.into_iter().map(outcome).collect())
    }
}

/// Encodes basic outcomes as a version byte followed by one byte per outcome. If a command was executed in an entry
/// other than `position`, that entry's position follows its byte.
fn encode_basic(settled: &[RecordedOutcome], position: Position) -> Bytes {
    let is_repeated = |settled: &RecordedOutcome| settled.position != position;
    let version = if settled.iter().any(is_repeated) { REPEATS_VERSION } else { OUTCOMES_VERSION };
    let mut bytes = vec![version];
    for settled in settled {
        let number = u8::from(settled.outcome);
        if is_repeated(settled) {
            bytes.push(number | REPEATED);
            bytes.extend_from_slice(&settled.position.term.0.to_le_bytes());
            bytes.extend_from_slice(&settled.position.index.0.to_le_bytes());
        } else {
            bytes.push(number);
        }
    }
    bytes.into()
}

fn decode_basic(bytes: &[u8], position: Position) -> Result<Vec<RecordedOutcome>, DecodeOutcomesError> {
    let (&version, mut rest) = bytes.split_first().ok_or(DecodeOutcomesError::Empty)?;
    if !(OUTCOMES_VERSION..=REPEATS_VERSION).contains(&version) {
        return Err(DecodeOutcomesError::Version { found: version, supported: DAG_VERSION });
    }
    let mut list = Vec::new();
    while let Some((&number, behind)) = rest.split_first() {
        if list.len() == COMMANDS_MAX {
            return Err(DecodeOutcomesError::TooMany { found: list.len() + rest.len() });
        }
        rest = behind;
        let is_repeated = version == REPEATS_VERSION && number & REPEATED != 0;
        let (number, position) = if is_repeated {
            let position = take_position(&mut rest).ok_or(DecodeOutcomesError::Short { outcomes: list.len() })?;
            (number & !REPEATED, position)
        } else {
            (number, position)
        };
        list.push(RecordedOutcome { outcome: Outcome::try_from(number)?, position });
    }
    Ok(list)
}

fn take_position(rest: &mut &[u8]) -> Option<Position> {
    let (term, behind) = rest.split_first_chunk::<8>()?;
    let (index, behind) = behind.split_first_chunk::<8>()?;
    *rest = behind;
    Some(Position { term: Term(u64::from_le_bytes(*term)), index: LogIndex(u64::from_le_bytes(*index)) })
}

/// The format version of a list whose commands were all executed in the entry that the list belongs to.
const OUTCOMES_VERSION: u8 = 1;
/// The format version of a list that includes retried commands, which were executed in earlier entries.
const REPEATS_VERSION: u8 = 2;
/// The format version of a list with outcomes of gradual pin or reference commands.
const DAG_VERSION: u8 = 3;

/// The bit that is set in an outcome's byte if a log position follows it.
const REPEATED: u8 = 0x80;
