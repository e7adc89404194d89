//! Builds short histories for tests, one operation after the other.

use blockraft_types::{LogIndex, Position, Term};

use crate::history::operation::{Action, Consistency, Observation, Operation, Outcome};

/// A history in which every operation takes ten nanoseconds and none overlap, unless a test changes the times.
#[derive(Debug, Default)]
pub(crate) struct HistoryBuilder {
    pub(crate) operations: Vec<Operation>,
    index: u64,
}

impl HistoryBuilder {
    pub(crate) fn put(self, key: &str, effect: Observation) -> Self {
        self.write(Action::Put { key: key.into(), bytes: 5 }, effect)
    }

    pub(crate) fn delete(self, key: &str, effect: Observation) -> Self {
        self.write(Action::Delete { key: key.into() }, effect)
    }

    pub(crate) fn get(self, key: &str, consistency: Consistency, effect: Observation) -> Self {
        self.tell(Action::Get { key: key.into(), consistency }, effect)
    }

    pub(crate) fn list(self, keys: &[&str]) -> Self {
        let keys = keys.iter().map(|&key| key.into()).collect();
        let action = Action::List { after: None, consistency: Consistency::Confirmed };
        self.tell(action, Observation::Listed { keys, last: true })
    }

    /// Makes the outcome of the last operation unknown.
    pub(crate) fn unknown(mut self) -> Self {
        self.last().outcome = Outcome::Unknown { why: "timed out".into() };
        self
    }

    /// Makes the last operation refused.
    pub(crate) fn refused(mut self) -> Self {
        self.last().outcome = Outcome::Refused { why: "no leader".into() };
        self
    }

    /// Sets the times of the last operation.
    pub(crate) fn during(mut self, invoked: u64, returned: u64) -> Self {
        let last = self.last();
        last.invoked = invoked;
        last.returned = returned;
        self
    }

    /// Attributes the last operation to another client.
    pub(crate) fn by(mut self, client: u32) -> Self {
        self.last().client = client;
        self
    }

    /// Sets the node that responded to the last operation.
    pub(crate) fn from(mut self, node: u64) -> Self {
        self.last().node = Some(node);
        self
    }

    /// Sets the position of the last response.
    pub(crate) fn at(mut self, index: u64) -> Self {
        if let Outcome::Done { position, .. } = &mut self.last().outcome {
            *position = position_of(index);
        }
        self
    }

    fn last(&mut self) -> &mut Operation {
        self.operations.last_mut().expect("a story begins with an operation")
    }

    fn write(mut self, action: Action, effect: Observation) -> Self {
        self.index += 1;
        self.tell(action, effect)
    }

    fn tell(mut self, action: Action, effect: Observation) -> Self {
        let invoked = self.operations.len() as u64 * 100;
        let outcome = Outcome::Done { position: position_of(self.index), effect };
        self.operations.push(Operation { client: 1, node: None, action, invoked, returned: invoked + 10, outcome });
        self
    }
}

pub(crate) fn position_of(index: u64) -> Position {
    Position { term: Term(1), index: LogIndex(index) }
}
