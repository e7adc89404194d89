//! Plays the table of cases against Kubo and against three nodes.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, thread};

use anyhow::{Context, Result, anyhow, ensure};
use xtask::live::members::{Members, NODES};
use xtask::live::programs::Programs;
use xtask::workspace::Workspace;

use crate::clients::cases::{self, Kind};
use crate::clients::daemon::KuboDaemon;
use crate::clients::kubo::Kubo;
use crate::clients::side::{Addresses, Side};
use crate::clients::tally::{EQUAL_PERCENT_MIN, Tally};

/// What to play.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Comparison<'a> {
    /// Chooses paragraphs of the table. The share of equal cases is checked only for the whole table.
    pub(crate) only: Option<&'a str>,
    /// The nodes are asked for another file than Kubo.
    pub(crate) control: bool,
}

impl Comparison<'_> {
    /// Prints the differences and the counts. `dir` must not exist yet.
    pub(crate) fn check(self, workspace: &Workspace, programs: &Programs, client: &Kubo, dir: &Path) -> Result<()> {
        let table = workspace.root().join(cases::DIRECTORY);
        let cases = cases::read(&table, self.only.unwrap_or_default())?;
        let script = |name| fs::read_to_string(table.join(name)).with_context(|| format!("can't read {name}"));
        let functions = script("functions.sh")?;
        let fixtures = dir.join("fixtures");
        fs::create_dir_all(&fixtures).context("can't create the folder for fixtures")?;
        let side = |name, servers, variables| {
            let dir = dir.join(name);
            Side { client, functions: &functions, fixtures: &fixtures, dir, servers, variables }
        };

        let daemon = KuboDaemon::start(&dir.join("repository"))?;
        let mut members = Members::open(programs, &dir.join("cluster"), SETTINGS)?;
        let mut kubo = side("kubo", vec![Addresses { api: daemon.api, gateway: daemon.gateway }], BTreeMap::new());
        let printed = kubo.prepare(&script("fixtures.sh")?).context("can't make the fixtures")?;
        let variables = printed.lines().filter_map(|line| line.split_once('='));
        kubo.variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        ensure!(kubo.variables.values().all(|value| !value.is_empty()), "a fixture is missing:\n{printed}");
        let addresses =
            |index| Ok(Addresses { api: members.api_address(index)?, gateway: members.gateway_address(index)? });
        let mut nodes = side("nodes", (0..NODES).map(addresses).collect::<Result<_>>()?, kubo.variables.clone());
        if self.control {
            nodes.variables.insert("HELLO".to_owned(), kubo.variables.get("BIG").context("no $BIG")?.clone());
        }
        for side in [&kubo, &nodes] {
            side.prepare("ipfs dag import all.car").context("can't import the fixtures")?;
        }

        let (theirs, ours) = thread::scope(|scope| {
            let theirs = scope.spawn(|| kubo.play(&cases));
            let ours = nodes.play(&cases);
            (theirs.join(), ours)
        });
        let theirs = theirs.map_err(|_| anyhow!("the thread for Kubo panicked"))?;
        let mut tally = Tally::default();
        for (case, (theirs, ours)) in cases.iter().zip(theirs.iter().zip(&ours)) {
            tally.add(case, theirs, ours);
        }
        self.check_tally(&tally, members.fallen())
    }

    fn check_tally(self, tally: &Tally, mut failures: Vec<String>) -> Result<()> {
        for remark in &tally.remarks {
            println!("{remark}");
        }
        for kind in Kind::ALL {
            println!("{}", tally.counts(kind));
            if self.only.is_none() && !tally.has_enough_equal(kind) {
                failures.push(format!("fewer than {EQUAL_PERCENT_MIN} % of the {} are equal", kind.plural()));
            }
        }
        if tally.failed() > 0 {
            failures.push(format!("{} cases of {} failed, see above", tally.failed(), cases::DIRECTORY));
        }
        ensure!(failures.is_empty(), "{}", failures.join("; "));
        Ok(())
    }
}

/// What Kubo does by default.
pub(crate) const SETTINGS: &str = "http_cors = true\nhttp_subdomain_hosts = [\"localhost\"]\n";
