//! The features of a run, their cases, and the state that all clients share.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError, RwLock, RwLockWriteGuard};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail};
use cid::Cid;
use xtask::live::members::Members;
use xtask::live::wait;

use crate::cluster::control::Control;
use crate::cluster::model::dag::{Dag, raw};
use crate::cluster::model::endpoint::{Endpoint, Unavailable, unless};
use crate::cluster::model::history::{Facts, History, Keys};
use crate::cluster::model::pin;
use crate::cluster::model::unknowns::Write;
use crate::cluster::operator::unix_ms;
use crate::cluster::rng::SeededRng;
use crate::cluster::stage::Apis;
use crate::s3::tenant::{self, Tenant};

/// A feature's part in the workload and in the checker.
#[derive(Debug)]
pub(crate) struct Feature {
    pub(crate) name: &'static str,
    /// Another feature that comes with this one.
    pub(crate) needs: Option<&'static str>,
    /// Lines for the settings of all nodes.
    pub(crate) settings: &'static str,
    /// Runs once, before the load.
    pub(crate) prepare: Script,
    pub(crate) scripts: &'static [Script],
    /// With a pause, one further client runs the scripts in turn. Otherwise all clients do.
    pub(crate) pause: Option<Duration>,
    /// The first word of the feature's keys.
    pub(crate) key: &'static str,
    /// The feature's facts at a node. Only those with the given keys need their values.
    pub(crate) observe: fn(&Endpoint, &Keys) -> Result<Facts>,
    /// The blocks that the feature keeps without a listed pin.
    pub(crate) keeps: fn(&Endpoint) -> Result<BTreeSet<Cid>>,
    /// A further check, after the cluster has passed the checker with these facts.
    pub(crate) check: fn(&RunState, &Facts) -> Result<()>,
    /// Runs after all checks, and may end the cluster.
    pub(crate) finish: fn(&RunState, &mut Members) -> Result<()>,
}

/// The requests of a case.
pub(crate) type Script = fn(&mut Case<'_>) -> Result<()>;

/// A run.
pub(crate) struct RunState {
    pub(crate) seed: u64,
    pub(crate) features: Vec<&'static Feature>,
    pub(crate) control: Option<Control>,
    pub(crate) dir: PathBuf,
    pub(crate) tenant: Tenant,
    pub(crate) apis: Apis,
    pub(crate) has_faults: bool,
    /// Whether all faults are kills, stops, pauses and power cuts.
    pub(crate) has_only_crashes: bool,
    pub(crate) is_upgrade: bool,
    pub(crate) records: Mutex<Records>,
    /// Each client holds a read lock during a case.
    pub(crate) gate: RwLock<()>,
}

#[derive(Default)]
pub(crate) struct Records {
    pub(crate) is_under_load: bool,
    cases: u64,
    /// Of the cases that have ended.
    pub(crate) histories: Vec<History>,
    /// The raw names of the blocks below each root.
    pub(crate) dags: BTreeMap<Cid, BTreeSet<Cid>>,
    /// The bytes of those blocks.
    pub(crate) sizes: BTreeMap<String, usize>,
    /// The owners, each with the length of its upload without a response.
    pub(crate) owners: BTreeMap<String, usize>,
    /// The beginnings of the requests under way, by case.
    pub(crate) requests: BTreeMap<u64, Instant>,
    /// The effects under load, by feature.
    pub(crate) effects: BTreeMap<&'static str, u64>,
    pub(crate) unknown: u64,
    /// The writes of the races.
    pub(crate) writes: Vec<Write>,
    pub(crate) violations: Vec<String>,
    /// Words of the errors that the current fault explains, in addition to outages.
    pub(crate) excuses: &'static [&'static str],
    /// The directories that were restored after shutdowns under load, each with a time at which no member ran.
    pub(crate) shutdowns: Vec<(&'static str, Instant)>,
    /// What a feature's scripts leave for its check.
    pub(crate) notes: BTreeMap<&'static str, (Range<Instant>, String)>,
}

/// A script under way.
pub(crate) struct Case<'a> {
    pub(crate) run_state: &'a RunState,
    pub(crate) rng: SeededRng,
    /// Unique within the run.
    pub(crate) name: String,
    pub(crate) history: History,
    /// Otherwise no request may fail.
    pub(crate) is_under_load: bool,
    number: u64,
    feature: &'static str,
}

/// The names of owners without a successful upload begin with this word.
pub(crate) const REFUSED_OWNER: &str = "refused";

/// A key with its value.
pub(crate) type Fact = (String, String);

/// Ends a case early, and leaves its state to the checker.
#[derive(Debug)]
struct Left;

impl Feature {
    pub(crate) const EMPTY: Self = Self {
        name: "",
        needs: None,
        settings: "",
        prepare: |_| Ok(()),
        scripts: &[],
        pause: None,
        key: "",
        observe: |_, _| Ok(Facts::new()),
        keeps: |_| Ok(BTreeSet::new()),
        check: |_, _| Ok(()),
        finish: |_, _| Ok(()),
    };
}

impl RunState {
    pub(crate) fn records(&self) -> MutexGuard<'_, Records> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a write, and records it for the check that each unknown outcome has an outage.
    pub(crate) fn record_write<T>(&self, node: Option<usize>, write: impl FnOnce() -> Result<T>) -> Result<T> {
        let begun = unix_ms();
        let response = write();
        let ended = Write::ended(node, begun, &response);
        self.records().writes.extend(ended);
        response
    }

    /// Whether blocks without a pin may go at any time.
    pub(crate) fn collects(&self) -> bool {
        self.has("gc")
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.features.iter().any(|feature| feature.name == name)
    }

    /// Whether the run has these features and no others.
    pub(crate) fn has_only(&self, names: &[&str]) -> bool {
        self.features.len() == names.len() && names.iter().all(|name| self.has(name))
    }

    /// The bucket, as commands name it.
    pub(crate) fn bucket(&self) -> String {
        match self.tenant.bucket {
            Some(_) => tenant::target(),
            None => self.dir.join("bucket").to_string_lossy().into_owned(),
        }
    }

    /// Waits until all members are ready.
    pub(crate) fn ready(&self) -> Result<()> {
        self.endpoints().iter().try_for_each(|at| {
            wait::until(READY_TIME_MAX, || at.ready().ok()).with_context(|| format!("node {} isn't ready", at.node))
        })
    }

    /// Waits for the running cases, and starts no others until the result is dropped.
    pub(crate) fn pause_clients(&self) -> RwLockWriteGuard<'_, ()> {
        self.gate.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Pins a new block for the rest of the run. Returns it if the node at `index` has acknowledged and applied the pin.
    pub(crate) fn pin_marker(&self, index: usize) -> Option<Dag> {
        let at = self.endpoints().into_iter().find(|at| at.node == index + 1)?;
        let mut marker = None;
        self.play("a fault", |case| {
            let dag = Dag::leaf(format!("the marker of {};", case.name));
            let pinned = case.pin(&dag, "");
            case.allow(&[&pinned]);
            case.ask_at(&at, "dag/import", |at| at.upload("dag/import", &dag.car()))?;
            case.history.settle([pinned].into());
            at.catch_up().map(|()| marker = Some(dag))
        });
        marker
    }

    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        let endpoint =
            |(index, api): (&usize, &_)| Endpoint { node: index + 1, api: *api, tenant: self.tenant.clone() };
        self.apis.lock().iter().map(endpoint).collect()
    }

    pub(crate) fn any(&self) -> Result<Endpoint> {
        self.endpoints().pop().context("the cluster has no member")
    }

    /// All facts of the kinds of `keys`.
    pub(crate) fn observe(&self, at: &Endpoint, keys: &Keys) -> Result<Facts> {
        let has = |kind: &str| keys.iter().any(|key| key.split(' ').next() == Some(kind));
        let pins = if has("pin") { self.pins(at)? } else { Vec::new() };
        let mut facts: Facts = pins.into_iter().filter_map(|(fact, is_complete)| is_complete.then_some(fact)).collect();
        for feature in self.features.iter().filter(|feature| has(feature.key)) {
            facts.extend((feature.observe)(at, keys)?);
        }
        Ok(facts)
    }

    /// Only the long list names owners.
    pub(crate) fn pins(&self, at: &Endpoint) -> Result<Vec<(Fact, bool)>> {
        Ok(at.cli("pin ls --long")?.iter().filter(|line| !pin::is_automatic(line)).map(pin::listed).collect())
    }

    /// Runs a script as a new case, and records the end.
    pub(crate) fn play(&self, feature: &'static str, script: impl FnOnce(&mut Case<'_>) -> Result<()>) {
        let mut records = self.records();
        records.cases += 1;
        let number = records.cases;
        let is_under_load = records.is_under_load;
        let excuses = records.excuses;
        drop(records);
        let name = format!("case-{number}");
        let rng = SeededRng::new(self.seed << 32 ^ number);
        let history = History::new(format!("{name} of {feature}"));
        let mut case = Case { run_state: self, rng, name, history, is_under_load, number, feature };
        let error = script(&mut case).err().filter(|error| !error.is::<Left>());
        let mut records = self.records();
        if let Some(error) = error {
            case.history.is_open = true;
            let is_excused = excuses.iter().chain(records.excuses).any(|words| format!("{error:#}").contains(words));
            if is_under_load && self.has_faults && (is_excused || error.is::<Unavailable>()) {
                records.unknown += 1;
            } else {
                records.violations.push(case.history.explain(&format!("{error:#}")));
            }
        }
        records.histories.push(case.history);
    }

    /// Removes the incomplete pins that cases have left open, and returns the keys of all other incomplete pins.
    pub(crate) fn remove_open_pins(&self, at: &Endpoint) -> Result<Vec<String>> {
        let mut others = Vec::new();
        for ((key, _), _) in self.pins(at)?.into_iter().filter(|(_, is_complete)| !is_complete) {
            let owns = |history: &&mut History| history.is_open && history.keys().contains(&key);
            let owner = self.records().histories.iter_mut().find(owns).map(|history| {
                let removed = history.keys().into_iter().filter(|other| pin::is_removed_with(&key, other));
                removed.for_each(|other| history.allow_without(&other));
            });
            match owner {
                // A broken deploy may have gone on since the listing.
                Some(()) => unless(pin::KEPT, pin::remove(at, &key)).map(drop)?,
                None => others.push(key),
            }
        }
        Ok(others)
    }
}

impl Case<'_> {
    /// Sends a request to any node that runs, cut off or not.
    pub(crate) fn ask<T>(&mut self, what: &str, request: impl FnOnce(&Endpoint) -> Result<T>) -> Result<T> {
        if self.is_under_load {
            wait::pause(PACE);
        }
        let at = self.endpoint()?;
        self.ask_at(&at, what, request)
    }

    fn ask_at<T>(&mut self, at: &Endpoint, what: &str, request: impl FnOnce(&Endpoint) -> Result<T>) -> Result<T> {
        let begun = Instant::now();
        let time = unix_ms() % 86_400_000;
        self.run_state.records().requests.insert(self.number, begun);
        let result = request(at);
        self.run_state.records().requests.remove(&self.number);
        let told = result.as_ref().map_or_else(|error| format!("{error:#}"), |_| "answered".to_owned());
        let time = format!("{:02}:{:02}:{:06.3}", time / 3_600_000, time / 60_000 % 60, (time % 60_000) as f64 / 1e3);
        self.history.account.push(format!(
            "{time} node {}, {} ms: {what}: {told}",
            at.node,
            begun.elapsed().as_millis()
        ));
        result
    }

    pub(crate) fn endpoint(&mut self) -> Result<Endpoint> {
        let found = wait::until(Duration::from_secs(30), || {
            let all = self.run_state.endpoints();
            all.get(self.rng.below(all.len() as u64) as usize).filter(|at| at.is_alive()).cloned()
        });
        found.context("no node answers").context(Unavailable)
    }

    /// Sends a request that leads to `state`.
    pub(crate) fn change<T>(
        &mut self,
        what: &str,
        state: &[&Fact],
        request: impl FnOnce(&Endpoint) -> Result<T>,
    ) -> Result<T> {
        self.allow(state);
        let result = self.ask(what, request)?;
        self.reach(state).map(|()| result)
    }

    /// Stores `dag` without a pin, and then sends a request that needs the blocks. Garbage collection may come in
    /// between.
    pub(crate) fn change_with<T>(
        &mut self,
        dag: &Dag,
        what: &str,
        state: &[&Fact],
        request: impl FnOnce(&Endpoint) -> Result<T>,
    ) -> Result<()> {
        self.ask("store the blocks", |at| at.store(dag))?;
        self.allow(state);
        let excuses = if self.run_state.collects() { ABSENT } else { &[] };
        if unless(excuses, self.ask(what, request))?.is_none() {
            self.history.is_open = true;
            bail!(Left);
        }
        self.reach(state)
    }

    /// Allows a state that the next request may lead to, or pass through.
    pub(crate) fn allow(&mut self, state: &[&Fact]) {
        self.history.allow(state.iter().copied().cloned().collect());
    }

    /// Records an acknowledged state. Sometimes looks for the state at any node, and sometimes ends the case.
    pub(crate) fn reach(&mut self, state: &[&Fact]) -> Result<()> {
        self.history.settle(state.iter().copied().cloned().collect());
        self.took_effect();
        if !self.is_under_load {
            return Ok(());
        }
        let run_state = self.run_state;
        if self.rng.below(6) == 0 || !run_state.records().is_under_load {
            bail!(Left);
        }
        if self.rng.below(2) == 0 {
            let keys = self.history.keys();
            let facts = self.ask("look", |at| run_state.observe(at, &keys))?;
            return self.history.objection(&facts, None).map_or(Ok(()), |objection| Err(anyhow!(objection)));
        }
        Ok(())
    }

    pub(crate) fn took_effect(&self) {
        self.count(self.feature);
    }

    /// Counts an effect under load for the report.
    pub(crate) fn count(&self, effect: &'static str) {
        *self.run_state.records().effects.entry(effect).or_default() += u64::from(self.is_under_load);
    }

    /// A number that concurrent cases draw too, and later cases don't.
    pub(crate) fn shared_number(&mut self) -> u64 {
        self.number / 3 + self.rng.below(3)
    }

    /// A root of this case alone, above blocks that other cases use.
    pub(crate) fn dag(&mut self, label: &str) -> Dag {
        let label = format!("{} {label}", self.name);
        Dag::above(&label, &[Dag::shared(self.shared_number()), Dag::leaf(label.as_str())])
    }

    /// The fact of a complete recursive pin.
    pub(crate) fn pin(&self, dag: &Dag, name: &str) -> Fact {
        let lengths: BTreeMap<_, _> = dag.blocks.iter().map(|(cid, bytes)| (raw(cid), bytes.len())).collect();
        self.run_state.records().sizes.insert(dag.root.to_string(), lengths.values().sum());
        self.run_state.records().dags.insert(dag.root, lengths.into_keys().collect());
        pin::fact(&dag.root, "recursive", name)
    }
}

impl fmt::Display for Left {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the case ends early")
    }
}

/// How the RPC and the command line say that a block is absent.
pub(crate) const ABSENT: &[&str] = &["could not find", "exit status: 3"];

const READY_TIME_MAX: Duration = Duration::from_secs(90);
const PACE: Duration = Duration::from_millis(100);
