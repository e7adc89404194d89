//! The example cluster of the manual, with its clock and the operator's shell.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use xtask::live::programs::Programs;
use xtask::live::signal;
use xtask::process;

use crate::drill::hosts::{Host, Hosts, SECRET, THREE};
use crate::drill::timeout::{TIMEOUT, until};

pub(super) struct Site {
    pub(super) hosts: Hosts,
    pub(super) directory: PathBuf,
    variables: BTreeMap<String, String>,
    transcript: File,
}

impl Site {
    /// Creates the secret. The clock is [`DAYS`] behind.
    pub(super) fn new(directory: &Path, programs: &Programs, faketime: &Path) -> Result<Self> {
        let home = directory.display();
        let blockraft = directory.join("blockraft");
        let wrapper = format!(
            "#!/bin/sh\nread days < '{home}/days-ago'\n\
             [ $days = 0 ] || export LD_PRELOAD='{}' FAKETIME=-${{days}}d DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1\n\
             exec '{home}/installed/blockraft' \"$@\"\n",
            faketime.display()
        );
        fs::write(&blockraft, wrapper)?;
        fs::set_permissions(&blockraft, fs::Permissions::from_mode(0o755))?;
        fs::write(directory.join("days-ago"), format!("{DAYS}\n"))?;
        let variables = [("PATH", format!("{home}:{}", std::env::var("PATH")?)), ("target", "backups".to_owned())];
        let site = Self {
            hosts: Hosts::new(directory),
            directory: directory.to_owned(),
            variables: variables.into_iter().map(|(name, value)| (name.to_owned(), value)).collect(),
            transcript: File::create(directory.join("transcript"))?,
        };
        site.run(&format!("mkdir -p installed; ln -sf '{}' installed/blockraft", programs.blockraft.display()))?;
        site.run(&format!("blockraft secret --out {SECRET}"))?;
        Ok(site)
    }

    /// Sets the clock, and starts the stopped members. The first call installs three hosts.
    pub(super) fn start(&mut self, days_ago: u8) -> Result<()> {
        fs::write(self.directory.join("days-ago"), format!("{days_ago}\n"))?;
        if self.hosts.present.is_empty() {
            self.hosts.install(THREE)?;
        }
        self.hosts.present.values_mut().try_for_each(Host::start)?;
        until("the members are ready", || Ok(self.hosts.present.values().all(Host::is_ready)))
    }

    /// Stops the members with SIGTERM.
    pub(super) fn stop(&mut self) -> Result<()> {
        self.hosts.present.values_mut().try_for_each(Host::stop)
    }

    /// Waits until three members have applied the same entries.
    pub(super) fn await_replication(&self) -> Result<()> {
        until("the members are up to date", || {
            let lines = self.run("blockraft status --json || true")?;
            let reports = lines.lines().filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
            let applied: Vec<u64> = reports.filter_map(|report| report["applied"].as_u64()).collect();
            Ok(matches!(applied[..], [first, second, third] if first == second && second == third))
        })
    }

    /// The HTTP address that the owners use.
    pub(super) fn api(&self) -> Result<SocketAddr> {
        Ok(self.hosts.get(FIRST)?.api)
    }

    pub(super) fn export(&mut self, name: &str, value: &str) {
        self.variables.insert(name.to_owned(), value.to_owned());
    }

    /// Runs a line of the manual on the host that its prompt names, or on all hosts.
    pub(super) fn enter(&mut self, line: &str) -> Result<()> {
        let (prompt, command) = line.split_once(' ').context("a command has no prompt")?;
        let prompts: Vec<String> = match prompt.trim_end_matches(['$', '#']) {
            "all" => self.hosts.present.keys().cloned().collect(),
            prompt => vec![prompt.to_owned()],
        };
        let mut command = EXAMPLES.iter().fold(command.to_owned(), |line, (example, ours)| line.replace(example, ours));
        for (prompt, host) in &self.hosts.present {
            command = command.replace(&format!("{prompt}.example:4001"), &host.address.to_string());
        }
        for prompt in prompts {
            if let Some(arguments) = command.strip_prefix("systemctl ") {
                writeln!(&self.transcript, "{prompt}# {command}")?;
                self.hosts.systemctl(&prompt, arguments)?;
            } else {
                self.run_at(&prompt, &command)?;
            }
        }
        Ok(())
    }

    /// Like [`Self::run`], but on the host `prompt`, whose paths `command` writes as the manual does.
    pub(super) fn run_at(&self, prompt: &str, command: &str) -> Result<String> {
        let host = self.hosts.get(prompt)?;
        let command = command.replace("/var/lib/blockraft", &host.volume());
        let command = command.replace("/etc/blockraft/", &format!("{}/", host.directory));
        let is_foreign = ["/var/", "/etc/", ".example"].iter().any(|text| command.contains(text));
        ensure!(!is_foreign, "the drill has no replacement for a path or host in `{command}`");
        self.run_on(Some(host), &command)
    }

    /// Runs a shell command that must succeed, as a client of the first host, and returns its standard output.
    pub(super) fn run(&self, line: &str) -> Result<String> {
        self.run_on(self.hosts.present.get(FIRST), line)
    }

    fn run_on(&self, host: Option<&Host>, line: &str) -> Result<String> {
        let [output, errors] = ["stdout", "stderr"].map(|name| self.directory.join(name));
        let mut shell = self.shell(line)?;
        shell.envs(host.map(|host| ("BLOCKRAFT_CLIENT", format!("{}/client", host.volume()))));
        let child = shell.stdout(File::create(&output)?).stderr(File::create(&errors)?).spawn()?;
        let status = process::wait(child, TIMEOUT);
        let output = fs::read_to_string(output)?;
        let errors = fs::read_to_string(errors)?;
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

/// The time between the backup and the disaster.
pub(super) const DAYS: u8 = 10;

/// The host whose node the owners use.
const FIRST: &str = "db-1";

/// The manual's example values, and those of the drill. The hosts' paths and addresses are replaced too.
const EXAMPLES: &[(&str, &str)] = &[
    (" -o blockraft -g blockraft", ""),
    ("editor /etc/blockraft/blockraft.env", "systemctl edit blockraft"),
    ("/etc/blockraft-backup.key", "installed.key"),
    ("/var/backups/blockraft", "\"$target\""),
    ("s3://bucket/prefix", "\"$PWD/bucket\""),
    ("s3://mirror/prefix", "\"$PWD/mirror\""),
    ("20270102T195338Z-2fe5e88a", "\"$id\""),
    ("2027-01-01 05:20:10", "$time"),
    ("--take-over", "--take-over --wait 1"),
];
