//! The example cluster of the manual, with its clock and the operator's shell.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xtask::live::daemon::Daemon;
use xtask::live::members::{API, Lifetime, Members};
use xtask::live::ports::free_address;
use xtask::live::programs::Programs;
use xtask::live::reply::{Reply, is_ready};
use xtask::live::{signal, wait};
use xtask::process;

pub(super) struct Site {
    pub(super) members: Members,
    pub(super) directory: PathBuf,
    /// The HTTP address that the owners use: that of node 1, or of the node that the operator started last.
    pub(super) api: SocketAddr,
    variables: BTreeMap<String, String>,
    jobs: Vec<Daemon>,
    transcript: File,
}

impl Site {
    /// Creates three members, which don't run yet. The clock is [`DAYS`] behind.
    pub(super) fn new(directory: &Path, programs: &Programs, faketime: &Path) -> Result<Self> {
        let (home, blockraft) = (directory.display(), directory.join("blockraft"));
        let wrapper = format!(
            "#!/bin/sh\nread days < '{home}/days-ago'\n\
             [ $days = 0 ] || export LD_PRELOAD='{}' FAKETIME=-${{days}}d DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1\n\
             exec '{}' \"$@\"\n",
            faketime.display(),
            programs.blockraft.display()
        );
        fs::write(&blockraft, wrapper)?;
        fs::set_permissions(&blockraft, fs::Permissions::from_mode(0o755))?;
        fs::write(directory.join("days-ago"), format!("{DAYS}\n"))?;
        let programs = Programs { blockraft, load: programs.load.clone() };
        let mut members = Members::form(&programs, &directory.join("blockraft-data"), 3, Lifetime::Ours)?;
        (0..3).try_for_each(|place| members.configure_http(place, &[API], ""))?;
        Ok(Self {
            api: members.http(API, 0)?,
            members,
            directory: directory.to_owned(),
            variables: BTreeMap::from([("PATH".to_owned(), format!("{home}:{}", std::env::var("PATH")?))]),
            jobs: Vec::new(),
            transcript: File::create(directory.join("transcript"))?,
        })
    }

    /// Sets the clock, and starts the stopped members.
    pub(super) fn start(&mut self, days_ago: u8) -> Result<()> {
        fs::write(self.directory.join("days-ago"), format!("{days_ago}\n"))?;
        self.members.start_all()?;
        let is_up = |place| self.members.api_address(place).is_ok_and(|api| is_ready(api, TIMEOUT));
        until("the members are ready", || Ok((0..3).all(is_up)))
    }

    /// Stops the original members with SIGTERM.
    pub(super) fn stop(&mut self) -> Result<()> {
        (0..self.members.count()).try_for_each(|place| self.members.stop(place))
    }

    pub(super) fn export(&mut self, name: &str, value: &str) {
        self.variables.insert(name.to_owned(), value.to_owned());
    }

    /// Runs a line of the manual. Variables and background jobs last until the end of the drill.
    pub(super) fn enter(&mut self, line: &str) -> Result<()> {
        if let Some((name, value)) = line.strip_prefix("export ").and_then(|rest| rest.split_once('=')) {
            self.export(name, value);
        } else if line == "kill $(jobs -p); wait" {
            self.stop()?;
        } else if let Some((serve, _)) = line.split_once(" &").filter(|_| line.contains("blockraft serve ")) {
            self.api = free_address()?;
            let mut shell = self.shell(&format!("exec env BLOCKRAFT_HTTP_API={} {serve}", self.api))?;
            self.jobs.push(Daemon::start(&mut shell, self.directory.join("job.log"))?);
            until("the node listens", || Ok(Reply::send(self.api, "GET /health", &[], TIMEOUT).is_ok()))?;
        } else {
            self.run(line)?;
        }
        Ok(())
    }

    /// Runs a shell command that must succeed, and returns its standard output.
    pub(super) fn run(&self, line: &str) -> Result<String> {
        let [output, errors] = ["stdout", "stderr"].map(|name| self.directory.join(name));
        let child = self.shell(line)?.stdout(File::create(&output)?).stderr(File::create(&errors)?).spawn()?;
        let status = process::wait(child, TIMEOUT);
        let (output, errors) = (fs::read_to_string(output)?, fs::read_to_string(errors)?);
        write!(&self.transcript, "{errors}{output}")?;
        let status = status.with_context(|| format!("`{line}`: {errors}"))?;
        ensure!(status.success(), "`{line}` ended with {status}: {errors}{output}");
        Ok(output.trim().to_owned())
    }

    /// Converts a time such as `30 days` to RFC 3339, by the real clock.
    pub(super) fn date(&self, time: &str) -> Result<String> {
        self.run(&format!("date -u -d '{time}' +%FT%TZ"))
    }

    fn shell(&self, line: &str) -> Result<Command> {
        ensure!(!line.contains("://"), "the drill has no replacement for an address in `{line}`");
        writeln!(&self.transcript, "$ {line}")?;
        let mut shell = signal::bound_to_parent(Path::new("bash"));
        shell.args(["-eu", "-o", "pipefail", "-c", line]).current_dir(&self.directory).stdin(Stdio::null());
        shell.env_clear().envs(&self.variables);
        Ok(shell)
    }
}

pub(super) fn until(what: &str, mut holds: impl FnMut() -> Result<bool>) -> Result<()> {
    let result = wait::until(TIMEOUT, || holds().map(|holds| holds.then_some(())).transpose());
    result.with_context(|| format!("timed out waiting until {what}"))?
}

/// The time between the backup and the disaster.
pub(super) const DAYS: u8 = 10;

pub(super) const TIMEOUT: Duration = Duration::from_secs(120);
