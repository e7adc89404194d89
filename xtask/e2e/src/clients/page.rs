//! The script that uses the web page, and the content that it expects.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use xtask::live::members::Members;
use xtask::live::ports::free_addresses;
use xtask::live::programs::Programs;
use xtask::live::tls;
use xtask::workspace::Workspace;

use crate::clients::browser::Browser;
use crate::clients::lineup::or_skip;
use crate::clients::nginx::{self, MANUAL_API, Manual};
use crate::clients::row::Row;
use crate::clients::rpc::Rpc;
use crate::clients::{script, stage, tools};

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
        dir: &Path,
    ) -> Result<Command> {
        let run = |line: &str| members.blockraft(line.split(' '));
        run("ref set www bafkqaaa")?;
        let note = dir.join("kept.txt");
        fs::write(&note, "kept")?;
        members.blockraft(["add", "--ref", "kept-site", "--keep", "1", &note.to_string_lossy()])?;
        run("ref keep www 3")?;
        run("config set http_sites www.localhost=www")?;
        members.blockraft(["backup", "create", &dir.join("page-backups").to_string_lossy()])?;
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

/// Runs the script's steps with tokens over HTTPS, against a new cluster in `dir` behind the manual's nginx. `None` without
/// nginx.
pub(crate) fn behind_nginx(
    workspace: &Workspace,
    programs: &Programs,
    browser: &Browser,
    dir: &Path,
) -> Result<Option<Row>> {
    let program = stage::timed("installing nginx", tools::nginx);
    let Some(program) = or_skip(program, "the web console test over HTTPS")? else { return Ok(None) };
    let manual = Manual::read(workspace)?;
    let members = Members::open(programs, dir, &manual.settings)?;
    tls::write_certificate(dir)?;
    // `start` waits for a plain address, which the server has beside the secure one.
    let addresses = free_addresses(2)?;
    let plain = &addresses[..1];
    let secure = addresses[1];
    let location = manual.location.replace(MANUAL_API, &members.api(0)?);
    let server = format!("listen {secure} ssl; ssl_certificate tls.crt; ssl_certificate_key tls.key; {location}");
    let _nginx = nginx::start(&program, dir, "", plain, &[server])?;

    let mut command = token_script(programs, &members, browser)?;
    command.env("NODE_EXTRA_CA_CERTS", dir.join("tls.crt"));
    command.arg(format!("https://{secure}")).arg(&browser.chromium).arg(dir.join("page"));
    let ended = script::run(command, TIME_MAX, |_| {})?;
    Ok(Some(Row { scenario: "web page over HTTPS, behind nginx", client: "Chromium", node_index: 0, ended }))
}

/// The script, with what its steps with tokens need. It creates the tokens itself, since the first one closes loopback.
fn token_script(programs: &Programs, members: &Members, browser: &Browser) -> Result<Command> {
    members.blockraft("owner set ann --quota 1MiB --ref ann-site".split(' '))?;
    let mut command = browser.script("page.js");
    command.env("BLOCKRAFT", &programs.blockraft).env("BLOCKRAFT_CLIENT", members.dir().join("client"));
    Ok(command)
}

/// Without the time for setting the pins.
const TIME_MAX: Duration = Duration::from_secs(360);
