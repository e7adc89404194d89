//! Runs a test and its nodes in one thread, in virtual time: `#[tokio::test(crate = "virtual_time")]`.
//!
//! Time advances only when all tasks wait, so a busy machine causes no timeout. A test must not block its thread or spin.

pub use tokio::pin;

/// The part of `tokio::runtime` that the macro calls.
pub mod runtime {
    use core::time::Duration;
    use std::io;

    use blockraft_node::internal::simulation::{self, BlockingWork, SimulatedProcess};

    /// Builds a runtime with a paused clock.
    #[derive(Debug)]
    pub struct Builder;

    /// Runs a test inside [`simulation::run`].
    #[derive(Debug)]
    pub struct Runtime(tokio::runtime::Runtime);

    #[allow(missing_docs, clippy::pedantic, reason = "the signatures are tokio's")]
    impl Builder {
        pub const fn new_current_thread() -> Self {
            Self
        }

        pub const fn enable_all(self) -> Self {
            self
        }

        pub fn build(self) -> io::Result<Runtime> {
            tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().map(Runtime)
        }
    }

    impl Runtime {
        /// Runs `test` to its end.
        pub fn block_on<T>(&self, test: impl Future<Output = T>) -> T {
            self.0.block_on(simulation::run(0, async {
                SimulatedProcess::current().inspect(|root| root.set_delays(delay));
                test.await
            }))
        }
    }

    /// Work takes time, so that the clock advances under load too.
    pub(crate) const fn delay(_: BlockingWork) -> Duration {
        Duration::from_millis(1)
    }
}
