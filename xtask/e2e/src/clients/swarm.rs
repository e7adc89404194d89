//! The checks of the IPFS network: three nodes in a swarm of Kubo's daemons, on loopback alone.

pub(crate) mod names;
pub(crate) mod peer;
pub(crate) mod plan;

mod announce;
mod bad_peers;
mod bench;
mod cache;
mod compliance;
mod content;
mod fixture;
mod load;
mod migration;
mod networks;
mod owners;
mod pin_requests;
mod pins;
mod privacy;
mod readers;
mod records;
mod roots;
mod router;
mod single_node;
mod sockets;
mod sources;
mod steps;

use std::fs;
use std::num::NonZeroU32;
use std::path::PathBuf;
use std::thread;

use anyhow::{Context, Result, anyhow, ensure};
use clap::{Args, ValueEnum};

use crate::clients::row::Row;
use crate::clients::swarm::plan::{Control, Part, Plan, Round, Sizes};
use crate::clients::swarm::steps::Steps;

#[derive(Debug, Args)]
#[group(skip)]
pub(crate) struct Swarm {
    /// Only check the IPFS network, with Kubo and Helia as peers on loopback; builds optimised programs
    #[arg(long, conflicts_with = "alone")]
    pub(crate) swarm: bool,

    /// The number of files in the sharded directory, and in the part `cache`
    #[arg(long, value_name = "N", default_value_t = 10_000, requires = "swarm")]
    #[arg(value_parser = clap::value_parser!(u32).range(300..))]
    files: u32,

    /// How many shared roots have to be found after a restart
    #[arg(long, value_name = "N", default_value = "5000", requires = "swarm")]
    roots: NonZeroU32,

    /// How many pins the part `move` migrates
    #[arg(long, value_name = "N", default_value_t = 30, requires = "swarm", conflicts_with = "small")]
    #[arg(value_parser = clap::value_parser!(u32).range(6..))]
    pinset: u32,

    /// How many keys the part `announce` times
    #[arg(long, value_name = "N", default_value_t = 10_000, requires_all = ["swarm", "only"])]
    #[arg(value_parser = clap::value_parser!(u32).range(2..=20_000))]
    keys: u32,

    /// How many DHT servers the part `announce` has, with the three frozen ones
    #[arg(long, value_name = "N", default_value_t = 20, requires_all = ["swarm", "only"])]
    #[arg(value_parser = clap::value_parser!(u8).range(4..=20))]
    servers: u8,

    /// How many pairs of measurements the parts `bench`, `announce` and `sources` take
    #[arg(long, value_name = "N", default_value = "5", requires = "swarm")]
    pairs: NonZeroU32,

    /// A copy of ipfs-pinning-service.yaml 1.0.0. Without it, the part `compliance` leaves out the four checks that
    /// would download the file
    #[arg(long, value_name = "FILE", requires = "swarm")]
    specification: Option<PathBuf>,

    /// Run only the small round that plain `clients` includes
    #[arg(long, requires = "swarm", conflicts_with_all = ["files", "roots", "pairs", "file_mib", "specification"])]
    small: bool,
}

impl Swarm {
    pub(crate) const fn sizes(&self, file_mib: NonZeroU32) -> Sizes {
        if self.small || !self.swarm {
            return Sizes::SMALL;
        }
        Sizes { round: Round::Whole, file_mib: file_mib.get(), files: self.files, roots: self.roots.get() }
    }

    /// Runs the part that `only` names, or the part with the injected fault, or all parts of the round.
    pub(crate) fn check(&self, plan: &Plan<'_>, only: Option<&str>, rows: &mut Vec<Row>) -> Result<()> {
        let only = only.map(|name| Part::from_str(name, false).map_err(|_| anyhow!("`{name}` is no part; see --help")));
        let only = only.transpose()?;
        let faulty = plan.control.map(Control::parts);
        let parts = match (only, faulty, plan.sizes.round) {
            (Some(part), faulty, _) => {
                ensure!(faulty.is_none_or(|parts| parts.contains(&part)), "that fault belongs to another part");
                vec![part]
            }
            (None, Some(parts), _) => parts.to_vec(),
            (None, None, Round::Small) => return self.small_round(plan, rows),
            (None, None, Round::Whole) => {
                vec![
                    Part::Pins,
                    Part::Privacy,
                    Part::Names,
                    Part::Owners,
                    Part::Networks,
                    Part::Move,
                    Part::Roots,
                    Part::Load,
                    Part::Compliance,
                ]
            }
        };
        self.run(plan, &parts, rows)
    }

    /// These parts mostly wait, so two run at a time.
    fn small_round(&self, plan: &Plan<'_>, rows: &mut Vec<Row>) -> Result<()> {
        let beside = Plan { dir: plan.dir.with_extension("2"), ..*plan };
        let mut later = Vec::new();
        let ends = thread::scope(|scope| {
            let second =
                scope.spawn(|| self.run(&beside, &[Part::Privacy, Part::Names, Part::Owners, Part::Move], &mut later));
            self.run(plan, &[Part::Pins, Part::Networks], rows).and(second.join().ok().context("a part panicked")?)
        });
        rows.append(&mut later);
        ends
    }

    fn run(&self, plan: &Plan<'_>, parts: &[Part], rows: &mut Vec<Row>) -> Result<()> {
        for part in parts {
            fs::create_dir(&plan.dir).with_context(|| format!("can't create {}", plan.dir.display()))?;
            let mut steps = Steps::new(rows);
            let ended = match part {
                Part::Pins => pins::check(plan, &mut steps),
                Part::Privacy => privacy::check(plan, &mut steps),
                Part::Names => names::check(plan, &mut steps),
                Part::Owners => owners::check(plan, &mut steps),
                Part::Networks => networks::check(plan, &mut steps),
                Part::Move => migration::check(plan, self.pinset as usize, &mut steps),
                Part::Roots => roots::check(plan, &mut steps),
                Part::Load => load::check(plan, &mut steps),
                Part::Compliance => compliance::check(plan, self.specification.as_deref(), &mut steps),
                Part::Bench => bench::measure(plan, self.pairs.get(), &mut steps),
                Part::Announce => {
                    let size = announce::Size { keys: self.keys as usize, servers: self.servers.into() };
                    announce::measure(plan, size, self.pairs.get(), &mut steps)
                }
                Part::Sources => sources::measure(plan, self.pairs.get(), &mut steps),
                Part::Cache => cache::measure(plan, &mut steps),
            };
            steps.close(ended.with_context(|| format!("{part:?}")), &plan.dir.join("cluster/logs"));
            fs::remove_dir_all(&plan.dir).with_context(|| format!("can't remove {}", plan.dir.display()))?;
        }
        Ok(())
    }
}
