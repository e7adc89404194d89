//! The clients that play the scripts of the chosen features.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xtask::live::wait;

use crate::cluster::control::Control;
use crate::cluster::files;
use crate::cluster::model::run_state::{Case, Feature, RunState, Script};
use crate::cluster::model::{model_checker, pin, unknowns};
use crate::cluster::outcome::Outcome;
use crate::cluster::stage::Stage;
use crate::cluster::workload::{Progress, Workload};

/// Stopped when dropped.
pub(crate) struct Clients {
    run_state: Arc<RunState>,
    threads: Vec<JoinHandle<()>>,
    end: Instant,
}

impl Clients {
    pub(crate) fn start(run_state: RunState, count: u32, time: Duration) -> Result<Self> {
        run_state.ready()?;
        for feature in &run_state.features {
            run_state.play(feature.name, feature.prepare);
            let violations = run_state.records().violations.join("\n");
            ensure!(violations.is_empty(), "can't prepare the run: {violations}");
        }
        run_state.records().is_under_load = true;
        let run_state = Arc::new(run_state);
        let mut clients = Self { run_state: Arc::clone(&run_state), threads: Vec::new(), end: Instant::now() + time };
        let mut common = Vec::new();
        for feature in &run_state.features {
            match feature.pause {
                Some(pause) => clients.spawn(1, &scripts(feature), pause),
                None => common.extend(scripts(feature)),
            }
        }
        clients.spawn(count, &common, Duration::ZERO);
        Ok(clients)
    }

    fn spawn(&mut self, count: u32, scripts: &[(&'static str, Script)], pause: Duration) {
        let counter = Arc::new(AtomicUsize::new(0));
        let end = self.end;
        for _ in (0..count).filter(|_| !scripts.is_empty()) {
            let run_state = Arc::clone(&self.run_state);
            let scripts = scripts.to_vec();
            let counter = Arc::clone(&counter);
            self.threads.push(thread::spawn(move || {
                while wait::until(pause, || (!run_state.records().is_under_load).then_some(())).is_none() {
                    let next = counter.fetch_add(1, Ordering::Relaxed) % scripts.len();
                    // On a busy machine, a whole round of scripts can outlast the overtime.
                    let is_overdue =
                        |(feature, _): &&(&str, Script)| end < Instant::now() && is_idle(&run_state, feature);
                    let overdue = scripts[next..].iter().chain(&scripts).find(is_overdue);
                    let (feature, script) = *overdue.unwrap_or(&scripts[next]);
                    let _working = run_state.gate.read();
                    run_state.play(feature, script);
                }
            }));
        }
    }

    /// The features without an effect under load. A run of `--files` must also complete both kinds of race.
    fn idle(&self) -> Vec<&'static str> {
        let names = self.run_state.features.iter().map(|feature| feature.name);
        let races = ["pin races", "reference races"].into_iter().filter(|_| self.run_state.has_only(&files::FEATURES));
        names.chain(races).filter(|name| is_idle(&self.run_state, name)).collect()
    }
}

impl Workload for Clients {
    fn watch(&mut self, time: Duration, _: &mut Outcome) -> Progress {
        wait::pause(time);
        let overtime = if self.idle().is_empty() { Duration::ZERO } else { OVERTIME_MAX };
        if Instant::now() < self.end + overtime { Progress::Working } else { Progress::Enough }
    }

    fn run_state(&self) -> Option<Arc<RunState>> {
        Some(Arc::clone(&self.run_state))
    }

    fn check(mut self: Box<Self>, stage: &mut Stage, outcome: &mut Outcome) -> Result<()> {
        self.run_state.records().is_under_load = false;
        for thread in self.threads.drain(..) {
            ensure!(thread.join().is_ok(), "a client panicked");
        }
        let run_state = &*self.run_state;
        let checked = run_state.ready().and_then(|()| {
            // A healed cluster has to respond to every request of every script.
            model_checker::each(&run_state.features, |feature| {
                feature.scripts.iter().for_each(|script| run_state.play(feature.name, *script));
                Ok(())
            })?;
            run_state.play("the end", last_change);
            let summary = model_checker::cluster(run_state)?;
            for feature in &run_state.features {
                (feature.finish)(run_state, &mut stage.members).context(feature.name)?;
            }
            Ok(summary)
        });
        outcome.violations.extend(self.idle().iter().map(|name| format!("the feature `{name}` never took effect")));
        let records = run_state.records();
        let effects = records.effects.iter().filter(|(_, count)| **count > 0);
        let effects: Vec<String> = effects.map(|(name, count)| format!("{name} {count}")).collect();
        outcome.model.push(("effects", effects.join(", ")));
        outcome.model.push(("cases", format!("{}, {} ended by a fault", records.histories.len(), records.unknown)));
        outcome.violations.extend(records.violations.iter().cloned());
        // Other features and faults can delay a write until it times out.
        if run_state.has_only(&files::FEATURES) && run_state.has_only_crashes && !run_state.is_upgrade {
            outcome.violations.extend(unknowns::unexplained(&records.writes, &outcome.outages, stage.members.count()));
        }
        match checked {
            Ok(summary) => outcome.model.push(("checked", summary)),
            Err(error) => outcome.violations.push(format!("{error:#}")),
        }
        Ok(())
    }
}

impl Drop for Clients {
    fn drop(&mut self) {
        let mut records = self.run_state.records();
        records.is_under_load = false;
        let accounts: String = records.histories.iter().map(|history| history.account.join("\n  ") + "\n").collect();
        if let Err(error) = fs::write(self.run_state.dir.join("cases.txt"), accounts) {
            println!("can't write cases.txt: {error}");
        }
    }
}

/// Sets a pin that no backup has yet. A control changes the cluster without telling the model.
fn last_change(case: &mut Case<'_>) -> Result<()> {
    let dag = case.dag("last");
    let pinned = case.pin(&dag, "");
    case.change("dag/import", &[&pinned], |at| at.upload("dag/import", &dag.car()))?;
    if case.run_state.control == Some(Control::LostPin) {
        case.ask("the control", |at| pin::remove(at, &pinned.0))?;
    }
    Ok(())
}

fn is_idle(run_state: &RunState, feature: &str) -> bool {
    run_state.records().effects.get(feature).is_none_or(|count| *count == 0)
}

fn scripts(feature: &Feature) -> Vec<(&'static str, Script)> {
    feature.scripts.iter().map(|script| (feature.name, *script)).collect()
}

/// How much longer the load continues while a feature has had no effect, as on a busy machine.
const OVERTIME_MAX: Duration = Duration::from_secs(60);
