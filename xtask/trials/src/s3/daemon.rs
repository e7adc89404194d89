//! A process in the background, with its output in a file.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result};
use xtask::live::signal::{self, Signal};
use xtask::live::wait;

/// A command in `folder` without the caller's variables, which may name other servers and clusters.
pub(crate) fn isolated(program: &Path, folder: &Path) -> Command {
    let mut command = signal::bound_to_parent(program);
    command.current_dir(folder).stdin(Stdio::null()).env_clear().env("HOME", folder);
    command.envs(std::env::var_os("PATH").map(|path| ("PATH", path)));
    command
}

/// Killed when dropped.
pub(crate) struct Daemon {
    child: Child,
    log: PathBuf,
}

impl Daemon {
    pub(crate) fn start(command: &mut Command, log: PathBuf) -> Result<Self> {
        let file = File::create(&log).with_context(|| format!("can't create {}", log.display()))?;
        command.stdout(file.try_clone()?).stderr(file);
        Ok(Self { child: command.spawn().with_context(|| format!("can't start {command:?}"))?, log })
    }

    pub(crate) fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends SIGTERM, and waits for the end.
    pub(crate) fn stop(mut self) -> Result<()> {
        signal::send(Signal::Terminate, self.id())?;
        wait::until(PATIENCE, || self.child.try_wait().ok()?).map(drop).context("a process doesn't stop")
    }

    /// Waits until `ready`, which gets the output so far, has a result. Fails at once if the process ends.
    pub(crate) fn until<T>(&mut self, mut ready: impl FnMut(&str) -> Option<T>) -> Result<T> {
        let output = || fs::read_to_string(&self.log).unwrap_or_default();
        let found = wait::until(PATIENCE, || match self.child.try_wait() {
            Ok(None) => ready(&output()).map(Some),
            _ => Some(None),
        });
        found.flatten().with_context(|| format!("a process didn't get ready; {}:\n{}", self.log.display(), output()))
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // The process may have ended before.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

const PATIENCE: Duration = Duration::from_secs(90);
