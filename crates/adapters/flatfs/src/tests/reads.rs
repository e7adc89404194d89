//! Reads on tokio's blocking pool.

use std::sync::mpsc;

use blockraft_raft_blocks::CidStore;
use futures::FutureExt;
use tokio::runtime::Builder;

use crate::tests::sample::{new_store, put, sample};

#[test]
fn cancelled_reads_do_not_pile_up_in_the_blocking_pool() {
    let (_directory, store) = new_store();
    let (cid, bytes) = sample();
    put(&store, sample()).unwrap();
    let runtime = Builder::new_current_thread().max_blocking_threads(1).build().unwrap();
    // While the only thread is busy, no read finishes, as on a hanging disk.
    let (release, released) = mpsc::channel::<()>();
    runtime.spawn_blocking(move || released.recv());
    let entered = runtime.enter();
    for _ in 0..300 {
        assert!(store.get(&cid).now_or_never().is_none());
    }
    drop(entered);
    // Each read in the pool has a handle to the store.
    assert_eq!(store.handles(), 1 + 128);
    drop(release);
    assert_eq!(runtime.block_on(store.get(&cid)).unwrap(), Some(bytes));
}
