//! `cargo xtask drill`: runs each disaster recovery procedure with the commands from its page in the manual.

mod all_disks;
mod disaster;
mod hosts;
mod listings;
mod names;
mod owners;
mod planned;
mod runbook;
mod site;
mod timeline;
mod timeout;
mod usage;

use std::path::PathBuf;
use std::time::Instant;

use anyhow::{Result, anyhow, ensure};
use clap::{Args, ValueEnum};
use xtask::live::programs::{Choice, Profile, Programs};
use xtask::live::scratch::Scratch;
use xtask::workspace::Workspace;
use xtask::{cache, process, tool};

use crate::drill::disaster::{Control, Disaster};
use crate::drill::site::Site;

/// Run the disaster recovery procedures of the manual
///
/// Two owners write and renew pins during the ten days between a backup and a disaster. After the procedure, the lost
/// nodes return, garbage collection and the bucket's sweep run, and all pins and files are checked. A directory serves
/// as the bucket. The drill `names` uses an S3 server and Kubo instead, on loopback. `all-disks` uses Kubo too, and
/// compares every listing on every member. Needs micromamba.
#[derive(Debug, Args)]
pub(crate) struct Drills {
    /// The drills to run [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<Disaster>,
    /// Inject this bug into its drill, and succeed only if the drill fails because of it
    #[arg(long, conflicts_with = "names")]
    control: Option<Control>,
    /// Keep the directory with the logs and the transcript, even after a success
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    choice: Choice,
}

impl Drills {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let manual = workspace.root().join("docs/operate");
        runbook::check_coverage(&manual, Disaster::value_variants())?;
        let faketime = install_faketime()?;
        let programs = Programs::find_or_build(workspace, &self.choice, Profile::Dev)?;
        let disasters = match self.control {
            Some(control) => vec![control.expectation().0],
            None if self.names.is_empty() => Disaster::value_variants().to_vec(),
            None => self.names,
        };
        let mut failed = Vec::new();
        for disaster in disasters {
            let name = disaster.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default();
            let commands = runbook::commands(&manual, disaster.procedure())?;
            let scratch = Scratch::claim(None, &format!("drill-{name}"))?;
            let begun = Instant::now();
            let site = Site::new(scratch.path(), &programs, &faketime)?;
            let backup = runbook::commands(&manual, "backup.md#make-a-backup")?;
            let outcome = match disaster {
                Disaster::AllDisks => all_disks::run(site, &commands, self.control),
                Disaster::Names => names::run(site, &backup, &commands, self.control),
                Disaster::Planned => planned::run(site, &commands),
                _ => timeline::run(site, disaster, &backup, &commands, self.control),
            };
            let verdict = check_outcome(outcome, self.control);
            match &verdict {
                Ok(words) => println!("{name} ({} s): {words}", begun.elapsed().as_secs()),
                Err(error) => {
                    println!("{name}: FAILED: {error:#}");
                    failed.push(name);
                }
            }
            if self.keep || verdict.is_err() {
                println!("kept {}", scratch.keep()?.display());
            }
        }
        ensure!(failed.is_empty(), "failed drills: {}", failed.join(", "));
        Ok(())
    }
}

fn check_outcome(outcome: Result<()>, control: Option<Control>) -> Result<String> {
    match (outcome, control) {
        (Ok(()), None) => Ok("passed".to_owned()),
        (Ok(()), Some(_)) => Err(anyhow!("the injected bug was not detected")),
        (Err(error), Some(control)) if error.to_string().contains(control.expectation().1) => {
            Ok(format!("the control failed, as it must: {error}"))
        }
        (Err(error), _) => Err(error),
    }
}

/// Installs libfaketime once per machine, and returns the library.
fn install_faketime() -> Result<PathBuf> {
    let _lock = cache::lock("libfaketime")?;
    let prefix = cache::dir()?.join(format!("libfaketime-{FAKETIME_VERSION}"));
    let library = prefix.join("lib/faketime/libfaketimeMT.so.1");
    if !library.is_file() {
        ensure!(process::exists("micromamba"), "micromamba is needed to install libfaketime from conda-forge");
        tool::install_prebuilt("libfaketime", FAKETIME_VERSION, &prefix)?;
    }
    Ok(library)
}

const FAKETIME_VERSION: &str = "0.9.8";
