//! The threads that run the tasks of a node.

use std::num::NonZero;
use std::thread;

use tokio::runtime::Builder;

/// The value of `serve --threads`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ThreadCount {
    /// A single thread on machines with up to two cores, otherwise one worker per core.
    Auto,
    /// All tasks, including the consensus loop, run on the main thread.
    One,
    /// At least two workers, and a separate thread for the consensus loop.
    Workers(usize),
}

impl ThreadCount {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match text.trim().parse() {
            Ok(1) => Ok(Self::One),
            Ok(workers @ 2..=WORKERS_MAX) => Ok(Self::Workers(workers)),
            _ if text.trim() == "auto" => Ok(Self::Auto),
            _ => Err(format!("expected `auto`, or a number from 1 to {WORKERS_MAX}")),
        }
    }

    /// The builder of a runtime with these threads.
    pub(crate) fn builder(self) -> Builder {
        match self {
            Self::Auto if thread::available_parallelism().map_or(1, NonZero::get) > 2 => Builder::new_multi_thread(),
            // Use a single thread on up to two cores. The catalog, the log and the stores have their own threads, so no
            // core is free for a second worker, and waking one for each datagram costs more than it gains.
            Self::Auto | Self::One => Builder::new_current_thread(),
            Self::Workers(workers) => {
                let mut builder = Builder::new_multi_thread();
                builder.worker_threads(workers);
                builder
            }
        }
    }
}

/// The maximum value of `--threads`. The runtime starts all workers at once, so a mistyped number could exhaust the
/// system's threads.
const WORKERS_MAX: usize = 1_024;
