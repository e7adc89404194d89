//! A background process, such as a node or a server of another system.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::live::signal::{self, Signal};
use crate::live::wait;

/// Killed when dropped.
#[derive(Debug)]
pub struct Daemon {
    pub child: Child,
    log: Option<PathBuf>,
    is_released: bool,
}

impl Daemon {
    /// Starts `command` with its own choice of input and output.
    pub fn spawn(command: &mut Command) -> Result<Self> {
        let child = command.spawn().with_context(|| format!("can't start {command:?}"))?;
        Ok(Self { child, log: None, is_released: false })
    }

    /// Starts `command` without input, and with all output in the file `log`.
    pub fn start(command: &mut Command, log: impl AsRef<Path>) -> Result<Self> {
        let log = log.as_ref();
        let file = File::create(log).with_context(|| format!("can't create {}", log.display()))?;
        let mut daemon = Self::spawn(command.stdin(Stdio::null()).stdout(file.try_clone()?).stderr(file))?;
        daemon.log = Some(log.to_owned());
        Ok(daemon)
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    pub fn signal(&self, signal: Signal) -> Result<()> {
        signal::send(signal, self.id())
    }

    /// Waits until `ready`, which gets the log so far, has a result. Fails at once if the process exits.
    pub fn until<T>(&mut self, mut ready: impl FnMut(&str) -> Option<T>) -> Result<T> {
        let log = self.log.clone().unwrap_or_default();
        let output = || fs::read_to_string(&log).unwrap_or_default();
        let found =
            wait::until(TIMEOUT, || if self.ended().is_some() { Some(None) } else { ready(&output()).map(Some) });
        found.flatten().with_context(|| format!("a process didn't get ready; {}:\n{}", log.display(), output()))
    }

    /// Reads the piped standard output up to the line with `text`. The pipe stays open, but later output may be lost.
    pub fn read_until(&mut self, text: &str) -> Result<String> {
        let mut stdout = BufReader::new(self.child.stdout.as_mut().context("standard output is not a pipe")?);
        let mut printed = String::new();
        while !printed.contains(text) {
            ensure!(stdout.read_line(&mut printed)? > 0, "a process exited before it printed {text:?}: {printed}");
        }
        Ok(printed)
    }

    /// The exit status, if the process has exited.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().ok()?
    }

    /// Waits for the exit; `None` after `limit`.
    pub fn end(&mut self, limit: Duration) -> Option<ExitStatus> {
        wait::until(limit, || self.ended())
    }

    /// Sends SIGTERM, and waits for the exit.
    pub fn stop(mut self) -> Result<ExitStatus> {
        self.signal(Signal::Terminate)?;
        self.end(TIMEOUT).context("a process doesn't stop")
    }

    /// Sends SIGKILL, and waits for the exit.
    pub fn kill(&mut self) {
        let _may_have_exited = (self.child.kill(), self.child.wait());
    }

    /// Leaves the process running, and returns its id.
    pub fn release(mut self) -> u32 {
        self.is_released = true;
        self.id()
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        if !self.is_released {
            self.kill();
        }
    }
}

const TIMEOUT: Duration = Duration::from_secs(90);
