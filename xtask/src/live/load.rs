//! A running `blockraft-load`, and its events.

use std::ffi::OsStr;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::live::daemon::Daemon;
use crate::live::event::Event;
use crate::live::signal;

/// The load generator for a cluster.
#[derive(Clone, Debug)]
pub struct Loader {
    pub program: PathBuf,
    /// The cluster's directory.
    pub cluster: PathBuf,
}

/// A running command, killed when dropped.
#[derive(Debug)]
pub struct Run {
    name: String,
    process: Daemon,
    events: Receiver<Event>,
    complaints: JoinHandle<String>,
}

impl Loader {
    /// Starts `command` on the cluster.
    pub fn start<A: AsRef<OsStr>>(&self, command: &str, arguments: impl IntoIterator<Item = A>) -> Result<Run> {
        let cluster = [OsStr::new("--cluster"), self.cluster.as_os_str()].map(ToOwned::to_owned);
        let arguments = arguments.into_iter().map(|argument| argument.as_ref().to_owned());
        Run::start(&self.program, command, cluster.into_iter().chain(arguments))
    }

    /// Runs `command` on the cluster and returns all its events.
    pub fn run<A: AsRef<OsStr>>(
        &self,
        command: &str,
        arguments: impl IntoIterator<Item = A>,
        limit: Duration,
    ) -> Result<Vec<Event>> {
        self.start(command, arguments)?.finish(limit)
    }
}

impl Run {
    /// Starts the load generator with `command`, for a cluster or not.
    pub fn start<A: AsRef<OsStr>>(
        program: &Path,
        command: &str,
        arguments: impl IntoIterator<Item = A>,
    ) -> Result<Self> {
        let mut process = signal::bound_to_parent(program);
        process.arg(command).args(arguments);
        process.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = Daemon::spawn(&mut process)?;
        let output = process.child.stdout.take().expect("standard output was piped above");
        let mut errors = process.child.stderr.take().expect("standard error was piped above");
        let (told, events) = mpsc::channel();
        thread::spawn(move || {
            let lines = BufReader::new(output).lines().map_while(Result::ok);
            for event in lines.filter_map(|line| serde_json::from_str(&line).ok()) {
                if told.send(event).is_err() {
                    return;
                }
            }
        });
        let complaints = thread::spawn(move || {
            let mut text = String::new();
            let _ = errors.read_to_string(&mut text);
            text
        });
        Ok(Self { name: command.to_owned(), process, events, complaints })
    }

    /// The process id.
    pub fn id(&self) -> u32 {
        self.process.id()
    }

    /// Waits for the next event, for at most `limit`.
    pub fn next(&self, limit: Duration) -> Next {
        match self.events.recv_timeout(limit) {
            Ok(event) => Next::Event(event),
            Err(RecvTimeoutError::Timeout) => Next::Silence,
            Err(RecvTimeoutError::Disconnected) => Next::End,
        }
    }

    /// Waits for the end and returns the remaining events; fails if the command failed.
    pub fn finish(mut self, limit: Duration) -> Result<Vec<Event>> {
        let mut events = Vec::new();
        let end = std::time::Instant::now() + limit;
        loop {
            match self.events.recv_timeout(end.saturating_duration_since(std::time::Instant::now())) {
                Ok(event) => events.push(event),
                Err(RecvTimeoutError::Disconnected) => break,
                Err(RecvTimeoutError::Timeout) => bail!("`{}` took longer than {} s", self.name, limit.as_secs()),
            }
        }
        let status = self.process.child.wait().context("lost track of the load generator")?;
        if !status.success() {
            let complaints = self.complaints.join().unwrap_or_default();
            bail!("`{}` failed: {}", self.name, complaints.trim().trim_start_matches("error: "));
        }
        Ok(events)
    }
}

/// The result of waiting for an event.
#[derive(Clone, Debug, PartialEq)]
pub enum Next {
    Event(Event),
    Silence,
    End,
}
