//! The workload of native clients that race for the same blocks, with a linearizability checker.

use std::time::Duration;

use anyhow::Result;
use xtask::live::load::Run;

use crate::cluster::outcome::Outcome;
use crate::cluster::stage::Stage;
use crate::cluster::workload::{self, LEVEL_TIME_MAX, Progress, SILENCE_MAX, VERIFY_TIME_MAX, Workload};

pub(crate) struct Blocks {
    load: Run,
    history: String,
    time: Duration,
}

impl Blocks {
    pub(crate) fn start(stage: &Stage, seed: u64, clients: u32, time: Duration) -> Result<Self> {
        let history = format!("--history={}", stage.members.dir().join("history.jsonl").display());
        let options =
            [format!("--seed={seed}"), format!("--clients={clients}"), format!("--seconds={}", time.as_secs())];
        let load = workload::started(stage.members.loader().start("workload", options.iter().chain([&history]))?)?;
        Ok(Self { load, history, time })
    }
}

impl Workload for Blocks {
    fn watch(&mut self, time: Duration, outcome: &mut Outcome) -> Progress {
        workload::watch(&self.load, time, outcome)
    }

    fn check(self: Box<Self>, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        let members = &mut stage.members;
        let mut events = self.load.finish(self.time + SILENCE_MAX)?;
        if let Err(error) = members.level(LEVEL_TIME_MAX) {
            outcome.fallen.push(format!("{error:#}"));
        }
        // A fallen node is reported as fallen. The blocks on the others are still worth checking.
        let nodes = members.ids().into_iter().zip(1..).filter_map(|(id, node)| id.map(|_| format!("--node={node}")));
        events.extend(members.loader().run("verify", nodes.chain([self.history.clone()]), VERIFY_TIME_MAX)?);
        events.extend(Run::start(&members.loader().program, "check", [&self.history])?.finish(VERIFY_TIME_MAX)?);
        events.iter().for_each(|event| outcome.see(event));
        Ok(())
    }
}
