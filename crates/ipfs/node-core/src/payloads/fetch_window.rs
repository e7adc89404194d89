//! The limit on payload fetches in flight, adapted to the network link and to the peers.
//!
//! Small blocks need thousands of fetches in flight to share frames, reads and syncs. On a slow link that many fetches
//! would time out, and be served twice.

use crate::payloads::config::PayloadExchangeConfig;

/// The adaptive limit on concurrent fetches for each `FetchPool`.
#[derive(Debug)]
pub(crate) struct FetchWindows {
    pub(crate) gate: FetchWindow,
    pub(crate) other: FetchWindow,
    pub(crate) snapshot: FetchWindow,
}

impl Default for FetchWindows {
    fn default() -> Self {
        Self { gate: FetchWindow::new(16), other: FetchWindow::new(16), snapshot: FetchWindow::new(SNAPSHOT_LEAST) }
    }
}

/// A limit on the fetches in flight. It doubles with each round of prompt responses, and shrinks after late responses
/// and refusals.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchWindow {
    /// The initial and minimum size of the window.
    least: usize,
    /// The number of fetches by which the window currently exceeds its minimum size, `least`.
    extra: usize,
    /// The last tick at which a fetch was refused or timed out.
    overrun_at: Option<u64>,
}

impl FetchWindow {
    const fn new(least: usize) -> Self {
        Self { least, extra: 0, overrun_at: None }
    }

    pub(crate) const fn fetches_max(&self) -> usize {
        self.least + self.extra
    }

    /// Adjusts the window after the response to a fetch: a late response shrinks it, and a prompt one may grow it.
    /// `in_flight` is the number of open fetches.
    pub(crate) fn record_response(
        &mut self,
        in_flight: usize,
        (asked_at, now): (u64, u64),
        config: &PayloadExchangeConfig,
    ) {
        let waited = now.saturating_sub(asked_at);
        let timeout = config.fetch_ticks_max;
        let is_calm = self.overrun_at.is_none_or(|at| at.saturating_add(timeout) <= now);
        // Grow the window only if it is more than half full: otherwise a prompt response doesn't show that a larger
        // window would work.
        let is_used = 2 * in_flight > self.fetches_max();
        if waited > timeout / 2 {
            self.extra = self.extra.saturating_sub(1);
        } else if waited <= timeout / 4 && is_calm && is_used {
            self.extra += 1;
        }
    }

    /// Shrinks the window after a fetch timed out, or was refused by a busy peer.
    pub(crate) const fn overrun(&mut self, now: u64) {
        self.extra /= 2;
        self.overrun_at = Some(now);
    }
}

/// Returns the limit on snapshot bytes in flight for requesting a block of `length` bytes, once more than the minimum
/// window is in use.
///
/// Large blocks don't need many concurrent fetches, and bytes in flight must be sent again after a crash.
pub(crate) fn snapshot_bytes_max(length: u32) -> u64 {
    if length < LONG_BYTES_MIN { u64::MAX } else { SNAPSHOT_LEAST as u64 * u64::from(length) }
}

pub(crate) const SNAPSHOT_LEAST: usize = 32;

const LONG_BYTES_MIN: u32 = 16 << 10;
