//! Checks that reads and flushes of a store work concurrently with writes.

use core::sync::atomic::{AtomicBool, Ordering};
use std::sync::Arc;
use std::thread;

use blockraft_blocks::CidStore;
use futures::executor::block_on;
use futures::future::join3;
use tokio::runtime::Handle;
use tokio::sync::oneshot;

use crate::suite::factory::StoreFactory;
use crate::suite::probe::{Block, BlockPresence, CheckResult, StoreUnderTest, small};

/// Overlaps calls in two ways: within one task, for a store that awaits, and from several threads, for a store that
/// blocks.
pub(super) async fn check(factory: &mut impl StoreFactory) -> CheckResult {
    let store = Arc::new(StoreUnderTest::create(factory).await?);
    let kept = [0, 1].map(small);
    store.put(&kept).await?;
    let (written, read, flushed) = join3(write(&store), read(&store, &kept), flush(&store)).await;
    written.and(read).and(flushed)?;
    on_threads(store, kept).await
}

async fn on_threads<S: CidStore>(store: Arc<StoreUnderTest<S>>, kept: [Block; 2]) -> CheckResult {
    let is_done = Arc::new(AtomicBool::new(false));
    let stop = StopOnDrop(Arc::clone(&is_done));
    let reader = spawn(&store, move |store| {
        while !is_done.load(Ordering::Relaxed) {
            block_on(store.expect(BlockPresence::Present, &kept))?;
            thread::yield_now();
        }
        Ok(())
    })?;
    let flusher = spawn(&store, |store| block_on(flush(store)))?;
    let written = write(&store).await;
    let flushed = flusher.await;
    drop(stop);
    let [read, flushed] =
        [reader.await, flushed].map(|sent| sent.unwrap_or_else(|_| Err("a call panicked".to_owned())));
    written.and(read).and(flushed)
}

async fn write(store: &StoreUnderTest<impl CidStore>) -> CheckResult {
    for round in 1..=ROUNDS {
        store.cycle(&[small(2 * round), small(2 * round + 1)]).await?;
    }
    Ok(())
}

async fn read(store: &StoreUnderTest<impl CidStore>, kept: &[Block]) -> CheckResult {
    for _ in 0..4 * ROUNDS {
        store.expect(BlockPresence::Present, kept).await?;
    }
    Ok(())
}

async fn flush(store: &StoreUnderTest<impl CidStore>) -> CheckResult {
    for _ in 0..ROUNDS {
        store.flush().await?;
    }
    Ok(())
}

fn spawn<S: CidStore>(
    store: &Arc<StoreUnderTest<S>>,
    work: impl FnOnce(&StoreUnderTest<S>) -> CheckResult + Send + 'static,
) -> CheckResult<oneshot::Receiver<CheckResult>> {
    let store = Arc::clone(store);
    let runtime = Handle::try_current().ok();
    let (sender, receiver) = oneshot::channel();
    let thread = thread::Builder::new().spawn(move || {
        let _entered = runtime.as_ref().map(Handle::enter);
        let result = work(&store);
        // Release the store before signalling completion: it must be closed before the suite creates the next one.
        drop(store);
        let _suite_was_cancelled = sender.send(result);
    });
    thread.map(|_| receiver).map_err(|error| format!("the suite couldn't start a thread: {error}"))
}

/// Stops the reader, also if the store panics or the suite is cancelled.
struct StopOnDrop(Arc<AtomicBool>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

const ROUNDS: u64 = 16;
