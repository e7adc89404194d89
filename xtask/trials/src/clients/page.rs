//! The script that uses the web page, and the content that it expects.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use xtask::live::members::Members;
use xtask::live::programs::Programs;

use crate::clients::browser::Browser;
use crate::clients::rpc::Rpc;

#[derive(Debug, Args)]
pub(crate) struct Page {
    /// Only use the web page in Chromium
    #[arg(long = "page", conflicts_with_all = ["kubo", "compare", "alone", "swarm", "control"])]
    pub(crate) is_chosen: bool,

    /// How many pins the page lists and searches
    #[arg(long, value_name = "N", default_value_t = 120, requires = "is_chosen")]
    #[arg(value_parser = clap::value_parser!(u32).range(120..))]
    pins: u32,

    /// Save a picture of the page with a few pins, such as docs/use/web-page.png
    #[arg(long, value_name = "FILE", requires = "is_chosen")]
    picture: Option<PathBuf>,
}

impl Page {
    /// Prepares the cluster, and returns the script without its arguments.
    pub(crate) fn script(
        &self,
        programs: &Programs,
        members: &Members,
        browser: &Browser,
        folder: &Path,
    ) -> Result<Command> {
        let run = |line: &str| members.blockraft(line.split(' '));
        run("ref set www bafkqaaa")?;
        let note = folder.join("kept.txt");
        fs::write(&note, "kept")?;
        members.blockraft(["add", "--ref", "kept-site", "--keep", "1", &note.to_string_lossy()])?;
        run("ref keep www 3")?;
        run("config set http_sites www.localhost=www")?;
        members.blockraft(["backup", "create", &folder.join("page-backups").to_string_lossy()])?;
        let mut command = token_script(programs, members, browser)?;
        command.env("PINS", self.pins.to_string());
        if let Some(picture) = &self.picture {
            for (owner, name, life, lines) in [("alice", "photos", "never", 400_000), ("ci", "nightly", "30d", 90_000)]
            {
                let bytes = (0..lines).flat_map(|line| format!("{name} {line}\n").into_bytes()).collect();
                let cid = Rpc(members.api_address(0)?).hash("add?cid-version=1&pin=false", &[(name.into(), bytes)])?;
                run(&format!("owner set {owner} --quota 1GiB"))?;
                run(&format!("pin add {cid} --owner {owner} --name {name} --expires {life}"))?;
            }
            command.env("PICTURE", picture);
        }
        Ok(command)
    }

    /// The script's time limit. Each step in the browser has a limit of its own, which doesn't grow.
    pub(crate) fn time_max(&self) -> Duration {
        TIME_MAX + Duration::from_millis(60) * self.pins
    }
}

/// The script, with what its steps with tokens need. It creates the tokens itself, since the first one closes loopback.
fn token_script(programs: &Programs, members: &Members, browser: &Browser) -> Result<Command> {
    members.blockraft("owner set ann --quota 1MiB --ref ann-site".split(' '))?;
    let mut command = browser.script("page.js");
    command.env("BLOCKRAFT", &programs.blockraft).env("BLOCKRAFT_CLIENT", members.folder().join("client"));
    Ok(command)
}

/// Without the time for setting the pins.
const TIME_MAX: Duration = Duration::from_secs(360);
