//! The commands of a user whose cluster has a bucket.

use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use xtask::live::daemon::Daemon;
use xtask::live::signal::isolated;
use xtask::live::wait;
use xtask::process;

use crate::s3::content::Content;
use crate::s3::server::{BUCKET, variables};

/// A client of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct Tenant {
    pub(crate) program: PathBuf,
    /// The client directory. Commands run inside.
    pub(crate) client: PathBuf,
    /// The S3 server whose keys all commands get.
    pub(crate) bucket: Option<SocketAddr>,
}

/// A part of `bucket status --json`.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct Status {
    folder: String,
    node: usize,
    backlog_blocks: u64,
    pub(crate) cold_bytes: u64,
    pub(crate) packs: u64,
    pub(crate) traffic: Traffic,
}

/// A node's counters since the start.
#[derive(Clone, Copy, Debug, Deserialize)]
pub(crate) struct Traffic {
    pub(crate) reads: u64,
    pub(crate) cold_reads: u64,
    pub(crate) failed_reads: u64,
    pub(crate) read_bytes: u64,
    pub(crate) evicted_bytes: u64,
}

impl Tenant {
    /// `blockraft` with the words of `line`.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = isolated(&self.program, &self.client);
        command.env("BLOCKRAFT_CLIENT", &self.client).args(line.split(' '));
        command.envs(self.bucket.into_iter().flat_map(variables));
        command
    }

    /// Starts the node in `data` with `settings`, and with the keys of this tenant.
    pub(crate) fn serve(&self, data: &Path, settings: &str, log: PathBuf) -> Result<Daemon> {
        fs::write(data.join("blockraft.toml"), settings).context("can't write settings")?;
        Daemon::start(self.command("serve --data").arg(data), log)
    }

    /// Runs a command that waits for the cluster's work without a limit of its own.
    pub(crate) fn work(&self, line: &str) -> Result<()> {
        let mut command = self.command(line);
        let status = process::wait(command.stdout(Stdio::null()).spawn()?, WORK_TIME_MAX);
        ensure!(status.with_context(|| format!("`blockraft {line}`"))?.success(), "`blockraft {line}` failed");
        Ok(())
    }

    /// Adds these blocks as one file, through a pipe. Returns the root.
    pub(crate) fn add(&self, content: &Content, mut blocks: Range<u64>) -> Result<String> {
        let mut child = self.command("add --quiet").stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let (mut input, output) = child.stdin.take().zip(child.stdout.take()).context("no pipes")?;
        let waiter = thread::spawn(|| process::wait(child, ADD_TIME_MAX));
        let written = blocks.try_for_each(|number| content.write(number, &mut input));
        drop(input);
        ensure!(waiter.join().ok().context("lost track of blockraft")??.success(), "`blockraft add` failed");
        Ok(written.and_then(|()| io::read_to_string(output))?.trim().to_owned())
    }

    pub(crate) fn attach(&self) -> Result<()> {
        process::capture(&mut self.command(&format!("bucket attach {}", target()))).map(drop)
    }

    /// The status at the node at `index`.
    pub(crate) fn status(&self, index: usize) -> Result<Status> {
        let text = process::capture(&mut self.command(&format!("bucket status --json --node {}", index + 1)))?;
        let status: Status = serde_json::from_str(&text).with_context(|| format!("can't understand {text}"))?;
        ensure!(status.node == index + 1, "node {} answered instead of node {}", status.node, index + 1);
        Ok(status)
    }

    /// The cluster's prefix in the bucket.
    pub(crate) fn prefix(&self) -> Result<String> {
        let Status { folder: dir, .. } = self.status(0)?;
        let key = dir.strip_prefix(&format!("s3://{BUCKET}/"));
        Ok(key.with_context(|| format!("{dir} isn't in the bucket"))?.to_owned())
    }

    /// Waits until all blocks are in packs.
    pub(crate) fn drain(&self) -> Result<Status> {
        let end = Instant::now() + WORK_TIME_MAX;
        loop {
            let status = self.status(0)?;
            if status.backlog_blocks == 0 {
                return Ok(status);
            }
            ensure!(Instant::now() < end, "the backlog stays: {status:?}");
            wait::pause(Duration::from_millis(500));
        }
    }
}

/// The address that clusters attach.
pub(crate) fn target() -> String {
    format!("s3://{BUCKET}/cold")
}

/// Gives the node in `data` the keys for the server at `endpoint`.
pub(crate) fn give_keys(data: &Path, endpoint: SocketAddr) -> Result<()> {
    let lines = variables(endpoint).map(|(name, value)| format!("{name}={value}\n"));
    fs::write(data.join("bucket.env"), lines.concat()).context("can't write bucket.env")
}

const ADD_TIME_MAX: Duration = Duration::from_secs(3_600);
const WORK_TIME_MAX: Duration = Duration::from_secs(300);
