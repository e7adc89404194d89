//! `cargo xtask clients`: lets unmodified IPFS clients use a cluster, also while its leader is killed.
//!
//! Each client has two scripts: one calls everything and checks the responses, the other only stores. The leader is
//! killed during both scripts; the client's own node keeps running. Writes may stand still for a moment, but no
//! response may be wrong, and another node's gateway has to return everything acknowledged.
//!
//! Kubo's own command line lists its options, works through nginx, and uploads while the leader is killed. A table of
//! command lines and gateway requests has to get the same responses from the nodes as from Kubo. In a swarm on
//! loopback, Kubo's daemons are the nodes' peers.
//!
//! If a client or tool can't be installed, a `skipped:` line says so, and the rest runs. Only the JavaScript clients
//! need npm.

pub(crate) mod kit;

mod adoption;
mod browser;
mod cases;
mod client;
mod compare;
mod daemon;
mod denylist_case;
mod denylists;
pub(crate) mod kubo;
pub(crate) mod lineup;
#[cfg(test)]
mod manual;
mod mfs;
pub(crate) mod nginx;
mod options;
mod page;
mod promtool;
mod read_back;
mod registry;
mod response;
mod row;
pub(crate) mod rpc;
mod runtimes;
mod sample;
mod script;
mod sequences;
mod side;
mod stage;
pub(crate) mod swarm;
mod tally;
pub(crate) mod tools;
mod upload;
mod writers;

use std::fs;
use std::num::NonZeroU32;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::{ArgGroup, Args};
use xtask::live::members::{Members, NodeRoles};
use xtask::live::programs::{Choice, Profile, Programs};
use xtask::live::scratch::Scratch;
use xtask::workspace::Workspace;

use crate::clients::adoption::Adoption;
use crate::clients::browser::Browser;
use crate::clients::client::Task;
use crate::clients::compare::Comparison;
use crate::clients::denylists::Denylists;
use crate::clients::kit::{Dependencies, Kit, WRONG_CID};
use crate::clients::kubo::{Kubo, LACKING};
use crate::clients::lineup::{CAR_READER, Installed, Lineup, or_skip};
use crate::clients::mfs::MfsChecks;
use crate::clients::page::Page;
use crate::clients::row::{Row, table};
use crate::clients::sample::Sample;
use crate::clients::script::Ended;
use crate::clients::swarm::Swarm;
use crate::clients::swarm::plan::{Control, Plan};

/// Test a cluster with Kubo's CLI and unmodified JavaScript and Python IPFS clients, also during failover
#[derive(Debug, Args)]
#[command(group = ArgGroup::new("has_parts").args(["compare", "swarm"]))]
#[command(group = ArgGroup::new("has_sizes").args(["kubo", "swarm"]))]
pub(crate) struct Clients {
    /// Negative control: expect a wrong CID, or inject the named fault into the swarm test. The command must then fail
    #[arg(long, value_name = "FAULT", num_args = 0..=1, default_missing_value = "wrong-cid")]
    control: Option<Control>,

    /// Only run the table of commands and gateway requests against both Kubo and three nodes
    #[arg(long, conflicts_with = "kubo")]
    compare: bool,

    /// Run only the table's paragraphs with this text in a line or in the file name; or only one part of --swarm: pins,
    /// privacy, names, owners, networks, move, roots, load, compliance, bench, announce, sources or cache
    #[arg(long, value_name = "TEXT", requires = "has_parts")]
    only: Option<String>,

    /// Use only Kubo's command line, with a large tree and a large file
    #[arg(long)]
    kubo: bool,

    /// How often Kubo uploads tree and file, always to a new cluster
    #[arg(long, value_name = "N", default_value = "1", requires = "kubo")]
    rounds: NonZeroU32,

    /// Upload this directory instead of the sources in cargo's registry
    #[arg(long, value_name = "DIR", requires = "kubo")]
    tree: Option<PathBuf>,

    /// The size of the file, in MiB
    #[arg(long, value_name = "M", default_value = "1024", requires = "has_sizes")]
    file_mib: NonZeroU32,

    /// Create the working directory here instead of in the system's temporary directory
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    #[command(flatten)]
    adoption: Adoption,

    #[command(flatten)]
    folders: MfsChecks,

    #[command(flatten)]
    denylists: Denylists,

    #[command(flatten)]
    swarm: Swarm,

    #[command(flatten)]
    page: Page,

    #[command(flatten)]
    choice: Choice,
}

impl Clients {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let is_for_swarm = self.control.is_some_and(|control| control != Control::WrongCid);
        ensure!(self.swarm.swarm || !is_for_swarm, "this fault needs --swarm");
        if self.adoption.adopt {
            let scratch = Scratch::claim(self.dir.as_deref(), "clients")?;
            return self.adoption.check(workspace, &self.choice, &scratch.path().join("adoption"));
        }
        let profile = match (self.swarm.swarm, self.only.as_deref()) {
            (true, Some("bench" | "announce" | "sources")) => Profile::Dist,
            (true, _) => Profile::Release,
            (false, _) => Profile::Dev,
        };
        let programs = Programs::find_or_build(workspace, &self.choice, profile)?;
        let scratch = Scratch::claim(self.dir.as_deref(), "clients")?;
        let mut rows = Vec::new();
        let mut ends = Vec::new();
        if self.page.is_chosen {
            ends.push(self.run_page(workspace, &programs, scratch.path(), &mut rows));
        } else {
            ends.push(self.run_kubo(workspace, &programs, scratch.path(), &mut rows));
        }
        if self.checks_all() || self.folders.alone {
            let writers = || self.folders.check_writers(&programs, scratch.path(), self.control.is_some());
            rows.push(stage::timed("MFS writers", writers));
        }
        if self.checks_all() {
            ends.push(self.run_scripts(workspace, &programs, scratch.path(), &mut rows));
        }
        print!("\n{}", table(&rows));
        let mut failures: Vec<String> = rows.iter().filter_map(Row::complaint).collect();
        failures.extend(ends.into_iter().filter_map(Result::err).map(|error| format!("{error:#}")));
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        Ok(())
    }

    const fn checks_all(&self) -> bool {
        !self.kubo
            && !self.compare
            && !self.folders.alone
            && !self.swarm.swarm
            && !self.page.is_chosen
            && !self.denylists.only_denylists
    }

    fn run_scripts(
        &self,
        workspace: &Workspace,
        programs: &Programs,
        directory: &Path,
        rows: &mut Vec<Row>,
    ) -> Result<()> {
        let kit = Kit::copy(workspace, "tests/clients/rpc", &directory.join("scripts"))?;
        if self.control.is_some() {
            kit.expect_a_wrong_cid()?;
        }
        let lineup = Lineup::decide(Installed {
            javascript: stage::timed("installing the JavaScript clients", || kit.install_javascript()),
            python: stage::timed("installing the Python client", || {
                kit.install_python(Dependencies::Included).map(drop)
            }),
            promtool: stage::timed("installing promtool", tools::promtool),
            browser: Browser::install(workspace, &directory.join("browser")),
        })?;
        for line in &lineup.skipped {
            println!("{line}");
        }
        stage::timed("clients, promtool and browser", || {
            with_cluster(programs, directory, |members| {
                play(members, &kit, &lineup, directory, rows)?;
                watch(programs, members, &lineup, &self.page, workspace, directory, rows)
            })
        })?;
        if let Some(browser) = &lineup.browser {
            rows.extend(page::behind_nginx(workspace, programs, browser, &directory.join("https"))?);
        }
        Ok(())
    }

    fn run_page(
        &self,
        workspace: &Workspace,
        programs: &Programs,
        directory: &Path,
        rows: &mut Vec<Row>,
    ) -> Result<()> {
        let browser = Browser::install(workspace, &directory.join("browser"))?;
        with_cluster(programs, directory, |members| {
            use_page(programs, members, &browser, &self.page, directory).map(|row| rows.push(row))
        })?;
        rows.extend(page::behind_nginx(workspace, programs, &browser, &directory.join("https"))?);
        Ok(())
    }

    fn run_kubo(
        &self,
        workspace: &Workspace,
        programs: &Programs,
        directory: &Path,
        rows: &mut Vec<Row>,
    ) -> Result<()> {
        let Some(kubo) = stage::timed("installing Kubo", || Kubo::prepare(&directory.join("kubo")))? else {
            ensure!(self.checks_all(), "{LACKING}");
            println!("skipped: {LACKING}");
            return Ok(());
        };
        if self.checks_all() || self.compare {
            let comparison = Comparison { only: self.only.as_deref(), control: self.control.is_some() };
            let check = || comparison.check(workspace, programs, &kubo, &directory.join("comparison"));
            let ended = stage::timed("table of cases", || Ended::of(check));
            rows.push(Row { scenario: "table of cases", client: "Kubo", node_index: 0, ended });
        }
        if self.checks_all() || self.folders.alone {
            let sequences = || self.folders.check_sequences(programs, directory, self.control.is_some());
            rows.push(stage::timed("MFS sequences", sequences));
        }
        if self.checks_all() || self.denylists.only_denylists {
            let check = || self.denylists.check(programs, &directory.join("denylists"), self.control.is_some());
            let ended = stage::timed("denylists", || Ended::of(check));
            rows.push(Row { scenario: "generated denylists", client: "Kubo", node_index: 0, ended });
        }
        if self.checks_all() || self.swarm.swarm {
            let sizes = self.swarm.sizes(self.file_mib);
            let needs_clients = self.only.is_some() || self.control.is_some();
            let plan =
                Plan { workspace, programs, dir: directory.join("swarm"), sizes, control: self.control, needs_clients };
            stage::timed("swarm", || self.swarm.check(&plan, self.only.as_deref(), rows))?;
        }
        if self.compare || self.folders.alone || self.denylists.only_denylists || self.swarm.swarm {
            return Ok(());
        }
        if self.checks_all() {
            let check = || self.adoption.check(workspace, &self.choice, &directory.join("adoption"));
            let ended = stage::timed("adoption", || Ended::of(check));
            rows.push(Row { scenario: "adopting a blocks directory", client: "Kubo", node_index: 0, ended });
        }
        let ended = Ended::of(|| options::check(workspace, &kubo));
        rows.push(Row { scenario: "table of options", client: "Kubo", node_index: 0, ended });
        let program = stage::timed("installing nginx", tools::nginx);
        if let Some(program) = if self.kubo { Some(program?) } else { or_skip(program, "the nginx test")? } {
            let check = || nginx::check(workspace, programs, &kubo, &program, &directory.join("nginx"));
            let ended = stage::timed("nginx", || Ended::of(check));
            rows.push(Row { scenario: "behind nginx", client: "Kubo and curl", node_index: 0, ended });
        }
        stage::timed("uploads", || self.run_uploads(programs, &kubo, directory, rows))
    }

    fn run_uploads(&self, programs: &Programs, kubo: &Kubo, directory: &Path, rows: &mut Vec<Row>) -> Result<()> {
        let samples = self.samples(kubo, directory)?;
        let cluster = directory.join("upload");
        for round in 1..=self.rounds.get() {
            for (scenario, sample) in &samples {
                let mut members = Members::open(programs, &cluster, "")?;
                let cast = members.cast()?;
                let ended = Ended::of(|| upload::check(&mut members, cast, kubo, sample, round, &cluster.join("copy")));
                println!("round {round}, {scenario}: {}", ended.failure.as_deref().unwrap_or("ok"));
                rows.push(Row { scenario, client: "Kubo", node_index: cast.own, ended });
                drop(members);
                fs::remove_dir_all(&cluster).with_context(|| format!("can't remove {}", cluster.display()))?;
            }
        }
        Ok(())
    }

    /// The uploads of a round, by scenario.
    fn samples(&self, kubo: &Kubo, directory: &Path) -> Result<[(&'static str, Sample); 2]> {
        let mut tree = match &self.tree {
            Some(tree) => Sample::of(kubo, tree)?,
            None if self.kubo => Sample::crate_sources(kubo)?,
            None => Sample::small_tree(kubo, &directory.join("tree"))?,
        };
        if self.control.is_some() {
            WRONG_CID.clone_into(&mut tree.cid);
        }
        let mib = if self.kubo { self.file_mib.get() } else { SMALL_FILE_MIB };
        let file = Sample::random_file(kubo, &directory.join("file"), mib)?;
        Ok([("adding a tree, leader killed", tree), ("adding a file, leader killed", file)])
    }
}

/// Runs `scripts` against a new cluster, and fails if a node crashed meanwhile.
fn with_cluster(programs: &Programs, directory: &Path, scripts: impl FnOnce(&mut Members) -> Result<()>) -> Result<()> {
    let mut members = Members::open(programs, &directory.join("cluster"), "")?;
    let played = scripts(&mut members);
    let mut failures = members.fallen();
    failures.extend(played.err().map(|error| format!("{error:#}")));
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Runs all scripts one after another, since each removes all blocks without a pin.
fn play(members: &mut Members, kit: &Kit, lineup: &Lineup, directory: &Path, rows: &mut Vec<Row>) -> Result<()> {
    for (index, client) in lineup.clients.iter().enumerate() {
        let mut command = client.command(kit, Task::UseAll);
        command.arg(members.api(index)?);
        let ended = script::run(command, SCRIPT_TIME_MAX, |_| {})?;
        rows.push(Row { scenario: "all calls", client: client.name(), node_index: index, ended });
    }
    for client in &lineup.clients {
        let cast = members.cast()?;
        let mut command = client.command(kit, Task::UseAll);
        command.arg(members.api(cast.own)?);
        let ended = run_and_kill(members, cast, command, 1, SCRIPT_TIME_MAX)?;
        rows.push(Row { scenario: "all calls, leader killed", client: client.name(), node_index: cast.own, ended });
        members.recover()?;

        let cast = members.cast()?;
        let list = directory.join(format!("{}.jsonl", client.name()));
        let mut command = client.command(kit, Task::Store);
        command.arg(members.api(cast.own)?).arg(&list);
        let ended = run_and_kill(members, cast, command, ROUNDS_BEFORE, SCRIPT_TIME_MAX)?;
        rows.push(Row { scenario: "storing, leader killed", client: client.name(), node_index: cast.own, ended });
        let gateway = members.gateway_address(cast.other)?;
        let ended = Ended::of(|| read_back::check(gateway, &list));
        rows.push(Row {
            scenario: "reading back all that was stored",
            client: "gateway",
            node_index: cast.other,
            ended,
        });
        if lineup.has_car_reader {
            let command = client::read_cars(kit, &members.gateway(cast.other)?, &list);
            let ended = script::run(command, SCRIPT_TIME_MAX, |_| {})?;
            rows.push(Row { scenario: "reading back as CAR files", client: CAR_READER, node_index: cast.other, ended });
        }
        members.recover()?;
    }
    Ok(())
}

/// Lets Prometheus check metrics and alerts. A browser visits sites, and uses the web page while the leader is killed.
fn watch(
    programs: &Programs,
    members: &mut Members,
    lineup: &Lineup,
    page: &Page,
    workspace: &Workspace,
    directory: &Path,
    rows: &mut Vec<Row>,
) -> Result<()> {
    let cast = members.cast()?;
    if let Some(program) = &lineup.promtool {
        let api = members.api_address(cast.leader)?;
        let ended = Ended::of(|| promtool::check(workspace, program, api, directory));
        rows.push(Row { scenario: "metrics and alert rules", client: "promtool", node_index: cast.leader, ended });
    }
    let Some(browser) = &lineup.browser else { return Ok(()) };
    let mut command = browser.script("site.js");
    command.arg(members.api(cast.own)?).arg(members.gateway(cast.other)?);
    command.arg(&browser.chromium).arg(directory.join("site"));
    let ended = script::run(command, SCRIPT_TIME_MAX, |_| {})?;
    rows.push(Row { scenario: "web sites under subdomains", client: "Chromium", node_index: cast.own, ended });
    rows.push(use_page(programs, members, browser, page, directory)?);
    Ok(())
}

fn use_page(
    programs: &Programs,
    members: &mut Members,
    browser: &Browser,
    page: &Page,
    directory: &Path,
) -> Result<Row> {
    let mut command = page.script(programs, members, browser, directory)?;
    let cast = members.cast()?;
    command.arg(members.api(cast.own)?).arg(&browser.chromium).arg(directory.join("page"));
    let ended = run_and_kill(members, cast, command, 1, page.time_max())?;
    Ok(Row { scenario: "web page, leader killed", client: "Chromium", node_index: cast.own, ended })
}

/// Runs a script, and kills the leader after `before` steps of the script.
fn run_and_kill(
    members: &mut Members,
    cast: NodeRoles,
    command: Command,
    before: usize,
    limit: Duration,
) -> Result<Ended> {
    let mut done = 0;
    let mut ended = script::run(command, limit, |line| {
        done += usize::from(line.starts_with(STEP_DONE));
        if done == before {
            members.kill(cast.leader);
        }
    })?;
    if ended.failure.is_none() && done <= before {
        ended.failure = Some(format!("the script ended after {done} steps, too early to kill the leader"));
    }
    Ok(ended)
}

/// The file for Kubo in a run with all clients.
const SMALL_FILE_MIB: u32 = 40;

/// The beginning of a script's line after each step.
const STEP_DONE: &str = "ok ";

/// The rounds of a storing script before the leader is killed.
const ROUNDS_BEFORE: usize = 10;
const SCRIPT_TIME_MAX: Duration = Duration::from_secs(120);
