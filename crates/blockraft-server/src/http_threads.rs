//! Threads for HTTP alone, so that the work of a request never delays a heartbeat.
//!
//! A request may hash, decode or walk for a long time, and tokio doesn't interrupt a task.

use std::io;
use std::time::Duration;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::spawn_blocking;

/// A runtime beside that of the node. Dropping the value ends its tasks.
#[derive(Debug)]
pub(crate) struct HttpThreads(Option<Runtime>);

impl HttpThreads {
    /// Runs `server` and its tasks on as many further threads as the current runtime has.
    pub(crate) fn run(server: impl Future<Output = ()> + Send + 'static) -> io::Result<Self> {
        let workers = Handle::current().metrics().num_workers();
        let runtime = Builder::new_multi_thread().worker_threads(workers).thread_name("http").enable_all().build()?;
        runtime.spawn(server);
        Ok(Self(Some(runtime)))
    }

    /// Ends all requests, and waits a moment until they have let go of the node.
    pub(crate) async fn stop(mut self) {
        let _ended = spawn_blocking(move || self.0.take().map(|runtime| runtime.shutdown_timeout(STOP_TIME_MAX))).await;
    }
}

impl Drop for HttpThreads {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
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

    use super::HttpThreads;

    #[tokio::test]
    async fn the_only_thread_of_a_node_goes_on_while_a_request_holds_its_thread() {
        let ((begin, begun), (beat, beaten), (end, ended)) = (oneshot::channel(), mpsc::channel(), oneshot::channel());
        let request = async move {
            begin.send(()).unwrap();
            end.send(beaten.recv_timeout(Duration::from_secs(20))).unwrap();
        };
        let threads = HttpThreads::run(async { tokio::spawn(request).await.unwrap() }).unwrap();
        begun.await.unwrap();
        beat.send("heartbeat").unwrap();
        assert_eq!(ended.await.unwrap(), Ok("heartbeat"));
        threads.stop().await;
    }
}
