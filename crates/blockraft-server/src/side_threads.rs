//! Threads for HTTP, a bucket or a swarm, so that the work of a request never delays a heartbeat.
//!
//! A request may hash, decode or walk for a long time, and tokio doesn't interrupt a task.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::spawn_blocking;

/// A runtime beside that of the node. Dropping the value ends its tasks.
#[derive(Debug)]
pub(crate) struct SideThreads {
    runtime: Option<Runtime>,
    handle: Handle,
}

impl SideThreads {
    pub(crate) fn start(name: &str, workers: usize) -> io::Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(workers).thread_name(name).enable_all().build()?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    /// Runs an HTTP server and its tasks on as many further threads as the current runtime has.
    pub(crate) fn run(server: impl Future<Output = ()> + Send + 'static) -> io::Result<Self> {
        let threads = Self::start("http", Handle::current().metrics().num_workers())?;
        threads.handle.spawn(server);
        Ok(threads)
    }

    pub(crate) const fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Ends all requests, and waits a moment until they have let go of the node.
    pub(crate) async fn stop(mut self) {
        let stop = move || self.runtime.take().map(|runtime| runtime.shutdown_timeout(STOP_TIME_MAX));
        let _ended = spawn_blocking(stop).await;
    }
}

impl Drop for SideThreads {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

const STOP_TIME_MAX: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use tokio::sync::oneshot;

    use super::SideThreads;

    #[tokio::test]
    async fn the_only_thread_of_a_node_goes_on_while_a_request_holds_its_thread() {
        let ((begin, begun), (beat, beaten), (end, ended)) = (oneshot::channel(), mpsc::channel(), oneshot::channel());
        let request = async move {
            begin.send(()).unwrap();
            end.send(beaten.recv_timeout(Duration::from_secs(20))).unwrap();
        };
        let threads = SideThreads::run(async { tokio::spawn(request).await.unwrap() }).unwrap();
        begun.await.unwrap();
        beat.send("heartbeat").unwrap();
        assert_eq!(ended.await.unwrap(), Ok("heartbeat"));
        threads.stop().await;
    }
}
