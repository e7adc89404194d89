//! The leader's background tasks: which pins need each task, and one run of a task on a pin.

use core::time::Duration;
use std::sync::Arc;

use blockraft_catalog::{DagCommand, DagOutcome, GradualPin, Label, PinId, PinPhase, PinRoot, RequestCommand};
use tracing::info;

use crate::keeper::host::{KeeperCatalog, PinKeeperError, PinKeeperHost, PinStepsOutcome, read};
use crate::keeper::progress::{PinProgress, is_stuck};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PinTask {
    /// Completes or abandons an incomplete pin that no request is working on any more.
    Fill,
    Replace,
    Release,
    /// Measures the size of a pin. Each run is short, so that large pins don't delay the measuring of others.
    Measure,
    MeasureLarge,
    Convert,
    /// Releases an MFS pin or an interim pin that an interrupted change left behind.
    DropLeftover,
}

/// The state that a task keeps between its runs on one pin.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PinTaskState {
    progress: PinProgress,
    /// Whether the last run made progress on the pin.
    is_under_way: bool,
}

/// When a task has to run on a pin again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PinTaskNextRun {
    Done,
    After(Duration),
    /// The pin is stuck, and may never make progress. Run again no sooner than after this time.
    Stuck(Duration),
}

impl PinTask {
    pub(crate) const ALL: [Self; 7] = [
        Self::Fill,
        Self::Replace,
        Self::Release,
        Self::Measure,
        Self::MeasureLarge,
        Self::Convert,
        Self::DropLeftover,
    ];

    pub(crate) fn is_needed_by(self, pin: &GradualPin) -> bool {
        match self {
            Self::Fill => pin.phase == PinPhase::Filling,
            Self::Replace => pin.phase == PinPhase::Complete && pin.notes.replaced_pin().is_some(),
            Self::Release => pin.phase == PinPhase::Releasing,
            Self::Measure | Self::MeasureLarge => pin.needs_measuring(),
            Self::Convert => pin.needs_converting(),
            Self::DropLeftover if pin.interim_for().is_some() => true,
            Self::DropLeftover => pin.is_mfs_pin() && pin.phase != PinPhase::Releasing,
        }
    }

    /// How long the task waits before it handles a changed pin, so that the request that changed the pin can do the
    /// task's work itself.
    pub(crate) const fn delay(self) -> Duration {
        match self {
            Self::Fill | Self::Replace | Self::Release | Self::Convert => Duration::ZERO,
            Self::Measure | Self::DropLeftover => LOOK,
            Self::MeasureLarge => IDLE_TIME,
        }
    }

    /// The number of pins that the task works on concurrently.
    pub(crate) const fn width(self) -> usize {
        match self {
            Self::Fill | Self::Replace | Self::Release | Self::DropLeftover => 32,
            Self::Measure | Self::MeasureLarge | Self::Convert => 1,
        }
    }

    pub(crate) async fn run_round(
        self,
        host: &Arc<dyn PinKeeperHost>,
        id: PinId,
        task_state: &mut PinTaskState,
    ) -> Result<PinTaskNextRun, PinKeeperError> {
        let pin = read(&**host, move |rows| rows.gradual_pin(&id)).await?.value;
        let Some(pin) = pin.filter(|pin| self.is_needed_by(pin)) else { return Ok(PinTaskNextRun::Done) };
        task_state.progress.note(&pin, host.now());
        match self {
            Self::Fill => fill(&**host, id, pin, task_state).await,
            Self::Replace => match pin.notes.replaced_pin() {
                Some(old) => finish_replacement(&**host, old, id).await.map(|()| PinTaskNextRun::Done),
                None => Ok(PinTaskNextRun::Done),
            },
            Self::Release => release(&**host, id).await,
            Self::Measure => measure(host, id, LOOK).await,
            Self::MeasureLarge => measure(host, id, Duration::MAX).await,
            Self::Convert => {
                if !core::mem::replace(&mut task_state.is_under_way, true) {
                    info!(pins = 1, pin = %id, "converting_pins");
                }
                convert(&**host, id).await
            }
            Self::DropLeftover => match pin.interim_for() {
                Some(original) => drop_interim(&**host, id, &pin, original, task_state).await,
                None => drop_leftover(&**host, id, &pin, task_state).await,
            },
        }
    }
}

async fn fill(
    host: &dyn PinKeeperHost,
    id: PinId,
    pin: GradualPin,
    task_state: &mut PinTaskState,
) -> Result<PinTaskNextRun, PinKeeperError> {
    if !core::mem::take(&mut task_state.is_under_way) && task_state.progress.stall(host.now()) < IDLE_TIME {
        return Ok(PinTaskNextRun::After(LOOK));
    }
    let stopped = pin.is_over_quota().then(|| pin.clone());
    let must_wait = move |rows: &KeeperCatalog| {
        stopped.map_or_else(|| is_stuck(rows, id, LACKING_MAX), |pin| rows.exceeds_quota(&pin))
    };
    if pin.waits_for_blocks() && read(host, must_wait).await? {
        return Ok(PinTaskNextRun::Stuck(LOOK));
    }
    Ok(match host.fill(id).await? {
        PinStepsOutcome::Complete => {
            info!(pin = %id, "finished_pin");
            PinTaskNextRun::Done
        }
        PinStepsOutcome::Gone => PinTaskNextRun::Done,
        PinStepsOutcome::Partial => {
            task_state.is_under_way = true;
            PinTaskNextRun::After(Duration::ZERO)
        }
        PinStepsOutcome::Lacks | PinStepsOutcome::Unfit if !pin.waits_for_blocks() => {
            host.commit(DagCommand::Request(RequestCommand::AbandonPin { pin: id, notes: pin.notes })).await?;
            // Check the pin again later: the catalog ignores `AbandonPin` if a pin request has joined the pin in the
            // meantime.
            PinTaskNextRun::After(LOOK)
        }
        PinStepsOutcome::Lacks => PinTaskNextRun::Stuck(LOOK),
        PinStepsOutcome::Unfit => PinTaskNextRun::Stuck(UNFIT_REST),
    })
}

/// If the pin `new` is complete, releases the pin `old` that it replaces, and any earlier pins whose replacement by
/// `old` was still pending. A pin is kept if a client has requested it anew since its replacement began.
///
/// # Errors
/// The call may be repeated after any error.
pub async fn finish_replacement(host: &dyn PinKeeperHost, old: PinId, new: PinId) -> Result<(), PinKeeperError> {
    let (chain, is_complete) = read(host, move |rows| {
        let is_complete = rows.gradual_pin(&new)?.value.is_some_and(|pin| pin.phase == PinPhase::Complete);
        Ok((rows.replaced_pins(old, new)?, is_complete))
    })
    .await?;
    if chain.is_empty() || !is_complete {
        return Ok(());
    }
    host.commit(DagCommand::Request(RequestCommand::FinishReplacement { old, new })).await.map(drop)
}

async fn release(host: &dyn PinKeeperHost, pin: PinId) -> Result<PinTaskNextRun, PinKeeperError> {
    if let DagOutcome::PinGoesOn { .. } = host.commit(DagCommand::AdvancePin { pin }).await? {
        return Ok(PinTaskNextRun::After(Duration::ZERO));
    }
    info!(%pin, "released_pin");
    Ok(PinTaskNextRun::Done)
}

async fn measure(
    host: &Arc<dyn PinKeeperHost>,
    pin: PinId,
    time_max: Duration,
) -> Result<PinTaskNextRun, PinKeeperError> {
    // The blocking measurement gets only a weak reference, so that it stops when this future is dropped.
    let clock = Arc::new(Arc::clone(host));
    let alive = Arc::downgrade(&clock);
    let deadline = host.now().saturating_add(time_max);
    let should_continue = move || alive.upgrade().is_some_and(|clock| clock.now() < deadline);
    if let Some(size) = read(&**host, move |rows| rows.measure_pin(&pin, should_continue)).await? {
        host.commit(DagCommand::Request(RequestCommand::SetPinSize { pin, size })).await?;
    }
    Ok(PinTaskNextRun::Done)
}

async fn convert(host: &dyn PinKeeperHost, pin: PinId) -> Result<PinTaskNextRun, PinKeeperError> {
    let begun = host.now();
    let outcome = host.commit(DagCommand::Request(RequestCommand::ConvertPin(pin))).await?;
    host.sleep(PAUSE_PER_STEP * host.now().saturating_sub(begun)).await;
    Ok(if matches!(outcome, DagOutcome::PinGoesOn { .. }) {
        PinTaskNextRun::After(Duration::ZERO)
    } else {
        PinTaskNextRun::Done
    })
}

/// Releases an MFS pin that isn't the current root's and has stopped making progress. Releasing too early is safe: the
/// MFS change only has to retry, and the catalog keeps the pin of the root.
async fn drop_leftover(
    host: &dyn PinKeeperHost,
    id: PinId,
    pin: &GradualPin,
    task_state: &PinTaskState,
) -> Result<PinTaskNextRun, PinKeeperError> {
    let root = read(host, |rows| rows.reference(&Label::mfs_reference())).await?.value;
    if root.and_then(|root| PinRoot::of(&root.target.0)) == Some(pin.root_with_cid_version()) {
        return Ok(PinTaskNextRun::Done);
    }
    let timeout = if pin.phase == PinPhase::Complete { LEFTOVER_TIME } else { FILLING_LEFTOVER_TIME };
    if task_state.progress.stall(host.now()) < timeout {
        return Ok(PinTaskNextRun::After(LOOK));
    }
    host.commit(DagCommand::ReleasePin { pin: id }).await.map(|_| PinTaskNextRun::Done)
}

/// Merges a leftover interim pin into the pin `original`. Releases up to 0.7.0 created interim pins to protect a pin's
/// blocks while replacing its metadata. If `original` doesn't exist, the interim pin may be the blocks' only pin, and
/// is kept.
async fn drop_interim(
    host: &dyn PinKeeperHost,
    id: PinId,
    interim: &GradualPin,
    original: PinId,
    task_state: &PinTaskState,
) -> Result<PinTaskNextRun, PinKeeperError> {
    let pin = read(host, move |rows| rows.gradual_pin(&original)).await?.value;
    let is_alike = |pin: &GradualPin| (&pin.owner, pin.root, pin.mode) == (&interim.owner, interim.root, interim.mode);
    let Some(pin) = pin.filter(is_alike) else { return Ok(PinTaskNextRun::Done) };
    if pin.phase != PinPhase::Complete || task_state.progress.stall(host.now()) < LEFTOVER_TIME {
        return Ok(PinTaskNextRun::Stuck(LOOK));
    }
    host.commit(DagCommand::Request(RequestCommand::ReplacePin { old: id, new: original }))
        .await
        .map(|_| PinTaskNextRun::Done)
}

/// The interval at which a waiting pin is polled.
const LOOK: Duration = Duration::from_secs(1);

/// How long a pin must make no progress before the leader continues it, so that clients and other nodes get to do so
/// first.
const IDLE_TIME: Duration = Duration::from_secs(5);

/// The time between two attempts on a malformed DAG. Each attempt is an entry in the log.
const UNFIT_REST: Duration = Duration::from_secs(60);

/// The time without progress after which an interim pin or an MFS pin counts as left over.
const LEFTOVER_TIME: Duration = Duration::from_secs(10);
const FILLING_LEFTOVER_TIME: Duration = Duration::from_secs(120);

/// The number of missing DAG nodes that are checked to see whether a pin can continue.
const LACKING_MAX: u64 = 100;

/// The pause between two steps of a pin's conversion, as a multiple of the last step's duration. It lets clients write,
/// and slower members catch up.
const PAUSE_PER_STEP: u32 = 3;
