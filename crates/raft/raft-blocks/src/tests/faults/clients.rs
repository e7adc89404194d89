//! The clients of a simulation run, and what the responses have told them.

use core::cell::{Cell, RefCell};
use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_raft::{ErrorKind, RaftNode};
use blockraft_testkit::rand::RngExt;
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::seq::{IndexedRandom, IteratorRandom};
use cid::Cid;
use tokio::time::Instant;

use crate::tests::faults::nemesis::REQUEST_TIMEOUT;
use crate::tests::group::{TestApp, pass, soon};
use crate::tests::store::{Change, MAY_HANG, cid, data};

pub(super) struct Model<A: TestApp> {
    /// The newest handles of the members, some of which may have stopped.
    pub(super) nodes: RefCell<Vec<RaftNode<A>>>,
    /// By number. A block isn't here during a write, and never again after an unknown outcome.
    pub(super) known: RefCell<BTreeMap<u32, Known>>,
    pub(super) ignores_codecs: Cell<bool>,
    /// Whether the files of listed blocks may have been adopted by multihash.
    pub(super) has_adopted_multihashes: Cell<bool>,
}

#[derive(Clone, Copy)]
pub(super) struct Known {
    pub(super) cids: [Cid; 2],
    /// Whether that very CID is listed.
    pub(super) is_present: [bool; 2],
    /// When the last write ended.
    pub(super) since: Instant,
}

impl Known {
    /// A block that is absent under both of its CIDs.
    pub(super) fn new(number: u32) -> Self {
        let first = cid(number);
        Self { cids: [first, Cid::new_v1(DAG_PB, *first.hash())], is_present: [false; 2], since: Instant::now() }
    }

    pub(super) fn present(&self) -> impl Iterator<Item = Cid> + use<> {
        self.cids.into_iter().zip(self.is_present).filter_map(|(cid, is_present)| is_present.then_some(cid))
    }
}

impl<A: TestApp> Model<A> {
    pub(super) fn new() -> Self {
        Self {
            nodes: RefCell::default(),
            known: RefCell::default(),
            ignores_codecs: Cell::new(false),
            has_adopted_multihashes: Cell::new(false),
        }
    }

    /// Whether the group has `block` for a caller that uses its CID number `name`.
    pub(super) fn finds(&self, block: &Known, name: usize) -> bool {
        block.is_present[name] || self.ignores_codecs.get() && block.is_present.contains(&true)
    }

    /// Whether an adoption may let the CID number `name` find `block`, although only its other CID is listed.
    fn may_find_adopted(&self, block: &Known, name: usize) -> bool {
        self.has_adopted_multihashes.get() && !self.finds(block, name) && block.is_present.contains(&true)
    }

    /// Records the outcome for a block that has only its first CID.
    pub(super) fn record(&self, number: u32, is_present: bool) {
        self.known.borrow_mut().insert(number, Known { is_present: [is_present, false], ..Known::new(number) });
    }

    /// The acknowledged and undeleted blocks whose last write ended before `time`.
    pub(super) fn settled(&self, time: Instant) -> Vec<(u32, Cid)> {
        let known = self.known.borrow();
        let older = known.iter().filter(|(_, block)| block.since < time);
        older.flat_map(|(number, block)| block.present().map(|cid| (*number, cid))).collect()
    }
}

/// Makes one request at a time, for blocks that no other client uses.
pub(super) struct Client {
    rng: StdRng,
    used: Range<u32>,
}

impl Client {
    pub(super) const fn new(id: u32, rng: StdRng) -> Self {
        Self { rng, used: id << 20..id << 20 }
    }

    pub(super) async fn work<A: TestApp>(&mut self, model: &Model<A>) {
        for _ in 0..12 {
            pass(self.rng.random_range(0..150)).await;
            let node = model.nodes.borrow().choose(&mut self.rng).unwrap().clone();
            let old = model.known.borrow().range(self.used.clone()).map(|(number, _)| *number).choose(&mut self.rng);
            let old = old.filter(|_| self.rng.random_bool(0.6));
            let name = usize::from(self.rng.random_bool(0.3));
            let number = old.unwrap_or(self.used.end);
            self.used.end += 1;
            let mut block = model.known.borrow().get(&number).copied().unwrap_or_else(|| Known::new(number));
            let cid = block.cids[name];
            let was_present = model.finds(&block, name);
            if old.is_some() && self.rng.random_bool(0.3) {
                if let Ok(read) = node.read(|app| app.cid_blocks().get(&cid)).await
                    && let Ok(bytes) = in_time(read).await
                {
                    let is_found = was_present || bytes.is_some() && model.may_find_adopted(&block, name);
                    assert_eq!(bytes, is_found.then(|| data(number)), "block {number}");
                }
                continue;
            }
            let is_put = old.is_none() || self.rng.random();
            let command = if is_put { Change::put(cid, data(number)).unwrap() } else { Change::delete(cid) };
            model.known.borrow_mut().remove(&number);
            match soon(node.append_entry(A::command(command))).await.map(|reply| A::has_changed(&reply)) {
                Ok(has_changed) => {
                    let may_be_adopted = model.may_find_adopted(&block, name);
                    assert!(may_be_adopted || has_changed == (is_put != was_present), "block {number}");
                    if has_changed || may_be_adopted {
                        block.is_present[name] = is_put;
                    }
                    if !is_put && model.ignores_codecs.get() {
                        block.is_present = [false; 2];
                    }
                    block.since = Instant::now();
                }
                Err(error) if error.kind() == ErrorKind::Unknown => continue,
                Err(error) => assert!(is_put || error.kind() != ErrorKind::StorageFull, "a delete is refused: {error}"),
            }
            model.known.borrow_mut().insert(number, block);
        }
    }
}

/// A store that hangs holds a read up for the request timeout at most. A slow peer may take longer.
async fn in_time<T>(read: impl Future<Output = T>) -> T {
    let start = Instant::now();
    let checked = async {
        let result = soon(read).await;
        let has_hung = MAY_HANG.with(Cell::get) == Some(start);
        assert!(!has_hung || start.elapsed() <= READ_TIME_MAX, "a read took {:?}", start.elapsed());
        result
    };
    MAY_HANG.scope(Cell::new(None), checked).await
}

/// Timers round up to the next millisecond.
const READ_TIME_MAX: Duration = REQUEST_TIMEOUT.saturating_add(Duration::from_millis(5));

const DAG_PB: u64 = 0x70;
