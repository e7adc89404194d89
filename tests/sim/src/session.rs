//! A client's session: its writes and their responses.

use std::collections::VecDeque;

use blockraft_catalog::RecordedOutcome;
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::{LogIndex, RequestSequencer, SessionId, SessionSequenceNumber};

use crate::client_operation::ClientOperation;
use crate::environment::End;
use crate::invariant::{Invariant, Verdict, demand};
use crate::oracle::Oracle;
use crate::rng::SeededRng;

/// An open session of a client, with a single write under way at a time.
///
/// Some completed writes are remembered, to be repeated.
#[derive(Clone, Debug)]
pub(crate) struct Session {
    sequencer: RequestSequencer,
    /// Oldest first. Only the newest write may lack a response.
    writes: VecDeque<Write>,
    writes_max: usize,
    /// The write of the current request.
    asking: Option<SessionSequenceNumber>,
    /// Whether a node refused the session for good.
    is_expired: bool,
}

#[derive(Clone, Debug)]
struct Write {
    sequence: SessionSequenceNumber,
    wanted: ClientOperation,
    /// The highest index of any response before the write's first request.
    min_index: LogIndex,
    response: Option<RecordedOutcome>,
    /// Whether the write may have been carried out already.
    is_doubtful: bool,
}

impl Session {
    /// A new session whose client remembers at most `writes_max` writes.
    pub(crate) const fn new(id: SessionId, writes_max: usize) -> Self {
        Self {
            sequencer: RequestSequencer::new(id),
            writes: VecDeque::new(),
            writes_max,
            asking: None,
            is_expired: false,
        }
    }

    pub(crate) const fn is_expired(&self) -> bool {
        self.is_expired
    }

    /// Whether a write lacks an outcome that can still be learnt.
    pub(crate) fn is_open(&self) -> bool {
        !self.is_expired && self.writes.back().is_some_and(|write| write.response.is_none())
    }

    /// Begins a write.
    pub(crate) fn begin(&mut self, wanted: ClientOperation, min_index: LogIndex) -> ClientOperation {
        let sequence = self.sequencer.begin(1).expect("few are open at a time");
        self.writes.push_back(Write { sequence, wanted, min_index, response: None, is_doubtful: false });
        while self.writes.len() > self.writes_max {
            self.writes.pop_front().into_iter().for_each(|oldest| self.sequencer.end(oldest.sequence));
        }
        self.ask(sequence)
    }

    /// Repeats the pending write, or else a randomly drawn completed write.
    pub(crate) fn again(&mut self, rng: &mut SeededRng) -> Option<ClientOperation> {
        let open = self.writes.back().filter(|write| write.response.is_none());
        let index = rng.below(self.writes.len() as u64) as usize;
        let sequence = open.or_else(|| self.writes.get(index))?.sequence;
        Some(self.ask(sequence))
    }

    /// Gives up the pending write.
    pub(crate) fn give_up(&mut self) {
        if self.is_open() {
            self.writes.pop_back().into_iter().for_each(|write| self.sequencer.end(write.sequence));
        }
    }

    /// Notes that the request couldn't be sent.
    pub(crate) const fn stand_by(&mut self) {
        self.asking = None;
    }

    fn ask(&mut self, sequence: SessionSequenceNumber) -> ClientOperation {
        self.asking = Some(sequence);
        let write = self.writes.iter().find(|write| write.sequence == sequence).expect("it is asked for still");
        write.wanted.clone().with_request_id(self.sequencer.request_id(sequence))
    }

    /// Checks the end of the current request: a write is carried out at most once, and later responses repeat the
    /// first.
    pub(crate) fn hear(&mut self, end: End, oracle: &Oracle) -> Verdict {
        let Some(asked) = self.asking.take() else { return Ok(()) };
        let request_id = self.sequencer.request_id(asked);
        let Some(write) = self.writes.iter_mut().find(|write| write.sequence == asked) else { return Ok(()) };
        let done = oracle.carried_out(&request_id);
        match end {
            End::Written(CompletedWrite { settled, .. }) => {
                demand(!self.is_expired, Invariant::AtMostOnce, || {
                    format!("{request_id:?} came to {settled:?} after its session was said to have expired")
                })?;
                let before = write.response.or(done);
                demand(before == Some(settled) && done == before, Invariant::AtMostOnce, || {
                    format!("{request_id:?} was answered with {settled:?}, and came to {before:?}")
                })?;
                demand(settled.position.index > write.min_index, Invariant::WritesAreTrue, || {
                    format!("{request_id:?} came to {settled:?}, and {} was acknowledged before", write.min_index)
                })?;
                write.response = Some(settled);
            }
            End::Responded(position) => {
                let what = format!("{request_id:?} was answered as of {position:?}, without a command in the log");
                return Err((Invariant::WritesAreTrue, what));
            }
            End::Unknown => write.is_doubtful |= write.response.is_none(),
            End::NothingHappened | End::Expired => {
                let may_be_done = write.is_doubtful || write.response.is_some();
                demand(may_be_done || done.is_none(), Invariant::NotProposedNeverHappens, || {
                    format!("{request_id:?} ended {end:?}, and came to {done:?}")
                })?;
                self.is_expired |= end == End::Expired;
            }
        }
        Ok(())
    }
}
