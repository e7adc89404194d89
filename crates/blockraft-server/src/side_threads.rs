//! Threads for HTTP, a bucket or a swarm, so that the work of a request never delays a heartbeat.
//!
//! A request may spend a long time hashing, decoding or walking a DAG, and tokio doesn't preempt a running task.
//!
//! With `serve --threads N`, HTTP and the swarm get N threads each, beside the N workers.

use std::io;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use futures::future::{AbortHandle, abortable};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::spawn_blocking;

/// A tokio runtime separate from the node's. Dropping the value cancels its tasks.
#[derive(Debug)]
pub(crate) struct BackgroundRuntime {
    runtime: Option<Runtime>,
    handle: Handle,
    server: Option<ServerThread>,
}

/// The thread that polls a server's future. Dropping the value cancels the future, and joins the thread.
#[derive(Debug)]
struct ServerThread {
    stop: AbortHandle,
    thread: Option<JoinHandle<()>>,
}

impl BackgroundRuntime {
    pub(crate) fn start(name: &str, workers: usize) -> io::Result<Self> {
        let runtime = Builder::new_multi_thread().worker_threads(workers).thread_name(name).enable_all().build()?;
        Ok(Self { handle: runtime.handle().clone(), runtime: Some(runtime), server: None })
    }

    /// Starts a runtime for an HTTP server's tasks, with as many workers as the current runtime. The `server` future
    /// runs on one additional thread, so that it accepts connections and responds to health checks even when all
    /// workers are busy.
    pub(crate) fn run(server: impl Future<Output = ()> + Send + 'static) -> io::Result<Self> {
        let mut threads = Self::start("http", Handle::current().metrics().num_workers())?;
        let handle = threads.handle.clone();
        let (serving, stop) = abortable(server);
        let thread = thread::Builder::new().name("http-accept".to_owned()).spawn(move || {
            // Enter the runtime first, so that the server's requests can still spawn cleanup tasks when the server is
            // dropped.
            let _context = handle.enter();
            let _aborted = handle.block_on(serving);
        })?;
        threads.server = Some(ServerThread { stop, thread: Some(thread) });
        Ok(threads)
    }

    pub(crate) const fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Cancels all requests, and waits briefly until they have dropped their handles to the node.
    pub(crate) async fn stop(mut self) {
        let stop = move || self.take_runtime().map(|runtime| runtime.shutdown_timeout(STOP_TIME_MAX));
        let _ended = spawn_blocking(stop).await;
    }

    /// Stops the HTTP server, and then returns the runtime. The server must stop first, because its timers would panic
    /// once the runtime has shut down.
    fn take_runtime(&mut self) -> Option<Runtime> {
        self.server = None;
        self.runtime.take()
    }
}

impl Drop for BackgroundRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.take_runtime() {
            runtime.shutdown_background();
        }
    }
}

impl Drop for ServerThread {
    fn drop(&mut self) {
        self.stop.abort();
        let _has_panicked = self.thread.take().map(JoinHandle::join);
    }
}

const STOP_TIME_MAX: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use tokio::sync::oneshot;

    use super::BackgroundRuntime;
    use crate::tests::settle::WATCHDOG;

    #[tokio::test]
    async fn the_only_thread_of_a_node_goes_on_while_a_request_holds_its_thread() {
        let (begin, begun) = oneshot::channel();
        let (beat, beaten) = mpsc::channel();
        let (end, ended) = oneshot::channel();
        let request = async move {
            begin.send(()).unwrap();
            end.send(beaten.recv_timeout(WATCHDOG)).unwrap();
        };
        let threads = BackgroundRuntime::run(async { tokio::spawn(request).await.unwrap() }).unwrap();
        begun.await.unwrap();
        beat.send("heartbeat").unwrap();
        assert_eq!(ended.await.unwrap(), Ok("heartbeat"));
        threads.stop().await;
    }

    #[tokio::test]
    async fn a_server_continues_while_its_tasks_hold_all_threads() {
        let (begin, begun) = oneshot::channel();
        let (respond, responded) = mpsc::channel();
        let (end, ended) = oneshot::channel();
        let server = async move {
            tokio::spawn(async move {
                begin.send(()).unwrap();
                end.send(responded.recv_timeout(WATCHDOG)).unwrap();
            });
            begun.await.unwrap();
            respond.send("healthy").unwrap();
        };
        let threads = BackgroundRuntime::run(server).unwrap();
        assert_eq!(ended.await.unwrap(), Ok("healthy"));
        threads.stop().await;
    }
}
