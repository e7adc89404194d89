//! The encoding of a list of outcomes, as the leader answers a forwarded batch.
//!
//! Without outcomes of gradual pins and references, the list is encoded as in earlier releases: only a node that sent
//! such commands receives the newer version.

use blockraft_types::Position;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::commands::batch::COMMANDS_MAX;
use crate::outcomes::graph_outcome::{AnyOutcome, GraphOutcome};
use crate::outcomes::outcome::{DecodeOutcomesError, Settled};

#[derive(Serialize, Deserialize)]
enum WireOutcome {
    Basic(Settled),
    Graph(GraphOutcome),
}

impl AnyOutcome {
    /// Encodes the outcomes of the entry at `position`.
    #[must_use]
    pub fn encode_list(outcomes: &[Self], position: Position) -> Bytes {
        let basic = |outcome: &Self| match outcome {
            Self::Basic(settled) => Some(*settled),
            Self::Graph(_) => None,
        };
        if let Some(settled) = outcomes.iter().map(basic).collect::<Option<Vec<Settled>>>() {
            return Settled::encode_list(&settled, position);
        }
        let outcome = |outcome: &Self| match outcome {
            Self::Basic(settled) => WireOutcome::Basic(*settled),
            Self::Graph(outcome) => WireOutcome::Graph(*outcome),
        };
        let outcomes: Vec<WireOutcome> = outcomes.iter().map(outcome).collect();
        postcard::to_vec(&(GRAPH_VERSION, outcomes)).expect("an outcome has no value that postcard refuses").into()
    }

    /// Decodes the output of [`encode_list`](Self::encode_list) for the entry at `position`.
    ///
    /// # Errors
    /// The bytes are not a list of outcomes, or have another version.
    pub fn decode_list(bytes: &[u8], position: Position) -> Result<Vec<Self>, DecodeOutcomesError> {
        let Some((&GRAPH_VERSION, rest)) = bytes.split_first() else {
            return Ok(Settled::decode_list(bytes, position)?.into_iter().map(Self::Basic).collect());
        };
        let (outcomes, rest) =
            postcard::take_from_bytes::<Vec<WireOutcome>>(rest).map_err(|_| DecodeOutcomesError::Malformed)?;
        if !rest.is_empty() {
            return Err(DecodeOutcomesError::Malformed);
        }
        if COMMANDS_MAX < outcomes.len() {
            return Err(DecodeOutcomesError::TooMany { found: outcomes.len() });
        }
        let outcome = |outcome| match outcome {
            WireOutcome::Basic(settled) => Self::Basic(settled),
            WireOutcome::Graph(outcome) => Self::Graph(outcome),
        };
        Ok(outcomes.into_iter().map(outcome).collect())
    }
}

/// A list with outcomes of gradual pins or references. [`Settled::encode_list`] has the earlier versions.
const GRAPH_VERSION: u8 = 3;
