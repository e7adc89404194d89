//! Long work leaves the runtime's thread. No clock is read: such work can't end while the only blocking thread is busy.

use std::pin::pin;
use std::sync::mpsc;

use blockraft_graph::profile::Profile;
use futures::poll;
use tokio::runtime::Builder;
use tokio::task::{spawn_blocking, yield_now};

use crate::access::HashOnly;
use crate::add::add;
use crate::tests::store::{SMALL, run};
use crate::tree::{TreeBuilder, TreeOptions};
use crate::writing::{BlockSink, write};

#[test]
fn long_files_and_tiny_chunks_are_hashed_on_another_thread() {
    let file = async |bytes, profile| drop(add(&HashOnly, &vec![7; bytes][..], profile, &|_| {}).await.unwrap());
    assert!(needs_blocking_thread(file(1 << 20, Profile::default())));
    assert!(needs_blocking_thread(file(1_000, SMALL)));
    assert!(!needs_blocking_thread(file(1_000, Profile::default())), "the control runs in place");
}

#[test]
fn large_folders_are_built_on_another_thread() {
    let folder = async |entries| {
        let produce = async |sink: BlockSink| drop(filled(&sink, entries).await.finish().await.unwrap());
        write(&HashOnly, &|_| {}, produce).await.unwrap();
    };
    assert!(needs_blocking_thread(folder(500)));
    assert!(!needs_blocking_thread(folder(2)), "the control runs in place");
}

#[test]
fn other_tasks_run_between_insertions() {
    let yields = |entries| {
        let produce = async |sink: BlockSink| poll!(Box::pin(filled(&sink, entries))).is_pending();
        run(write(&HashOnly, &|_| {}, produce)).unwrap().0
    };
    assert_eq!((yields(2), yields(100)), (false, true));
}

async fn filled(sink: &BlockSink, entries: usize) -> TreeBuilder<'_> {
    let mut tree = TreeBuilder::new(sink, TreeOptions::default());
    for number in 0..entries {
        tree.insert_folder(format!("top/{number}").into()).await.unwrap();
    }
    tree
}

fn needs_blocking_thread(work: impl Future<Output = ()>) -> bool {
    Builder::new_current_thread().max_blocking_threads(1).build().unwrap().block_on(async {
        let (release, released) = mpsc::channel::<()>();
        spawn_blocking(move || released.recv());
        let mut work = pin!(work);
        for _ in 0..2_000 {
            if poll!(&mut work).is_ready() {
                return false;
            }
            yield_now().await;
        }
        drop(release);
        work.await;
        true
    })
}
