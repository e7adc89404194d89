//! Counts the pins in the background, so that a scrape reads none.

use std::convert::Infallible;
use std::time::Duration;

use blockraft_node::{Node, ReadError};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

/// The latest count. A node that nobody scrapes never counts.
#[derive(Debug, Default)]
pub(crate) struct PinCensus {
    latest: Mutex<Option<PinCount>>,
    wanted: Notify,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PinCount {
    pub(crate) complete: usize,
    pub(crate) incomplete: usize,
}

impl PinCensus {
    /// Also asks for a new count. `None` before the first count, and after a failed one.
    pub(crate) fn latest(&self) -> Option<PinCount> {
        self.wanted.notify_one();
        *self.latest.lock()
    }

    pub(crate) async fn run(&self, node: &Node) -> Infallible {
        let mut counted_at = None;
        loop {
            self.wanted.notified().await;
            let applied = node.status().last_applied();
            if counted_at != Some(applied) {
                let count = count(node).await.ok();
                counted_at = count.map(|_| applied);
                *self.latest.lock() = count;
                sleep(PAUSE).await;
            }
        }
    }
}

async fn count(node: &Node) -> Result<PinCount, ReadError> {
    let (pins, mut count, mut after) = (node.pin_set(), PinCount::default(), None);
    loop {
        let begun = Instant::now();
        let page = pins.completeness(after).await?;
        let complete = page.items.iter().filter(|is_complete| **is_complete).count();
        count.complete += complete;
        count.incomplete += page.items.len() - complete;
        after = page.next;
        if after.is_none() {
            return Ok(count);
        }
        sleep((begun.elapsed() * REST_FACTOR).min(PAUSE)).await;
    }
}

/// The least time between two counts.
const PAUSE: Duration = Duration::from_secs(60);

/// The rest after a page, as a multiple of the page's time.
const REST_FACTOR: u32 = 50;
