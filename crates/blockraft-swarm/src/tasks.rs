//! The tasks of a swarm, which are all stopped together.

use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

#[derive(Clone, Debug)]
pub(crate) struct SwarmTasks {
    runtime: Handle,
    pub(crate) end: CancellationToken,
}

impl SwarmTasks {
    /// Creates a task group that spawns on the current runtime.
    pub(crate) fn new() -> Self {
        Self { runtime: Handle::current(), end: CancellationToken::new() }
    }

    /// Spawns a task that is cancelled when the swarm stops. Any thread may call this method.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<Option<T>> {
        self.runtime.spawn(self.end.clone().run_until_cancelled_owned(task))
    }
}
