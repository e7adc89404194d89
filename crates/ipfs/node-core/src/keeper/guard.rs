//! Keeps garbage collection (GC) from deleting blocks that incomplete pins don't hold yet. Such blocks may be old.
//!
//! Before collecting, a node walks the DAGs of pins that are making progress, and skips their blocks. A pin that starts
//! after the last walk may lose blocks, and then stays incomplete.
//!
//! Continuous GC also needs the age of each block. The catalog has no clock, so each node samples its applied index
//! over time.
//!
//! GC pauses entirely if such a DAG is unreadable, or has more than 65,536 blocks or 256 non-raw blocks. The pause ends
//! when the pin completes or is removed, or after two minutes without progress unless the bucket is failing. A pin that
//! only waits for missing blocks causes no pause.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::{DagNodeId, GradualPin, PinId, PinMode, PinPhase, ReadRowError};
use parking_lot::Mutex;

use crate::keeper::host::{KeeperCatalog, PinKeeperError, PinKeeperReplica, read};
use crate::keeper::progress::{PinProgress, is_stuck};
use crate::keeper::scan::page;

/// Tracks the incomplete pins of a replica. GC spares the DAG of a small pin, and pauses for a large pin.
///
/// A pin is ignored while it waits only for absent blocks, or once it has made no progress for two minutes.
#[derive(Debug, Default)]
pub struct IncompletePinGcGuard {
    /// The tracked pins. Locked only in blocking work, outside the async runtime.
    pins: Arc<Mutex<IncompletePins>>,
    /// When the bucket last failed. A stalled pin may have been waiting for the links of blocks in the bucket.
    last_bucket_failure: Mutex<Option<Duration>>,
    /// The last pin whose DAG proved too large, remembered so that a GC pause needs only one walk.
    large: Mutex<Option<PinId>>,
}

/// The reason why no block may be collected now.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GcPause {
    /// The pin whose DAG is too large for a walk, or can't be read.
    pub pin: PinId,
}

impl IncompletePinGcGuard {
    /// Notes the progress of pins. Call it about once a second.
    ///
    /// # Errors
    /// The catalog can't be read.
    pub async fn follow(&self, replica: &dyn PinKeeperReplica) -> Result<(), PinKeeperError> {
        loop {
            let pins = Arc::clone(&self.pins);
            let now = replica.now();
            if read(replica, move |rows| pins.lock().follow(rows, now)).await? {
                return Ok(());
            }
        }
    }

    /// Pins that were removed but still hold blocks. The list may be incomplete after very many changes.
    ///
    /// # Errors
    /// The catalog can't be read.
    pub async fn releasing(&self, replica: &dyn PinKeeperReplica) -> Result<Vec<PinId>, PinKeeperError> {
        self.follow(replica).await?;
        let pins = Arc::clone(&self.pins);
        let now = replica.now();
        read(replica, move |rows| {
            let mut pins = pins.lock();
            for id in pins.releasing.clone() {
                pins.note(id, rows.gradual_pin(&id)?.value.as_ref(), now);
            }
            Ok(pins.releasing.iter().copied().collect())
        })
        .await
    }

    /// Records a bucket failure: stalled pins are protected too, for two minutes from `now`.
    pub fn note_bucket_failure(&self, now: Duration) {
        *self.last_bucket_failure.lock() = Some(now);
    }

    /// Removes the blocks that incomplete pins need from `garbage`. The rest may be deleted immediately, unless a
    /// `GcPause` is returned.
    ///
    /// # Errors
    /// The catalog can't be read.
    pub async fn spare(
        &self,
        replica: &dyn PinKeeperReplica,
        garbage: &mut BTreeSet<Multihash>,
    ) -> Result<Option<GcPause>, PinKeeperError> {
        let mut walked = BTreeSet::new();
        // Repeat, to cover the pins that were created while the DAGs were being walked.
        for _ in 0..ROUNDS_MAX {
            if garbage.is_empty() {
                break;
            }
            self.follow(replica).await?;
            let pins = Arc::clone(&self.pins);
            let now = replica.now();
            let last_bucket_failure = *self.last_bucket_failure.lock();
            let mut moving = read(replica, move |rows| pins.lock().moving(rows, now, last_bucket_failure)).await?;
            moving.retain(|(pin, _)| walked.insert(*pin));
            if moving.is_empty() {
                break;
            }
            let large = *self.large.lock();
            for (pin, need) in moving {
                match need {
                    ProtectedBlocks::Block(name) => drop(garbage.remove(&name)),
                    ProtectedBlocks::Dag(root) if large != Some(pin) => match spare_dag(replica, root, garbage).await {
                        Ok(true) => {}
                        walk => {
                            *self.large.lock() = walk.ok().map(|_| pin);
                            return Ok(Some(GcPause { pin }));
                        }
                    },
                    ProtectedBlocks::Dag(_) | ProtectedBlocks::Unknown => return Ok(Some(GcPause { pin })),
                }
            }
        }
        Ok(None)
    }
}

/// Takes the blocks below `root` out of `garbage`. Returns false if the DAG is too large.
async fn spare_dag(
    replica: &dyn PinKeeperReplica,
    root: DagNodeId,
    garbage: &mut BTreeSet<Multihash>,
) -> Result<bool, PinKeeperError> {
    let mut met = BTreeSet::from([root]);
    let mut ahead = vec![root];
    let mut reads = 0;
    while let Some(dag_node) = ahead.pop() {
        garbage.remove(&dag_node.multihash);
        if dag_node.is_raw() {
            continue;
        }
        reads += 1;
        if reads > READS_MAX {
            return Ok(false);
        }
        let links = match read(replica, move |rows| rows.links(&dag_node)).await?.value {
            Some(links) => links,
            None => replica.read_links(dag_node).await?,
        };
        ahead.extend(links.as_slice().iter().filter(|link| met.insert(**link)));
        if met.len() as u64 > DAG_NODES_MAX {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The blocks that an incomplete pin may still need.
enum ProtectedBlocks {
    Block(Multihash),
    Dag(DagNodeId),
    Unknown,
}

#[derive(Debug, Default)]
struct IncompletePins {
    known: BTreeMap<PinId, PinProgress>,
    releasing: BTreeSet<PinId>,
    /// The id of the last pin read from the catalog's pin list. The listing resumes after it, since newer pins have
    /// higher ids.
    listed: Option<PinId>,
    /// The position in the catalog's list of changed pins up to which changes have been read.
    seen: Option<u64>,
    /// Whether some pin changes were missed, so that all tracked pins must be read again.
    has_missed: bool,
    /// Of the pins that were evicted from `known` because it was full, the one that had made progress most recently.
    forgotten: Option<(PinId, PinProgress)>,
}

impl IncompletePins {
    /// Reads the changed pins, and a page of new pins. Returns whether that page was the last.
    fn follow(&mut self, rows: &KeeperCatalog, now: Duration) -> Result<bool, ReadRowError> {
        let changes = rows.changed_pins(self.seen);
        self.has_missed |= changes.pins.is_none();
        let listed = self.listed;
        for id in changes.pins.into_iter().flatten().filter(|id| Some(*id) <= listed) {
            self.note(id, rows.gradual_pin(&id)?.value.as_ref(), now);
        }
        self.seen = Some(changes.seen);
        let new = page(rows, listed)?;
        for (id, pin) in &new {
            self.note(*id, Some(pin), now);
            self.listed = Some(*id);
        }
        Ok(new.len() < LIST_LIMIT_MAX)
    }

    fn note(&mut self, id: PinId, pin: Option<&GradualPin>, now: Duration) {
        match pin.filter(|pin| pin.phase == PinPhase::Filling) {
            Some(pin) => self.known.entry(id).or_default().note(pin, now),
            None => drop(self.known.remove(&id)),
        }
        self.releasing.remove(&id);
        if pin.is_some_and(|pin| pin.phase == PinPhase::Releasing) && self.releasing.len() < LIST_LIMIT_MAX {
            self.releasing.insert(id);
        }
        if self.known.len() > KNOWN_MAX {
            let pins = self.known.pop_first().into_iter().chain(self.forgotten);
            self.forgotten = pins.min_by_key(|(_, progress)| progress.stall(now));
        }
    }

    /// Returns the incomplete pins that are still making progress, each with the blocks that GC must spare for it.
    fn moving(
        &mut self,
        rows: &KeeperCatalog,
        now: Duration,
        last_bucket_failure: Option<Duration>,
    ) -> Result<Vec<(PinId, ProtectedBlocks)>, ReadRowError> {
        let is_hindered = last_bucket_failure.is_some_and(|then| now.saturating_sub(then) < STALL_TIMEOUT);
        let counts = |progress: &PinProgress| is_hindered || progress.stall(now) < STALL_TIMEOUT;
        let forgotten = self.forgotten.filter(|(_, progress)| counts(progress));
        let mut moving = Vec::from_iter(forgotten.map(|(id, _)| (id, ProtectedBlocks::Unknown)));
        let ids = self.known.iter().filter(|(_, progress)| self.has_missed || counts(progress)).map(|(id, _)| *id);
        for id in Vec::from_iter(ids) {
            let pin = rows.gradual_pin(&id)?.value;
            self.note(id, pin.as_ref(), now);
            let Some(pin) = pin.filter(|_| self.known.get(&id).is_some_and(counts)) else { continue };
            // Don't delay GC for the pin of a small MFS change: the change's import already protects its blocks, and
            // such changes may follow each other endlessly.
            let is_small_change = pin.is_mfs_pin() && pin.vertices <= SMALL_CHANGE_MAX;
            if is_small_change || (pin.frontier.lacking <= DAG_NODES_MAX && is_stuck(rows, id, DAG_NODES_MAX)?) {
                continue;
            }
            moving.push(match pin.mode {
                PinMode::Direct => (id, ProtectedBlocks::Block(pin.root.multihash)),
                PinMode::Recursive => (id, ProtectedBlocks::Dag(pin.root)),
            });
        }
        self.has_missed = false;
        Ok(moving)
    }
}

/// How long a pin may take for one step before the guard ignores it. Longer than the time spent reading links between
/// two steps.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);

/// The maximum number of non-raw blocks, and (below) of all DAG nodes, in an incomplete pin's DAG that can be protected
/// without pausing GC.
const READS_MAX: usize = 256;
const DAG_NODES_MAX: u64 = 65_536;

const ROUNDS_MAX: usize = 4;

/// The number of DAG nodes at which the guard starts to protect an MFS pin, such as the copy of a large existing DAG.
const SMALL_CHANGE_MAX: u64 = 1_000;

/// The maximum number of incomplete pins that are tracked in memory.
const KNOWN_MAX: usize = 100_000;
