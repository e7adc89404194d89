//! Signals to processes by id, and children that die with their parent.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};

use crate::process;

/// A signal, by the name that `kill` knows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// Stop gracefully.
    Terminate,
    /// Ctrl-C.
    Interrupt,
    /// SIGHUP.
    Hangup,
    /// End at once.
    Kill,
    /// Pause.
    Stop,
    /// Resume.
    Continue,
}

/// Sends `signal` to process `id`.
pub fn send(signal: Signal, id: u32) -> Result<()> {
    let name = match signal {
        Signal::Terminate => "-TERM",
        Signal::Interrupt => "-INT",
        Signal::Hangup => "-HUP",
        Signal::Kill => "-KILL",
        Signal::Stop => "-STOP",
        Signal::Continue => "-CONT",
    };
    let status = Command::new("kill").args([name, &id.to_string()]).stderr(Stdio::null()).status();
    if !status.context("can't start kill")?.success() {
        bail!("process {id} took no {signal:?}");
    }
    Ok(())
}

/// A command that the kernel kills at any end of the spawning thread. Without `setpriv` (part of util-linux), only an
/// orderly end of this process ends the command.
pub fn bound_to_parent(program: &Path) -> Command {
    if process::exists("setpriv") {
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL"]).arg(program);
        return command;
    }
    Command::new(program)
}

/// A command in `dir` without the caller's variables, which may name other servers and clusters.
pub fn isolated(program: &Path, dir: &Path) -> Command {
    let mut command = bound_to_parent(program);
    command.current_dir(dir).stdin(Stdio::null()).env_clear().env("HOME", dir);
    command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command
}
