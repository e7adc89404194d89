//! Tracks the recently sent blocks that a peer hasn't confirmed with a cancel, to work around a stall in Kubo.
//!
//! Kubo 0.40.1 removes a peer from a session after 17 late responses, and adds the peer again with its next block. If
//! the last open wants get their responses while the only peer is being removed, the session never sends a want again.
//! So the last response of a burst waits until Kubo has confirmed the others.

use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct UnconfirmedBlocks {
    /// CIDs, and when their blocks were sent. The oldest comes first.
    unconfirmed: VecDeque<(Bytes, Instant)>,
    /// Whether the peer is known to cancel the wants of blocks that it has received. Responses to other peers are never
    /// delayed.
    confirms: bool,
}

impl UnconfirmedBlocks {
    pub(crate) fn note_sent(&mut self, cid: Bytes) {
        let now = Instant::now();
        self.confirms &= self.hold().is_none_or(|end| now < end);
        if self.unconfirmed.len() == BLOCKS_MAX {
            self.unconfirmed.pop_front();
        }
        self.unconfirmed.push_back((cid, now));
    }

    pub(crate) fn note_cancel(&mut self, cid: &Bytes) {
        if let Some(index) = self.unconfirmed.iter().position(|(sent, _)| sent == cid) {
            self.unconfirmed.drain(..=index);
            self.confirms = true;
        }
    }

    /// Returns the deadline until which the response to the peer's last want is delayed, unless a cancel arrives first;
    /// `None` if no delay is needed.
    pub(crate) fn hold(&self) -> Option<Instant> {
        self.unconfirmed.get(BLOCKS_MAX - 1).filter(|_| self.confirms).map(|(_, sent)| *sent + HOLD_TIME_MAX)
    }
}

const BLOCKS_MAX: usize = 16;

const HOLD_TIME_MAX: Duration = Duration::from_secs(1);
