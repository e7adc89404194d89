//! Rounds of writes and the limit for inlining, in virtual time. Production's rules decide.

use std::collections::BTreeMap;

use blockraft_blocks::Block;
use blockraft_member::pacing::inlining::Inlining;
use blockraft_member::pacing::rounds::{OpenWrites, Schedule};

use crate::happening::What;
use crate::life::Life;
use crate::marks::Mark;
use crate::stage::Stage;

/// The pacing of one node's writes.
#[derive(Debug, Default)]
pub(super) struct Pacing {
    inlining: Inlining,
    /// The requests whose blocks wait for a round of transfers.
    pub(super) blocks: BTreeMap<u64, Block>,
    /// By the id of the request.
    pub(super) transfers: Rounds,
    /// By the number of the entry.
    pub(super) entries: Rounds,
}

/// A schedule with its open rounds.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    schedule: Schedule,
    open: Vec<(u64, OpenWrites)>,
}

impl Pacing {
    /// The longest block to inline, beside so many other writes.
    pub(super) fn inline_bytes_max(&self, stage: &Stage, life: &Life, writes: usize) -> u32 {
        self.inlining.bytes_max(life.moment(stage), writes * stage.crowd, usize::MAX, || true) / SCALE
    }
}

impl Rounds {
    /// Ends the rounds that are no longer open, and returns whether the waiting writes have to wait on.
    pub(super) fn waits(
        &mut self,
        stage: &mut Stage,
        life: &Life,
        is_open: impl Fn(&u64) -> bool,
        waiting: &[usize],
    ) -> bool {
        self.open.extract_if(.., |(id, _)| !is_open(id)).for_each(|(_, round)| self.schedule.end(round));
        let now = life.moment(stage);
        let until = self.schedule.wait(now, waiting.iter().map(|writes| writes * stage.crowd));
        let Some(until) = until.filter(|_| !waiting.is_empty()) else { return false };
        stage.meet(Mark::WaitedForRound);
        let micros = life.micros(stage, until.0.saturating_sub(now.0).as_micros() as u64) + 1;
        stage.after(micros, life.place, Some(life.boot), What::Round);
        true
    }

    pub(super) fn begin(&mut self, stage: &Stage, life: &Life, id: u64, writes: usize) {
        self.open.push((id, self.schedule.begin(life.moment(stage), writes * stage.crowd)));
    }
}

/// Simulated blocks are so many times shorter than real blocks.
const SCALE: u32 = 256;
