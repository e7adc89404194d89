//! The simulator's command line: runs many seeds, or traces a single seed.

use std::hash::{BuildHasher, RandomState};
use std::num::ParseIntError;
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use blockraft_sim::active_mutation::ActiveMutation;
use blockraft_sim::campaign::{Campaign, Failure, Sum, Times, shrink};
use blockraft_sim::catch_up::{Backlog, CaughtUp, catch_up};
use blockraft_sim::coverage::CoveragePoint;
use blockraft_sim::explore::{Census, STATES_MAX, Space, VoterSpace, explore, explore_voters};
use blockraft_sim::fault::{Fault, Faults};
use blockraft_sim::limits::Limits;
#[cfg(mutations)]
use blockraft_sim::mutation_list::{DetectingTests, Mutation, mutations};
use blockraft_sim::run::run;
#[cfg(mutations)]
use blockraft_sim::score::{Score, Verdict};
use blockraft_sim::trace::Lines;
use clap::Parser;
use indicatif::{ProgressBar, ProgressStyle};

/// Runs real nodes in one thread with virtual time and faults, one cluster per seed, and checks their behaviour
#[derive(Debug, Parser)]
#[command(name = "blockraft-sim", after_help = "For the Raft library, see `cargo xtask sim --raft --help`.")]
struct Cli {
    /// Number of seeds to run
    #[arg(long, default_value_t = 1_000)]
    seeds: u64,

    /// The first seed, or `random`
    #[arg(long, default_value_t = 0, value_parser = first_seed)]
    from: u64,

    /// End of the seeds, exclusive; replaces --seeds
    #[arg(long)]
    to: Option<u64>,

    /// Start no more seeds after so many seconds
    #[arg(long)]
    seconds: Option<u64>,

    /// Run every seed twice and compare the trace hashes
    #[arg(long)]
    twice: bool,

    /// Run only the given seed
    #[arg(long)]
    seed: Option<u64>,

    /// Print the trace of the seed
    #[arg(long, requires = "seed")]
    trace: bool,

    /// Print the results as JSON
    #[arg(long)]
    json: bool,

    /// Fail unless the runs reached every situation that the simulator counts (a mark)
    #[arg(long)]
    all_marks: bool,

    /// Number of threads; all cores unless given
    #[arg(long)]
    threads: Option<usize>,

    /// Maximum number of members at the start
    #[arg(long)]
    nodes: Option<usize>,

    /// Maximum number of clients, besides the clients of gradual pins
    #[arg(long)]
    clients: Option<usize>,

    /// How long the faults last, in milliseconds
    #[arg(long)]
    trouble_ms: Option<u64>,

    /// Leave out a kind of fault
    #[arg(long, value_name = "FAULT")]
    without: Vec<String>,

    /// Give every run a bucket, instead of about one run in four
    #[arg(long)]
    bucket: bool,

    /// Give every run background pin tasks and MFS, instead of one run in seven; no run has owners then
    #[arg(long)]
    keeper: bool,

    /// As --keeper, with owners, quotas, expiry under wrong clocks, a kept reference and changes of a setting;
    /// by default, about one run in twenty has them
    #[arg(long)]
    owners: bool,

    /// Add a bucket or a keeper only if another option asks for them; with --bucket, two runs in five have few faults
    #[arg(long)]
    plain: bool,

    /// Let a new node catch up on so many MiB of blocks, in virtual time and with production's bandwidth; the node
    /// loses its power at nine tenths
    #[arg(long, value_name = "MIB", conflicts_with = "seed")]
    catch_up: Option<u64>,

    /// Visit every state of the core within all named bounds, instead of running seeds
    #[arg(long, conflicts_with_all = ["seed", "catch_up"])]
    explore: bool,

    /// Inject a bug into all nodes, by name; with --seeded-bugs, search only for this one
    #[cfg(mutations)]
    #[arg(long)]
    bug: Option<String>,

    /// Show how long each injected bug takes to detect, with at most --seconds (60 unless given) per bug
    #[cfg(mutations)]
    #[arg(long)]
    seeded_bugs: bool,
}

/// Parses `--from`. Random seeds have at most nine digits, so that they are easy to copy.
fn first_seed(text: &str) -> Result<u64, ParseIntError> {
    if text == "random" { Ok(RandomState::new().hash_one(()) % 1_000_000_000) } else { text.parse() }
}

fn main() -> ExitCode {
    // A panic in a node is a finding, reported with its seed and not as a panic of this program.
    std::panic::set_hook(Box::new(|_| {}));
    match Cli::parse().act() {
        Ok(code) => code,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

impl Cli {
    fn act(self) -> Result<ExitCode> {
        let limits = self.limits()?;
        #[cfg(mutations)]
        if self.seeded_bugs {
            self.mutation()?;
            return Ok(self.score(limits));
        }
        if let Some(blocks) = self.catch_up {
            return self.let_catch_up(blocks);
        }
        if self.explore {
            return Ok(self.go_through_spaces());
        }
        if let Some(seed) = self.seed {
            return self.tell(seed, &limits);
        }
        let mutation = self.mutation()?;
        let campaign = Campaign {
            from: self.from,
            to: self.to.unwrap_or(self.from.saturating_add(self.seeds)),
            within: self.seconds.map(Duration::from_secs),
            threads: self.threads(),
            limits,
            mutation,
            times: if self.twice { Times::Twice } else { Times::Once },
        };
        eprintln!("running: cargo xtask sim --from {} --to {}{limits}", campaign.from, campaign.to);
        let bar = progress_bar(campaign.to.saturating_sub(campaign.from), "seeds");
        let sum = campaign.run(|ran| bar.set_position(ran));
        bar.finish_and_clear();
        if self.json {
            println!("{}", json(&sum));
        } else {
            print!("{}", text(&sum));
        }
        if let Some((seed, failure)) = sum.failures.first() {
            report(*seed, failure, limits, mutation);
            return Ok(ExitCode::FAILURE);
        }
        let missing: Vec<&str> = sum.missing().map(CoveragePoint::name).collect();
        if self.all_marks && !missing.is_empty() {
            bail!("never met: {}", missing.join("; "));
        }
        Ok(ExitCode::SUCCESS)
    }

    fn let_catch_up(&self, blocks: u64) -> Result<ExitCode> {
        if blocks < CATCH_UP_BLOCKS_MIN {
            bail!("--catch-up takes {CATCH_UP_BLOCKS_MIN} MiB or more: less fits into a log");
        }
        let bar = progress_bar(2 * blocks, "MiB put and sent");
        let result =
            catch_up(Backlog { blocks, block_bytes: 1 << 20, cut_permille: 900 }, |done| bar.set_position(done));
        bar.finish_and_clear();
        let caught = match result {
            Ok(caught) => caught,
            Err(violation) => {
                println!("{violation}");
                return Ok(ExitCode::FAILURE);
            }
        };
        let CaughtUp { state_bytes, sent_bytes, sent_before_cut, micros, held_bytes_max, events } = caught;
        let twice = sent_bytes.saturating_sub(state_bytes) as f64 / state_bytes as f64;
        if self.json {
            let value = serde_json::json!({
                "state_bytes": state_bytes,
                "sent_bytes": sent_bytes,
                "sent_before_cut": sent_before_cut,
                "simulated_seconds": micros as f64 / 1e6,
                "held_bytes_max": held_bytes_max,
                "events": events,
                "sent_beyond_state": twice,
            });
            println!("{value}");
            return Ok(ExitCode::SUCCESS);
        }
        let mib = |bytes: u64| bytes as f64 / f64::from(1 << 20);
        println!(
            "a new node caught up on {:.0} MiB in {:.1} simulated seconds ({:.1} MiB/s), after a power cut at {:.0} MiB",
            mib(state_bytes),
            micros as f64 / 1e6,
            mib(state_bytes) / (micros as f64 / 1e6),
            mib(sent_before_cut),
        );
        println!(
            "sent to it: {:.1} MiB, {:.3} % beyond the blocks' own bytes; held outside of its store: {:.1} MiB at most",
            mib(sent_bytes),
            100.0 * twice,
            mib(held_bytes_max),
        );
        println!("{events} events");
        Ok(ExitCode::SUCCESS)
    }

    fn limits(&self) -> Result<Limits> {
        let mut without = Faults::NONE;
        for name in &self.without {
            let Some(fault) = Fault::of_name(name) else {
                let names: Vec<&str> = Fault::ALL.iter().map(|fault| fault.name()).collect();
                bail!("there is no fault `{name}`; there are {}", names.join(", "));
            };
            without = without.with(fault);
        }
        Ok(Limits {
            nodes: self.nodes,
            clients: self.clients,
            fault_duration: self.trouble_ms.map(|milliseconds| milliseconds * 1_000),
            without,
            bucket: self.bucket,
            keeper: self.keeper,
            owners: self.owners,
            plain: self.plain,
        })
    }

    /// Explores all named spaces, and prints a row for every space.
    fn go_through_spaces(&self) -> ExitCode {
        let mut rows = Vec::new();
        let mut all_closed = true;
        let begun = Instant::now();
        if !self.json {
            println!("{:>9} {:>9} {:>5} {:>6} {:>7}  space", "states", "steps", "depth", "closed", "seconds");
        }
        // The iterators are lazy, so each row is printed as soon as its space is explored.
        let general = Space::ALL
            .iter()
            .map(|space| (space.name, Instant::now(), explore(space.bounds, STATES_MAX, |config| config)));
        let voters = VoterSpace::ALL.iter().map(|space| {
            (space.name, Instant::now(), explore_voters(space, STATES_MAX, |config| config).map(|(census, _)| census))
        });
        for (name, begun, result) in general.chain(voters) {
            let Census { states, steps, depth, closed } = match result {
                Ok(census) => census,
                Err(example) => {
                    println!("{name}: a law is broken\n{example}");
                    return ExitCode::FAILURE;
                }
            };
            let seconds = begun.elapsed().as_secs_f64();
            all_closed &= closed;
            if !self.json {
                let closed = if closed { "yes" } else { "NO" };
                println!("{states:>9} {steps:>9} {depth:>5} {closed:>6} {seconds:>7.1}  {name}");
            }
            rows.push(serde_json::json!({
                "space": name,
                "states": states,
                "steps": steps,
                "depth": depth,
                "closed": closed,
                "seconds": seconds,
            }));
        }
        if self.json {
            println!("{}", serde_json::json!({ "spaces": rows, "seconds": begun.elapsed().as_secs_f64() }));
        }
        if all_closed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    fn threads(&self) -> usize {
        self.threads.unwrap_or_else(|| thread::available_parallelism().map_or(1, usize::from))
    }

    #[cfg(not(mutations))]
    #[expect(clippy::unused_self, clippy::unnecessary_wraps, reason = "the same call as in a seeded build")]
    fn mutation(&self) -> Result<ActiveMutation> {
        Ok(ActiveMutation::default())
    }

    #[cfg(mutations)]
    fn mutation(&self) -> Result<ActiveMutation> {
        let Some(name) = &self.bug else { return Ok(ActiveMutation::default()) };
        let listed = mutations();
        let mut bugs = listed.iter().map(|listed| listed.bug);
        bugs.find(|bug| *bug == name).map(ActiveMutation::bug).ok_or_else(|| {
            let names: Vec<&str> = listed.iter().map(|listed| listed.bug).collect();
            anyhow::anyhow!("there is no bug `{name}`; there are {}", names.join(", "))
        })
    }

    /// Prints a row for every listed mutation.
    #[cfg(mutations)]
    fn score(&self, limits: Limits) -> ExitCode {
        let within = Duration::from_secs(self.seconds.unwrap_or(60));
        let mut took = Vec::new();
        let mut missed = Vec::new();
        let mut open = Vec::new();
        let mut all = mutations();
        all.retain(|listed| self.bug.as_ref().is_none_or(|bug| bug == listed.bug));
        for listed in &all {
            let source = listed.source;
            let name = listed.bug;
            if let DetectingTests::TestsOf(package) = listed.detected_by {
                println!("{source:<8} {name:<28} by the tests of {package}");
                continue;
            }
            let campaign = Campaign {
                from: self.from,
                to: u64::MAX,
                within: Some(within),
                threads: self.threads(),
                limits: runs_for(listed, limits),
                mutation: ActiveMutation::default(),
                times: Times::Once,
            };
            let score = Score::of(*listed, campaign);
            let seconds = score.took.as_secs_f64();
            let verdict = match &score.verdict {
                Verdict::Caught { seed, invariant } => format!("{invariant:?} in seed {seed}"),
                Verdict::FailsAnyway { seed, violation } => {
                    format!("NOT CAUGHT: seed {seed} fails without it too, {violation}")
                }
                Verdict::Missed if score.seeds < SEEDS_ENOUGH => "out of time".to_owned(),
                Verdict::Missed => "NOT CAUGHT".to_owned(),
            };
            println!("{source:<8} {name:<28} {:>6} seeds {seconds:>6.1} s  {verdict}", score.seeds);
            match score.verdict {
                Verdict::Caught { .. } => took.push(seconds),
                Verdict::Missed if score.seeds < SEEDS_ENOUGH => open.push(name),
                Verdict::FailsAnyway { .. } | Verdict::Missed => missed.push(name),
            }
        }
        took.sort_by(f64::total_cmp);
        let median = took.get(took.len() / 2).copied().unwrap_or(0.0);
        let worst = took.last().copied().unwrap_or(0.0);
        let tried = took.len() + missed.len() + open.len();
        let all = all.len();
        println!(
            "\nthe simulator caught {} of {tried}: median {median:.1} s, worst {worst:.1} s; {} more of {all} are for tests: \
             cargo xtask ci --only mutations",
            took.len(),
            all - tried
        );
        if !open.is_empty() {
            println!(
                "this machine took too long for {SEEDS_ENOUGH} runs with {}: give more --seconds",
                open.join(", ")
            );
        }
        if missed.is_empty() && open.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }

    fn tell(&self, seed: u64, limits: &Limits) -> Result<ExitCode> {
        let lines = if self.trace { Lines::Kept } else { Lines::Dropped };
        let report = run(seed, limits, self.mutation()?, lines);
        for line in &report.lines {
            println!("{line}");
        }
        println!(
            "seed {seed}: {} nodes, {} events in {:.1} s, {} entries committed, {} requests answered, hash {:016x}",
            report.nodes,
            report.events,
            report.micros as f64 / 1e6,
            report.committed,
            report.responses,
            report.hash
        );
        Ok(match report.violation {
            None => ExitCode::SUCCESS,
            Some(violation) => {
                println!("{violation}");
                ExitCode::FAILURE
            }
        })
    }
}

/// Narrows `limits` to the cheapest kind of run that can catch a bug.
#[cfg(mutations)]
fn runs_for(listed: &Mutation, mut limits: Limits) -> Limits {
    match listed.source.split(' ').next() {
        Some("bucket" | "takeover" | "point") => limits.bucket = true,
        Some("keeper") => limits.keeper = true,
        Some("owner" | "setting") => limits.owners = true,
        _ => limits.keeper |= listed.bug == "LateReadSharesRound",
    }
    // Other faults only make these rare bugs rarer.
    let needed: &[Fault] = match listed.bug {
        "LostTailVotes" => {
            limits.clients = limits.clients.or(Some(2));
            &[Fault::LostTail, Fault::PowerCut, Fault::PowerCutAll, Fault::Hunt, Fault::Shutdown]
        }
        "FateByIndexAlone" | "EarlierAnswersConfirmReads" => &NETWORK_AND_TIMING,
        "AckOwnLast" => &[Fault::Hunt, Fault::PowerCut],
        "RemovedLeaderCountsItself" => &[Fault::Members],
        "FenceIgnored" | "FenceNotStored" => &[Fault::OldMajority],
        "CloneAdmitted" => &[Fault::Clone],
        "StartSkipsSearch" => &[Fault::LostBlocks],
        "StopIgnoresMissingCopies" | "StopIgnoresQuorum" => &[Fault::LostBlocks, Fault::PowerCut],
        _ if listed.source.starts_with("upload ") => &[Fault::InterruptedUploads],
        // No scenario catches the others, so it would only cost time.
        _ => {
            limits.without =
                Fault::OF_SCENARIOS.into_iter().fold(limits.without.with(Fault::InterruptedUploads), Faults::with);
            &Fault::ALL
        }
    };
    let others = Fault::ALL.into_iter().filter(|fault| !needed.contains(fault) && !NETWORK_AND_TIMING.contains(fault));
    limits.without = others.fold(limits.without, Faults::with);
    let nodes = match listed.bug {
        "StuckPinForgotten" | "LongReleaseIsRace" | "FirstCheckTrustsOldCatalog" => Some(1),
        _ => (limits.bucket || limits.keeper || limits.owners || needed != Fault::ALL).then_some(3),
    };
    Limits { nodes: limits.nodes.or(nodes), plain: true, ..limits }
}

fn progress_bar(length: u64, unit: &str) -> ProgressBar {
    let bar = ProgressBar::new(length);
    let template = format!("{{elapsed_precise}} {{bar:40}} {{pos}}/{{len}} {unit}, {{per_sec}}, {{eta}} left");
    let style = ProgressStyle::with_template(&template);
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar
}

/// With so many runs and no violation, a mutation counts as unnoticed; with fewer runs, the machine was too slow.
#[cfg(mutations)]
const SEEDS_ENOUGH: u64 = 5_000;

#[cfg(mutations)]
const NETWORK_AND_TIMING: [Fault; 10] = [
    Fault::Loss,
    Fault::Duplication,
    Fault::Straggling,
    Fault::Partition,
    Fault::OneWay,
    Fault::Reconnect,
    Fault::Pause,
    Fault::Drift,
    Fault::LogStall,
    Fault::Transfer,
];

/// With fewer blocks, a new node would catch up from the log instead of a snapshot.
const CATCH_UP_BLOCKS_MIN: u64 = 1_000;

fn report(seed: u64, failure: &Failure, limits: Limits, mutation: ActiveMutation) {
    println!("\nseed {seed} fails");
    match failure {
        Failure::Differs { hashes } => {
            println!("two runs of it differ: {:016x} and {:016x}", hashes.0, hashes.1);
            println!("replay with: cargo xtask sim --from {seed} --seeds 1 --twice{limits}");
        }
        Failure::Broke(violation) => {
            println!("{violation}");
            println!("replay with: cargo xtask sim --seed {seed} --trace{limits}");
            let (smaller, violation) = shrink(seed, limits, mutation, violation);
            println!("made smaller: {violation}");
            println!("replay the smaller run with: cargo xtask sim --seed {seed} --trace{smaller}");
        }
    }
}

fn text(sum: &Sum) -> String {
    let seconds = sum.took.as_secs_f64().max(1e-9);
    let mut text = format!(
        "{} seeds in {seconds:.1} s: {:.2} simulated hours, {} events ({:.0} per second), {} entries committed, {} requests \
         answered, hash {:016x}\n\nfaults\n",
        sum.seeds,
        sum.micros as f64 / 3.6e9,
        sum.events,
        sum.events as f64 / seconds,
        sum.committed,
        sum.responses,
        sum.hash,
    );
    for (fault, count) in Fault::ALL.into_iter().zip(&sum.struck) {
        text.push_str(&format!("{count:>12}  {fault}\n"));
    }
    text.push_str("\nmarks\n");
    for mark in CoveragePoint::ALL {
        text.push_str(&format!("{:>12}  {}\n", sum.coverage.count(*mark), mark.name()));
    }
    text
}

fn json(sum: &Sum) -> serde_json::Value {
    let faults: serde_json::Map<_, _> = Fault::ALL
        .into_iter()
        .zip(&sum.struck)
        .map(|(fault, count)| (fault.name().to_owned(), serde_json::Value::from(*count)))
        .collect();
    let coverage: serde_json::Map<_, _> = CoveragePoint::ALL
        .iter()
        .map(|mark| (mark.name().to_owned(), serde_json::Value::from(sum.coverage.count(*mark))))
        .collect();
    serde_json::json!({
        "seeds": sum.seeds,
        "seconds": sum.took.as_secs_f64(),
        "simulated_hours": sum.micros as f64 / 3.6e9,
        "events": sum.events,
        "committed": sum.committed,
        "answered": sum.responses,
        "hash": format!("{:016x}", sum.hash),
        "failures": sum.failures.iter().map(|(seed, _)| *seed).collect::<Vec<_>>(),
        "faults": faults,
        "marks": coverage,
    })
}
