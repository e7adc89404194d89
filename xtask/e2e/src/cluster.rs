//! `cargo xtask cluster`: tests a cluster of processes with concurrent clients and seeded faults.
//!
//! While the clients work, nodes are killed, stopped and paused by a schedule that the seed decides. Then all faults
//! are healed, every block is read from every node, and the history of the clients is checked. After a failure, the
//! output names the kept files, and the command that repeats the schedule. Processes and disks don't behave exactly the
//! same again, but a recorded history can be checked again.
//!
//! All runs share one stage, one nemesis and one outcome. The options choose the faults and one of two workloads
//! (`plan.rs`): clients that race for blocks, or any set of features against a model. Only
//! `--key-value`, `--raft-program`, `--block-program`, and `--bucket` alone, have stages of their own.
//!
//! A check that can't fail proves nothing, so there are controls: a run with an injected fault must fail because of
//! that fault, not because of any other failure.

mod blocks;
mod bucket;
mod control;
mod disasters;
mod faults;
mod features;
pub(crate) mod files;
pub(crate) mod key_value;
mod links;
mod membership_costs;
mod membership_plan;
pub(crate) mod model;
mod nemesis;
mod operator;
mod outcome;
mod plan;
mod prefix;
mod raft_program;
pub(crate) mod rng;
mod schedule;
mod server_program;
mod stage;
mod stops;
mod threads;
mod upgrade;
mod workload;

use std::fs;
use std::num::NonZeroU16;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use clap::Args;
use xtask::live::disk::{self, Backing, Disk, Journal};
use xtask::live::members::{Lifetime, Members};
use xtask::live::programs::{Choice, Profile, Programs};
use xtask::live::scratch::Scratch;
use xtask::process;
use xtask::workspace::Workspace;

use crate::cluster::blocks::Blocks;
use crate::cluster::bucket::BucketRun;
use crate::cluster::control::Control;
use crate::cluster::faults::Fault;
use crate::cluster::key_value::KeyValueRun;
use crate::cluster::key_value::protocol::Protocol;
use crate::cluster::membership_plan::MembershipPlan;
use crate::cluster::model::clients::Clients;
use crate::cluster::model::run_state::RunState;
use crate::cluster::nemesis::Nemesis;
use crate::cluster::outcome::Outcome;
use crate::cluster::plan::{Load, Pattern, Plan, Selection, Setting};
use crate::cluster::raft_program::{RaftProgram, Store, Transport};
use crate::cluster::schedule::Schedule;
use crate::cluster::stage::{NodeSetup, Stage};
use crate::cluster::upgrade::Upgrade;
use crate::cluster::workload::{LEVEL_TIME_MAX, Progress, Workload};
use crate::s3::objects::ensure_curl;
use crate::s3::server::{Kind, Server};
use crate::s3::tenant::Tenant;

/// Inject faults into a cluster of real processes under load, and check the responses that clients got
#[derive(Debug, Args)]
pub(crate) struct Cluster {
    /// How long clients work and faults happen, in seconds [default: 120]
    #[arg(long)]
    seconds: Option<u64>,

    /// The random seed for the workload and the faults
    #[arg(long, default_value_t = 1)]
    seed: u64,

    /// Concurrent clients [default: 16, and 6 with features]
    #[arg(long)]
    clients: Option<u32>,

    /// Nodes [default: 3]
    #[arg(long)]
    nodes: Option<usize>,

    /// The maximum number of entries in a node's log. With a short log, a node needs a snapshot after a brief outage.
    /// The default is 1,000 with --members, so that new nodes need a snapshot, and 200 with features
    #[arg(long, value_name = "COUNT")]
    log_entries: Option<u64>,

    #[command(flatten)]
    selection: Selection,

    /// Threads for the tasks of every node. By default, the seed gives some nodes one thread and the others several
    #[arg(long, value_name = "COUNT")]
    threads: Option<NonZeroU16>,

    /// Test a rolling upgrade from the `blockraft` and `blockraft-load` in this directory. Half of the nodes start on
    /// the old release, and are upgraded in the second half of the run. Consecutive seeds start with different old
    /// nodes, and two seeds in four use the old load generator. With features, all nodes start old, and are upgraded in
    /// the first half
    #[arg(long, value_name = "DIR")]
    old: Option<PathBuf>,

    /// Run each node as `PROGRAM serve --data DIR`: your own server, for instance with a custom transport. Links can't
    /// be cut then. docs/rust/transports.md says what the program must do
    #[arg(long, value_name = "PROGRAM", value_parser = server_program::parse, conflicts_with = "old")]
    server_program: Option<PathBuf>,

    /// Instead of the block store, test your own `RaftNode` program under kills, pauses, restarts and member
    /// replacement. Without PROGRAM, test the example `fault_test`. Works with --partitions, --power-cut,
    /// --failed-sync and --control swallowed-syncs. docs/rust/fault-tests.md describes the protocol
    #[arg(long, value_name = "PROGRAM", value_parser = server_program::parse, conflicts_with_all = NOT_FOR_RAFT_PROGRAMS)]
    #[expect(clippy::option_option, reason = "clap's type for an option whose value is optional")]
    raft_program: Option<Option<PathBuf>>,

    /// With --raft-program: cause partitions too, through relays for TCP and UDP
    #[arg(long, requires = "raft_program", conflicts_with_all = NOT_FOR_RAFT_PROGRAMS)]
    partitions: bool,

    /// Like --raft-program --partitions, for a program that replicates a block store with `CidBlocks`. Also deletes
    /// members' stores. Without PROGRAM, test the example `block_fault_test`. Works with --power-cut and
    /// --failed-sync, and with --control swallowed-syncs or skipped-flush
    #[arg(long, value_name = "PROGRAM", value_parser = server_program::parse, conflicts_with_all = NOT_FOR_RAFT_PROGRAMS, conflicts_with = "raft_program")]
    #[expect(clippy::option_option, reason = "clap's type for an option whose value is optional")]
    block_program: Option<Option<PathBuf>>,

    /// With --raft-program or --block-program: start the members with this program, and upgrade them one by one under
    /// writes before the other faults
    #[arg(long, value_name = "PROGRAM", value_parser = server_program::parse, conflicts_with_all = NOT_FOR_RAFT_PROGRAMS, conflicts_with = "control")]
    old_program: Option<PathBuf>,

    /// With --block-program: the transport that the program must use. The example's default is quic
    #[arg(long, value_enum, requires = "block_program", conflicts_with_all = NOT_FOR_RAFT_PROGRAMS, conflicts_with = "raft_program")]
    transport: Option<Transport>,

    /// With --block-program: the store that the example uses. --control skipped-flush implies flatfs, and an
    /// --old-program of release 0.7.0 needs it
    #[arg(long, value_enum, requires = "block_program", conflicts_with_all = NOT_FOR_RAFT_PROGRAMS, conflicts_with = "raft_program")]
    store: Option<Store>,

    /// Use an optimised build instead of the test build
    #[arg(long)]
    release: bool,

    /// Create the working directory here instead of in the system's temporary directory
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    #[command(flatten)]
    choice: Choice,

    #[command(flatten)]
    with_bucket: BucketRun,

    #[command(flatten)]
    of_example: KeyValueRun,
}

impl Cluster {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let skips_flush = self.selection.control == Some(Control::SkippedFlush);
        ensure!(!skips_flush || self.block_program.is_some(), "--control skipped-flush needs --block-program");
        let has_program = self.raft_program.is_some() || self.block_program.is_some();
        ensure!(self.old_program.is_none() || has_program, "--old-program needs --raft-program or --block-program");
        if self.of_example.key_value {
            let program = key_value::program(workspace, &self.choice, "key_value")?;
            let scratch = Scratch::claim(self.dir.as_deref(), "key-value")?;
            return key_value::run(&program, scratch, self.seed, |directory| {
                self.of_example.play(&program, directory, self.seed, self.time())
            });
        }
        if let Some(program) = &self.raft_program {
            return self.run_raft_program(workspace, program.clone(), Protocol::Keys);
        }
        if let Some(program) = &self.block_program {
            return self.run_raft_program(workspace, program.clone(), Protocol::Blocks);
        }
        self.with_bucket.check()?;
        let lacking = disk::lacking();
        let plan = self.selection.plan(Setting {
            seed: self.seed,
            nodes: self.nodes(),
            has_bucket: self.with_bucket.bucket,
            is_upgrade: self.old.is_some(),
            can_cut_power: lacking.is_none(),
            can_cut_links: self.server_program.is_none(),
        })?;
        if let Some(lacking) = lacking.filter(|_| plan.needs_disks()) {
            bail!("can't cause disk faults here: {lacking}");
        }
        let preload = self.preload()?;
        let profile = if self.release { Profile::Release } else { Profile::Dev };
        let programs = Programs::find_or_build(workspace, &self.choice, profile)?;
        let scratch = Scratch::claim(self.dir.as_deref(), &format!("cluster-{}", self.seed))?;
        let sizes = (self.seconds, self.clients, self.nodes, self.log_entries);
        if self.with_bucket.bucket && self.selection.is_empty() && self.old.is_none() && sizes == Default::default() {
            return self.run_with_bucket(programs, scratch);
        }
        let directory = scratch.path().join("cluster");
        let program = programs.blockraft.clone();
        let nodes = self.nodes();
        let clients = self.clients(&plan);
        let seconds = self.time().as_secs();
        println!("{nodes} nodes, {clients} clients, seed {}, {seconds} s; {}", self.seed, directory.display());
        if plan.load == Load::Model {
            println!("{}", plan.options());
        }
        let server = s3_server(&plan, scratch.path())?;
        let mut members = self.form(programs, &directory, plan.load)?;
        if let Some(library) = preload {
            members.preload(library);
        }
        let mut stage = Stage::new(members, self.setup(&plan, server.as_ref()))?;
        let mut outcome = Outcome::default();
        if let Err(error) = self.play(&plan, &mut stage, program, &mut outcome) {
            outcome.fallen.push(format!("{error:#}"));
        }
        outcome.fallen.extend(stage.members.fallen());
        outcome.panics = stage.said("panicked at");
        outcome.violations.extend(stage.alarms());
        outcome.snapshots = stage.said("installed_snapshot").len();
        if plan.pattern == Pattern::MembershipChanges && outcome.snapshots == 0 {
            outcome.fallen.push("whoever joined needed no snapshot: fewer --log-entries would change that".to_owned());
        }
        // The disks may explain a failure, so their files stay, except for thin disks; the mounts go.
        drop((stage, server));
        let verdict = self.conclude(&outcome);
        if verdict.is_err() {
            let history = if plan.load == Load::Model { "cases.txt" } else { "history.jsonl" };
            println!("Kept: {} ({history}, logs, data)", scratch.keep()?.display());
            println!("Again: cargo xtask {}", std::env::args().skip(1).collect::<Vec<_>>().join(" "));
        }
        verdict
    }

    fn run_raft_program(&self, workspace: &Workspace, program: Option<PathBuf>, protocol: Protocol) -> Result<()> {
        let control = self.selection.control;
        let preload = self.preload()?;
        let skips_flush = control == Some(Control::SkippedFlush);
        ensure!(
            control.is_none() || preload.is_some() || skips_flush,
            "the only --control for a program is swallowed-syncs, or skipped-flush with --block-program"
        );
        ensure!(control.is_none() || self.seconds.is_none(), "this control crashes the members once: omit --seconds");
        ensure!(
            control.is_none() || !self.selection.failed_sync,
            "this control causes its own faults: omit --failed-sync"
        );
        ensure!(
            !skips_flush || self.store != Some(Store::Default),
            "the example skips only the flushes of Flatfs: omit --store, or use --control swallowed-syncs"
        );
        ensure!(program.is_none() || self.choice.programs.is_none(), "give either a PROGRAM or --programs");
        let example = if protocol == Protocol::Blocks { "block_fault_test" } else { "fault_test" };
        let run = RaftProgram {
            program: program.map_or_else(|| key_value::program(workspace, &self.choice, example), Ok)?,
            old_program: self.old_program.clone(),
            protocol,
            transport: self.transport,
            store: self.store.unwrap_or(if skips_flush { Store::Flatfs } else { Store::Default }),
            seed: self.seed,
            time: self.time(),
            cuts_power: self.selection.power_cut,
            fails_syncs: self.selection.failed_sync,
            cuts_links: self.partitions || protocol == Protocol::Blocks,
            preload,
            skips_flush,
        };
        let scratch = Scratch::claim(self.dir.as_deref(), "raft-program")?;
        key_value::run(&run.program, scratch, self.seed, |directory| run.play(directory))
    }

    /// The library that disables syncs, if the control asks for it.
    fn preload(&self) -> Result<Option<PathBuf>> {
        let find = || disk::sync_swallower().context("libeatmydata is not installed (`apt-get install libeatmydata1`)");
        (self.selection.control == Some(Control::SwallowedSyncs)).then(find).transpose()
    }

    fn run_with_bucket(&self, programs: Programs, scratch: Scratch) -> Result<()> {
        let directory = scratch.path().join("cluster");
        let program = programs.blockraft.clone();
        println!("3 nodes with a bucket, seed {}; {}", self.seed, directory.display());
        let checked = self.with_bucket.run(&mut self.form(programs, &directory, Load::Blocks)?, &program, self.seed);
        if checked.is_err() {
            println!("Kept: {} (logs, data, the server's objects)", scratch.keep()?.display());
        }
        checked
    }

    fn form(&self, programs: Programs, directory: &Path, load: Load) -> Result<Members> {
        let mut members = match &self.old {
            Some(old) if load != Load::Blocks => {
                let old = Programs::inside(&old.canonicalize().context("can't find the folder of --old")?)?;
                let mut members = Members::form(&old, directory, self.nodes(), Lifetime::Ours)?;
                members.plan_upgrade(programs)?;
                members
            }
            _ => Members::form(&programs, directory, self.nodes(), Lifetime::Ours)?,
        };
        if let (Some(old), Load::Blocks) = (&self.old, load) {
            Upgrade::mix(old, &mut members, self.seed)?;
        }
        if let Some(program) = &self.server_program {
            println!("the nodes run {}", program.display());
            members.serve_with(program.clone());
        }
        let threads @ [odd, even] = threads::draw(self.seed, self.threads);
        println!("threads: {odd} in nodes 1, 3, …; {even} in nodes 2, 4, …");
        members.threads(&threads);
        Ok(members)
    }

    fn setup(&self, plan: &Plan, server: Option<&Server>) -> NodeSetup {
        let (mut settings, entries) = match plan.load {
            Load::Blocks => {
                (String::new(), (plan.pattern == Pattern::MembershipChanges).then_some(MEMBERS_LOG_ENTRIES))
            }
            Load::Model => (plan.features.iter().map(|feature| feature.settings).collect(), Some(MODEL_LOG_ENTRIES)),
        };
        // These features create tokens, which are enforced, while the model's other clients send none.
        let has_tokens = plan.features.iter().any(|feature| matches!(feature.name, "tokens" | "tenants"));
        if has_tokens && matches!(plan.load, Load::Model) {
            settings.push_str("http_insecure = true\n");
        }
        let log_entries = self.log_entries.or(entries);
        settings.extend(log_entries.map(|entries| format!("log_entries_max = {entries}\n")));
        let journal = if plan.pattern == Pattern::OnePowerCut { Journal::Lazy } else { Journal::Usual };
        NodeSetup {
            settings,
            log_entries,
            disk: plan.needs_disks().then_some(journal),
            backing: if plan.faults.contains(&Fault::FailedSync) { Backing::Thin } else { Backing::File },
            has_api: plan.load != Load::Blocks,
            has_relay: plan.faults.iter().any(|fault| fault.is_of_links()),
            bucket: server.map(|server| server.proxy.address()),
        }
    }

    /// The phases of every run: start, load under faults and upgrades, healing, checks.
    fn play(&self, plan: &Plan, stage: &mut Stage, program: PathBuf, outcome: &mut Outcome) -> Result<()> {
        stage.members.start_all()?;
        stage.members.level(LEVEL_TIME_MAX)?;
        if self.server_program.is_some() {
            let logs = (0..self.nodes()).map(|index| fs::read(stage.members.log(index)).unwrap_or_default());
            let logs: Vec<String> = logs.map(|log| String::from_utf8_lossy(&log).into_owned()).collect();
            println!("{}", server_program::describe(&logs)?);
        }
        // Even if the nodes' own syncs are disabled, the newly formed cluster is durable.
        stage.disks.values().try_for_each(Disk::sync)?;
        let mut workload = self.workload(plan, stage, program)?;
        let mut upgrade = Upgrade::begin(&stage.members, self.time());
        let mut nemesis = self.nemesis(plan, workload.run_state());
        loop {
            match workload.watch(TICK, outcome) {
                Progress::Ended => break,
                Progress::Enough if nemesis.is_over() && stage.members.old().next().is_none() => break,
                Progress::Enough | Progress::Working => nemesis.act(stage, outcome)?,
            }
            if let Some(upgrade) = &mut upgrade {
                upgrade.act(&nemesis, &mut stage.members)?;
            }
        }
        nemesis.finish(stage, outcome)?;
        upgrade.map_or(Ok(()), |upgrade| upgrade.finish(&mut stage.members))?;
        for fault in &plan.faults {
            if !outcome.has_struck(*fault) {
                outcome.violations.push(format!("no {fault} took effect: give the run more --seconds"));
            }
        }
        println!("healed; every node must become level");
        workload.check(stage, outcome)
    }

    fn workload(&self, plan: &Plan, stage: &mut Stage, program: PathBuf) -> Result<Box<dyn Workload>> {
        let seed = self.seed;
        let clients = self.clients(plan);
        let time = self.time();
        Ok(match plan.load {
            Load::Blocks => Box::new(Blocks::start(stage, seed, clients, time)?),
            Load::Model => {
                let run_state = RunState {
                    seed,
                    features: plan.features.clone(),
                    control: self.selection.control,
                    dir: stage.members.dir().to_owned(),
                    tenant: Tenant { program, client: stage.members.dir().join("client"), bucket: stage.setup.bucket },
                    apis: stage.apis.clone(),
                    has_faults: self.old.is_some() || !plan.faults.is_empty(),
                    has_only_crashes: plan.faults.iter().all(|fault| fault.is_crash()),
                    is_upgrade: self.old.is_some(),
                    records: Mutex::default(),
                    gate: RwLock::default(),
                };
                Box::new(Clients::start(run_state, clients, time)?)
            }
        })
    }

    fn nemesis(&self, plan: &Plan, run_state: Option<Arc<RunState>>) -> Nemesis {
        let seed = self.seed;
        let nodes = self.nodes();
        let time = self.time();
        let schedule = match plan.pattern {
            Pattern::Crashes => Schedule::draw(seed, time, nodes, plan.cuts_power),
            Pattern::OnePowerCut => Schedule::one_cut(time),
            Pattern::MembershipChanges | Pattern::Chosen => Schedule::among(&plan.faults, seed, time, nodes),
        };
        let membership_plan = if plan.pattern == Pattern::MembershipChanges {
            MembershipPlan::draw
        } else {
            MembershipPlan::between_faults
        };
        Nemesis::new(schedule, &plan.faults, membership_plan(seed, nodes), time, run_state)
    }

    fn conclude(&self, outcome: &Outcome) -> Result<()> {
        print!("{}", outcome.render());
        let is_found = |control: Control| match control.in_model() {
            Some((_, words)) => matches!(&outcome.violations[..], [only] if only.contains(words)),
            None => outcome.lost() > 0,
        };
        match (self.selection.control, outcome.broken()) {
            (None, None) => println!("Nothing lost, nothing back, nothing wrong; every history explained."),
            (None, Some(broken)) => bail!("{broken}"),
            (Some(control), Some(broken)) if is_found(control) => println!("Found out, as it must be: {broken}"),
            (Some(_), Some(broken)) => bail!("the run failed for another cause than the planted fault: {broken}"),
            (Some(_), None) => bail!("the planted fault went unnoticed: the check has no teeth"),
        }
        Ok(())
    }

    fn time(&self) -> Duration {
        Duration::from_secs(self.seconds.unwrap_or(120))
    }

    fn nodes(&self) -> usize {
        self.nodes.unwrap_or(3)
    }

    fn clients(&self, plan: &Plan) -> u32 {
        self.clients.unwrap_or(if plan.load == Load::Model { 6 } else { 16 })
    }
}

/// The server for the feature `bucket`.
fn s3_server(plan: &Plan, directory: &Path) -> Result<Option<Server>> {
    if !plan.features.iter().any(|feature| feature.name == "bucket") {
        return Ok(None);
    }
    if !process::exists("micromamba") {
        println!("skipped: an S3 server needs micromamba, so a folder is the bucket");
        return Ok(None);
    }
    if plan.faults.iter().any(|fault| fault.needs_bucket()) {
        ensure_curl()?;
    }
    Server::start(Kind::Garage, &directory.join("server")).map(Some)
}

const NOT_FOR_RAFT_PROGRAMS: [&str; 14] = [
    "KeyValueRun",
    "BucketRun",
    "all",
    "features",
    "faults",
    "members",
    "files",
    "clients",
    "nodes",
    "log_entries",
    "threads",
    "old",
    "server_program",
    "release",
];

/// With so short a log, the writes of a minute are soon in snapshots only.
const MEMBERS_LOG_ENTRIES: u64 = 1_000;
const MODEL_LOG_ENTRIES: u64 = 200;
/// How often the nemesis looks for due actions.
const TICK: Duration = Duration::from_millis(20);
