//! A progress line on standard error that counts blocks.

use std::io::{self, IsTerminal};
use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_client::{Client, PinProgress};
use indicatif::ProgressBar;
use tokio::time::timeout;

use crate::output::OutputFormat;
use crate::size;

/// A progress line that is shown only on a terminal, never with JSON, and is cleared on drop.
#[derive(Debug)]
pub(crate) struct BlockCounter {
    line: ProgressBar,
}

impl BlockCounter {
    pub(crate) fn new(format: OutputFormat) -> Self {
        let watched = format == OutputFormat::Text && io::stderr().is_terminal();
        Self { line: if watched { ProgressBar::new_spinner() } else { ProgressBar::hidden() } }
    }

    pub(crate) fn show(&self, what: &str, blocks: u64, bytes: u64) {
        let seconds = self.line.elapsed().as_secs();
        self.line.set_message(format!("{what}: {blocks} blocks, {}, after {seconds} s", size::human(bytes)));
    }

    /// Hides the progress line while `print` runs, so that the two don't overwrite each other.
    pub(crate) fn suspend(&self, print: impl FnOnce()) {
        self.line.suspend(print);
    }

    /// Shows the progress of the pin of `root` until `pinning` completes.
    pub(crate) async fn of_pin<T>(self, client: &Client, root: &Cid, pinning: impl Future<Output = T>) -> T {
        let mut pinning = Box::pin(pinning);
        loop {
            if let Ok(done) = timeout(POLL_PERIOD, &mut pinning).await {
                return done;
            }
            if !self.line.is_hidden() {
                tokio::select! {
                    done = &mut pinning => return done,
                    () = self.look(client, root) => {}
                }
            }
        }
    }

    async fn look(&self, client: &Client, root: &Cid) {
        // This lookup only feeds the progress display, so ignore its errors: the pin request itself reports failures.
        let pins = client.pin_set().covering(root, None).await.unwrap_or_default().pins;
        let own = pins.iter().find(|found| !found.pin.is_complete && found.pin.root.multihash() == root.multihash());
        match own.and_then(|found| found.progress) {
            Some(PinProgress { blocks, bytes, wanted }) => {
                self.show(&format!("at least {wanted} blocks to go; pinned"), blocks, bytes);
            }
            None => self.line.set_message(format!("pinning: reading links, {} s", self.line.elapsed().as_secs())),
        }
    }
}

impl Drop for BlockCounter {
    fn drop(&mut self) {
        self.line.finish_and_clear();
    }
}

/// How often the progress of a pin is read.
const POLL_PERIOD: Duration = Duration::from_secs(1);
