//! Kubo's own command line, with an empty repository.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, bail};
pub(crate) use xtask::kubo::{LACKING, VERSION, install};
use xtask::live::daemon::Daemon;
use xtask::live::network::Network;
use xtask::process;

use crate::clients::script;

/// The program `ipfs`.
#[derive(Debug)]
pub(crate) struct Kubo {
    program: PathBuf,
    repository: PathBuf,
}

impl Kubo {
    /// Installs Kubo, and creates `repository`. `None` without micromamba.
    pub(crate) fn prepare(repository: &Path) -> Result<Option<Self>> {
        Self::prepare_with(repository, "test")
    }

    /// As [`prepare`](Self::prepare), with Kubo's `profiles`, separated by commas.
    pub(crate) fn prepare_with(repository: &Path, profiles: &str) -> Result<Option<Self>> {
        let Some(program) = install()? else { return Ok(None) };
        let kubo = Self { program, repository: repository.to_owned() };
        process::capture(kubo.offline().args(["init", "--empty-repo", "--profile", profiles]))?;
        Ok(Some(kubo))
    }

    /// Starts the daemon on the first host, offline, with the RPC at `api`.
    pub(crate) fn serve(&self, network: Network, api: SocketAddr) -> Result<Daemon> {
        process::capture(self.offline().args(["config", "Addresses.API", &multiaddress(api)]))?;
        process::capture(self.offline().args(["config", "--json", "AutoConf.Enabled", "false"]))?;
        self.daemon(network, &["--offline"])
    }

    /// Starts the daemon on the first host, as the repository's settings say.
    pub(crate) fn daemon(&self, network: Network, options: &[&str]) -> Result<Daemon> {
        let mut daemon = self.with_repository(network.command(0, &self.program));
        Daemon::start(daemon.arg("daemon").args(options), self.repository.join("daemon.log"))
    }

    /// `ipfs` by itself.
    pub(crate) fn offline(&self) -> Command {
        let mut command = self.command(&self.program);
        command.arg("--offline");
        command
    }

    /// `ipfs` as a client of the RPC at `api`.
    pub(crate) fn client_of(&self, api: SocketAddr) -> Command {
        let mut command = self.command(&self.program);
        command.arg(format!("--api={}", multiaddress(api)));
        command
    }

    /// A shell script that finds the program in `$IPFS`.
    pub(crate) fn shell(&self, script: &Path) -> Command {
        let mut command = self.command(Path::new("sh"));
        command.env("IPFS", &self.program).arg(script);
        command
    }

    /// A text for bash that finds the program in `$IPFS`, and the address of an RPC in `$API`.
    pub(crate) fn bash(&self, api: SocketAddr, text: &str) -> Command {
        let mut command = self.command(Path::new("bash"));
        command.env("IPFS", &self.program).env("API", multiaddress(api)).args(["-c", text]);
        command
    }

    fn command(&self, program: &Path) -> Command {
        self.with_repository(Command::new(program))
    }

    fn with_repository(&self, mut command: Command) -> Command {
        command.env("IPFS_PATH", &self.repository).env("IPFS_TELEMETRY", "off");
        command
    }
}

pub(crate) fn multiaddress(address: SocketAddr) -> String {
    format!("/ip4/{}/tcp/{}", address.ip(), address.port())
}

/// The output of a command that has to succeed in time.
pub(crate) fn output(command: Command) -> Result<String> {
    let ended = script::run(command, TIME_MAX, |_| {})?;
    if let Some(failure) = ended.failure {
        bail!("{failure}: {}", ended.output);
    }
    Ok(ended.output.trim().to_owned())
}

const TIME_MAX: Duration = Duration::from_secs(20 * 60);
