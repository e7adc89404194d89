//! Takes the place of the tasks for a bucket and for pins, and judges the node's copies.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_catalog::cold::Phase;
use blockraft_types::{LogIndex, Role};
use parking_lot::Mutex;
use tokio::sync::Semaphore;

use crate::bucket::host::{HostState, Line, SimHost};
use crate::call::{Call, PlaneCall};
use crate::chance::Chance;
use crate::law::Law;
use crate::life::{Item, Life};
use crate::marks::Mark;
use crate::oracle::Presence;
use crate::stage::Stage;
use crate::tasks::{Duty, Tasks};
use crate::upkeep::host::Readings;

impl Life {
    /// Polls the tasks, and returns their calls; `None` if no task was due.
    pub(crate) fn poll_tasks(&mut self, stage: &Stage) -> Option<Vec<Call>> {
        let (bucket, upkeep) = (stage.bucket.as_ref(), stage.upkeep.as_ref());
        if bucket.is_none() && upkeep.is_none() || self.is_starting() {
            return None;
        }
        if self.tasks.is_none() {
            self.tasks = Some(Tasks::new(self.host(stage), upkeep));
        }
        if self.role.role == Role::Leader {
            let lingering = bucket.map(|it| it.climate.faults.lingering).or(upkeep.map(|it| it.lingering));
            self.leads_until = stage.now + lingering.unwrap_or(0);
        }
        let leads = self.role.role == Role::Leader || stage.now < self.leads_until;
        let skew = bucket.map_or(0, |it| Chance::new(self.boot, self.place as u64).between(0, it.climate.skew));
        let has_bucket = bucket.is_some_and(|bucket| !bucket.is_resting);
        let upkeep = upkeep.filter(|upkeep| !upkeep.is_resting && stage.forked() != Some(self.place));
        let (now, tasks) = (FIRST_DAY + Duration::from_secs(skew) + self.moment(stage).0, self.tasks.as_mut()?);
        let clocks = upkeep.and_then(|upkeep| upkeep.clocks);
        tasks.take_on(|duty| match duty {
            Duty::ServeBucket => has_bucket,
            Duty::LeadBucket => has_bucket && leads,
            Duty::KeepPins | Duty::Collect => upkeep.is_some() && leads,
            Duty::RaiseVersion => upkeep.is_some_and(|upkeep| upkeep.raise_at <= stage.now) && leads,
            Duty::ServeUsers => upkeep.is_some() && stage.now.0 < stage.weather.trouble,
            Duty::ServeOwners | Duty::ChangeSetting => clocks.is_some_and(|clocks| stage.now < clocks.healed),
            Duty::ReportClock => clocks.is_some(),
            Duty::ExpirePins => clocks.is_some() && leads,
        });
        if !tasks.is_woken() {
            return None;
        }
        let mut state = tasks.host.state.lock();
        (state.now, state.members) = (now, self.introductions.members.members().map(|(node, _)| node).collect());
        drop(state);
        if let Some((clocks, keeper)) = clocks.zip(tasks.keeper.as_ref()) {
            let (truth, wall) = (clocks.truth(stage.now), clocks.of(self.place, stage.now));
            *keeper.readings.lock() = Readings { truth, wall, members: Some(self.introductions.members.clone()) };
        }
        Some(tasks.poll())
    }

    pub(crate) fn call(&mut self, stage: &mut Stage, call: PlaneCall) {
        self.take_in(stage, Item::Call(call));
    }

    /// Whether the node's catalog has the block in a pack.
    pub(crate) fn is_packed(&self, name: &Multihash) -> bool {
        self.rows.located(name).is_ok_and(|located| located.is_some())
    }

    /// The command that ended the last attachment, unless the node's catalog has another one since.
    pub(super) fn detachment(&self, stage: &Stage) -> Option<u64> {
        stage.bucket.as_ref()?;
        self.rows.tier().ok()?.value.filter(|tier| tier.phase == Phase::Detached).map(|tier| tier.since.0)
    }

    /// Demands that a member has a copy of every block outside of packs, unless the block was deleted since.
    pub(super) fn judge_copies(&self, stage: &mut Stage, occasion: &str) {
        if stage.bucket.is_none() || stage.oracle.membership().incarnation(self.identity.node).is_none() {
            return;
        }
        let unchanged = stage.oracle.unchanged(self.applied, LogIndex(u64::MAX));
        let present = unchanged.filter(|(_, presence)| *presence == Presence::Present).map(|(name, _)| name);
        let lacking: Vec<Multihash> =
            present.filter(|name| !self.blocks.has(name) && !self.inline.holds(name)).collect();
        match lacking.iter().find(|name| !self.is_packed(name)) {
            Some(name) => {
                let what = format!("node {} has neither a copy nor a place of {name} {occasion}", self.place + 1);
                stage.breach(Law::RowsHaveBytes, what);
            }
            None if lacking.is_empty() => {}
            None => stage.meet(Mark::ThinSnapshot),
        }
    }

    fn host(&mut self, stage: &Stage) -> SimHost {
        let chance = Chance::new(self.chance.draw(), 0);
        SimHost {
            identity: self.identity,
            policy: stage.bucket.as_ref().map(|bucket| bucket.climate.policy).unwrap_or_default(),
            rows: self.rows.clone(),
            blocks: self.blocks.clone(),
            inline: Arc::clone(&self.inline),
            line: Line::default(),
            repairs: Semaphore::new(stage.weather.exchange.repairs_max),
            state: Mutex::new(HostState { now: FIRST_DAY, members: Vec::new(), chance, opened: None }),
        }
    }
}

/// The beginning of a world, since 1970.
const FIRST_DAY: Duration = Duration::from_secs(1_800_000_000);
