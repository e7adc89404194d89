//! The workload of HTTP and native clients that race for the same pins and references, beside continuous collection.

use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use xtask::live::load::Run;
use xtask::live::wait;

use crate::cluster::outcome::Outcome;
use crate::cluster::stage::Stage;
use crate::cluster::workload::{self, LEVEL_TIME_MAX, Progress, SILENCE_MAX, VERIFY_TIME_MAX, Workload, started};

pub(crate) struct Files {
    load: Run,
    apis: Vec<SocketAddr>,
    history: String,
    site: Vec<String>,
    time: Duration,
}

impl Files {
    /// Starts the load, and upgrades all old nodes.
    pub(crate) fn start(
        stage: &mut Stage,
        seed: u64,
        clients: u32,
        time: Duration,
        outcome: &mut Outcome,
    ) -> Result<Self> {
        let apis: Vec<SocketAddr> = stage.apis.lock().values().copied().collect();
        let members = &mut stage.members;
        apis.iter().try_for_each(|api| wait::for_listener(LEVEL_TIME_MAX, *api))?;
        let history = format!("--history={}", members.folder().join("history.jsonl").display());
        let mut site = vec![history.clone(), format!("--seed={seed}")];
        site.extend(apis.iter().map(|api| format!("--api={api}")));
        let is_upgrade = members.old().next().is_some();
        let mut options = vec![format!("--clients={clients}"), format!("--seconds={}", time.as_secs())];
        options.extend(is_upgrade.then(|| "--upgrade".to_owned()));
        let mut load = started(members.loader().start("files", site.iter().chain(&options))?)?;
        if is_upgrade {
            let first = seed as usize % apis.len();
            for (place, api) in apis.iter().enumerate().cycle().skip(first).take(apis.len()) {
                wait::pause(BETWEEN_UPGRADES);
                println!("upgrade node {}", place + 1);
                outcome.fallen.extend(members.fallen());
                members.upgrade(place)?;
                wait::for_listener(LEVEL_TIME_MAX, *api)?;
                members.leader(LEVEL_TIME_MAX)?;
            }
            load = started(load)?;
        }
        Ok(Self { load, apis, history, site, time })
    }
}

impl Workload for Files {
    fn watch(&mut self, time: Duration, outcome: &mut Outcome) -> Progress {
        workload::watch(&self.load, time, outcome)
    }

    fn judge(self: Box<Self>, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        let members = &mut stage.members;
        let outages = members.folder().join("outages.jsonl");
        fs::write(&outages, &outcome.outages).context("can't write the outages")?;
        self.load.finish(self.time + SILENCE_MAX)?;
        if outcome.outages.is_empty() {
            outcome.fallen.push("no fault happened: give the run more --seconds".to_owned());
        }
        members.level(LEVEL_TIME_MAX)?;
        self.apis.iter().try_for_each(|api| wait::for_listener(LEVEL_TIME_MAX, *api))?;
        members.loader().run("files-verify", &self.site, VERIFY_TIME_MAX)?;
        let check = [self.history, format!("--outages={}", outages.display()), format!("--nodes={}", self.apis.len())];
        for event in Run::start(&members.loader().program, "files-check", check)?.finish(VERIFY_TIME_MAX)? {
            outcome.see(&event);
        }
        Ok(())
    }
}

pub(crate) const COLLECTION: &str =
    "collect = \"continuous\"\ncollect_after_seconds = 1\ncollect_blocks_per_second = 10000\n";

/// How long each mix of releases works under load.
const BETWEEN_UPGRADES: Duration = Duration::from_secs(4);
