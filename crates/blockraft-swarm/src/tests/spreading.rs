//! The schedule of a fetch, with models of suppliers and a paused clock.

use core::sync::atomic::{AtomicU32, Ordering};
use core::time::Duration;
use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, HashCode};
use futures::future::join_all;
use futures::{StreamExt, stream};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use crate::bitswap::requester::FetchFailure;
use crate::bitswap::wants::{ReceivedBlock, WantType};
use crate::source::dispatch::FetchDispatcher;
use crate::source::schedule::SupplierRetention;
use crate::supplier::BlockSupplier;
use crate::tests::member::unknown;

/// Sends its blocks one after the other. Block 0 is a short root.
#[derive(Debug)]
struct Model {
    one_way: Duration,
    per_block: Duration,
    conduct: fn(u32) -> Conduct,
    link: Mutex<()>,
    asked: AtomicU32,
    sent: AtomicU32,
}

enum Conduct {
    Sends,
    Lacks,
    Withholds,
    /// Fails if it is asked for several blocks at once.
    Chokes,
}

static NUMBERS: LazyLock<HashMap<Cid, u32>> = LazyLock::new(|| (0..=400).map(|n| (unknown(n), n)).collect());

#[async_trait]
impl BlockSupplier for Model {
    fn name(&self) -> String {
        format!("{self:p}")
    }

    fn wants_max(&self) -> usize {
        128
    }

    async fn ask(&self, cid: &Cid, first: WantType) -> Result<ReceivedBlock, FetchFailure> {
        self.asked.fetch_add(1, Ordering::Relaxed);
        sleep(self.one_way * if first == WantType::Presence { 3 } else { 1 }).await;
        match (self.conduct)(NUMBERS[cid]) {
            Conduct::Lacks => return Err(FetchFailure::Absent),
            Conduct::Withholds => {
                sleep(Duration::from_secs(30)).await;
                return Err(FetchFailure::Failed("is silent".to_owned()));
            }
            Conduct::Chokes => {
                let link_guard = self.link.try_lock();
                let asked = self.asked.load(Ordering::Relaxed);
                sleep(self.per_block).await;
                if link_guard.is_err() || asked < self.asked.load(Ordering::Relaxed) {
                    return Err(FetchFailure::Failed("gave up".to_owned()));
                }
            }
            Conduct::Sends if NUMBERS[cid] == 0 => {}
            Conduct::Sends => {
                let _turn = self.link.lock().await;
                sleep(self.per_block).await;
                self.sent.fetch_add(1, Ordering::Relaxed);
            }
        }
        sleep(self.one_way).await;
        Ok(ReceivedBlock { block: Block::hash(HashCode::Sha2_256, ""), permit: None })
    }
}

fn model(one_way_ms: u64, per_block_ms: u64, conduct: fn(u32) -> Conduct) -> Arc<Model> {
    let [one_way, per_block] = [one_way_ms, per_block_ms].map(Duration::from_millis);
    let (link, asked, sent) = Default::default();
    Arc::new(Model { one_way, per_block, conduct, link, asked, sent })
}

fn fast() -> Arc<Model> {
    model(50, 20, |_| Conduct::Sends)
}

/// The seconds that `work` takes.
async fn timed(suppliers: &[Arc<Model>], work: impl AsyncFnOnce(&FetchDispatcher)) -> f64 {
    let dispatch = FetchDispatcher::default();
    let begun = Instant::now();
    suppliers.iter().for_each(|supplier| dispatch.offer(supplier.clone(), SupplierRetention::Kept));
    tokio::select! {
        biased;
        () = work(&dispatch) => {}
        () = dispatch.run() => {}
        () = sleep(Duration::from_secs(600)) => panic!("not in time"),
    }
    begun.elapsed().as_secs_f64()
}

async fn dag(dispatch: &FetchDispatcher, blocks: u32, at_once: usize) {
    dispatch.get(&unknown(0)).await;
    let get = |number| async move { drop(dispatch.get(&unknown(number)).await) };
    stream::iter(1..=blocks).for_each_concurrent(at_once, get).await;
}

async fn fetch(suppliers: &[Arc<Model>], blocks: u32, at_once: usize) -> f64 {
    timed(suppliers, async |dispatch| dag(dispatch, blocks, at_once).await).await
}

#[tokio::test(start_paused = true)]
async fn a_single_supplier_is_never_idle_and_is_asked_once_for_each_block() {
    for (blocks, per_block_ms) in [(400, 2), (80, 4_000)] {
        let single = [model(50, per_block_ms, |_| Conduct::Sends)];
        let took = fetch(&single, blocks, 128).await;
        let least = 0.3 + f64::from(blocks) * per_block_ms as f64 / 1e3;
        assert!(took <= 1.02 * least, "{took} s against {least} s");
        assert_eq!(single[0].asked.load(Ordering::Relaxed), blocks + 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_silent_or_lying_supplier_hardly_delays_a_fast_one() {
    let mut ratios = Vec::new();
    for (blocks, at_once) in [(64, 36), (400, 128), (50, 1)] {
        let alone = fetch(&[fast()], blocks, at_once).await;
        for other in [
            model(1, 2_000, |_| Conduct::Sends),
            model(50, 2_000, |_| Conduct::Sends),
            model(50, 200, |_| Conduct::Sends),
            model(1, 1, |_| Conduct::Withholds),
            model(1, 1, |number| if number == 0 { Conduct::Sends } else { Conduct::Withholds }),
            model(1, 1, |number| if number % 2 == 0 { Conduct::Sends } else { Conduct::Withholds }),
        ] {
            ratios.push(fetch(&[other, fast()], blocks, at_once).await / alone);
        }
    }
    assert!(ratios.iter().all(|ratio| *ratio <= 1.2), "{ratios:.2?}");
}

#[tokio::test(start_paused = true)]
async fn equal_suppliers_share_the_blocks_and_few_are_sent_twice() {
    for per_block_ms in [20, 1_000] {
        let all = [(); 3].map(|()| model(50, per_block_ms, |_| Conduct::Sends));
        let ratio = fetch(&all, 300, 128).await / (0.3 * per_block_ms as f64);
        let sent: u32 = all.iter().map(|supplier| supplier.sent.load(Ordering::Relaxed)).sum();
        assert!(ratio < 0.45 && sent <= 330, "{ratio} of the time of one, and {sent} blocks");
    }
}

#[tokio::test(start_paused = true)]
async fn a_fast_supplier_is_found_although_it_lacks_the_root() {
    let leaves = model(50, 20, |number| if number == 0 { Conduct::Lacks } else { Conduct::Sends });
    let took = fetch(&[model(1, 2_000, |_| Conduct::Sends), leaves], 64, 36).await;
    assert!(took < 3.0, "{took} s");
}

#[tokio::test(start_paused = true)]
async fn lost_blocks_delay_no_others_and_are_asked_for_at_a_bounded_rate() {
    let halves = [
        model(50, 1, |number| if number <= 100 && number % 2 == 0 { Conduct::Sends } else { Conduct::Lacks }),
        model(50, 1, |number| if number <= 100 && number % 2 == 1 { Conduct::Sends } else { Conduct::Lacks }),
    ];
    let asked = || halves[0].asked.load(Ordering::Relaxed);
    timed(&halves, async |dispatch| {
        let lost: Vec<_> = (101..=300).map(unknown).collect();
        let rest = async {
            let begun = Instant::now();
            dag(dispatch, 100, 32).await;
            assert!(begun.elapsed().as_secs() < 8, "{:?}", begun.elapsed());
            sleep(Duration::from_secs(30)).await;
            let before = asked();
            sleep(Duration::from_secs(30)).await;
            assert!((1..=160).contains(&(asked() - before)), "{}", asked() - before);
            assert_eq!(dispatch.unsupplied.borrow().len(), lost.len());
        };
        tokio::select! {
            biased;
            _ = join_all(lost.iter().map(|cid| dispatch.get(cid))) => panic!("nobody has them"),
            () = rest => {}
        }
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn unknown_peers_are_needed_only_beside_a_slow_supplier() {
    for (supplier, are_needed) in [(fast(), false), (model(50, 2_000, |_| Conduct::Sends), true)] {
        timed(&[supplier], async |dispatch| {
            let unsupplied = dispatch.unsupplied.subscribe();
            dag(dispatch, 64, 36).await;
            assert_eq!(unsupplied.has_changed().unwrap(), are_needed);
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_supplier_that_fails_with_many_requests_gets_one_at_a_time() {
    let thin = [model(50, 10_000, |number| if number == 0 { Conduct::Sends } else { Conduct::Chokes })];
    fetch(&thin, 16, 16).await;
    let asked = thin[0].asked.load(Ordering::Relaxed);
    assert!(asked <= 34, "{asked}");
}
