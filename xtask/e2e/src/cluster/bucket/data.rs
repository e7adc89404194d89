//! The blocks of a run. The bytes follow from the seed and a number, and are never kept on a disk.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read as _;
use std::process::{Child, ExitStatus, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;
use xtask::process;

use crate::cluster::rng::SeededRng;
use crate::s3::content::{BLOCK_BYTES, Content};
use crate::s3::tenant::Tenant;

/// The blocks of a cluster, as its user knows them.
#[derive(Clone)]
pub(crate) struct Data {
    pub(crate) tenant: Tenant,
    /// The CIDs of the acknowledged blocks, by number.
    pub(crate) live: BTreeMap<u64, String>,
    content: Content,
}

/// A line of `put --json`.
#[derive(Debug, Deserialize)]
struct Put {
    offset: u64,
    cid: Option<String>,
    error: Option<String>,
}

/// The end of a `get` without wrong bytes and without "absent".
#[derive(Debug)]
pub(crate) enum Got {
    All,
    Failure(String),
}

impl Data {
    pub(crate) fn new(tenant: Tenant, seed: u64) -> Self {
        Self { tenant, live: BTreeMap::new(), content: Content::new(seed) }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.live.len() as u64 * BLOCK_BYTES
    }

    /// Puts the blocks with a single command, and fails unless all are acknowledged.
    pub(crate) fn put(&mut self, numbers: impl Iterator<Item = u64>) -> Result<()> {
        let errors = self.offer("", numbers)?;
        errors.first().map_or(Ok(()), |first| bail!("{} puts failed; the first: {first}", errors.len()))
    }

    /// Puts the blocks with a single command and further `flags`, and returns the errors.
    pub(crate) fn offer(&mut self, flags: &str, numbers: impl Iterator<Item = u64>) -> Result<Vec<String>> {
        let [lines, complaints] = ["put.out", "put.err"].map(|name| self.tenant.client.join(name));
        let mut command = self.tenant.command(format!("put --json --chunk {BLOCK_BYTES} {flags}").trim_end());
        command.stdin(Stdio::piped()).stdout(File::create(&lines)?).stderr(File::create(&complaints)?);
        let mut child = command.spawn().context("can't start blockraft")?;
        let mut input = child.stdin.take().expect("standard input was piped above");
        let (status, sent) = beside(child, || {
            let sent: Vec<u64> = numbers.take_while(|number| self.content.write(*number, &mut input).is_ok()).collect();
            drop(input);
            sent
        })?;
        let mut errors = Vec::new();
        let mut responses = 0;
        for line in fs::read_to_string(lines)?.lines() {
            let put: Put = serde_json::from_str(line).with_context(|| format!("can't understand {line}"))?;
            responses += 1;
            match (put.error, put.cid, sent.get((put.offset / BLOCK_BYTES) as usize)) {
                (None, Some(cid), Some(number)) => drop(self.live.insert(*number, cid)),
                (error, ..) => errors.push(error.unwrap_or_else(|| line.to_owned())),
            }
        }
        let is_explained = responses == sent.len() && status.success() == errors.is_empty();
        ensure!(is_explained, "`put` ended with {status}: {}", gist(&fs::read_to_string(complaints)?));
        Ok(errors)
    }

    /// Gets the blocks with further `flags`, and compares all bytes.
    pub(crate) fn get(&self, flags: &str, numbers: &[u64]) -> Result<Got> {
        for numbers in numbers.chunks(CIDS_PER_COMMAND) {
            let mut command = self.tenant.command(&format!("get {flags}"));
            let complaints = self.tenant.client.join("get.err");
            command.args(numbers.iter().map(|number| &self.live[number]));
            let mut child = command.stdout(Stdio::piped()).stderr(File::create(&complaints)?).spawn()?;
            let mut output = child.stdout.take().expect("standard output was piped above");
            let (status, compared) = beside(child, move || -> Result<usize> {
                let (mut got, mut wanted, mut count) = (vec![0; BLOCK_BYTES as usize], Vec::new(), 0);
                while output.read_exact(&mut got).is_ok() {
                    let number = *numbers.get(count).context("`get` wrote too many bytes")?;
                    wanted.clear();
                    self.content.write(number, &mut wanted)?;
                    ensure!(got == wanted, "wrong bytes for {}", self.live[&number]);
                    count += 1;
                }
                Ok(count)
            })?;
            let count = compared?;
            let said = fs::read_to_string(complaints)?;
            ensure!(!said.lines().any(|line| line.ends_with(": absent")), "a block is absent: {}", gist(&said));
            if !status.success() {
                return Ok(Got::Failure(gist(&said)));
            }
            ensure!(count == numbers.len(), "`get` wrote {count} of {} blocks", numbers.len());
        }
        Ok(Got::All)
    }

    /// Fails unless the node at `index` itself returns every byte of the first `count` blocks. Returns the cold reads.
    pub(crate) fn read_through(&self, index: usize, count: usize) -> Result<u64> {
        let node = index + 1;
        let numbers = self.live.keys().copied().take(count).collect::<Vec<_>>();
        let before = self.tenant.status(index)?.traffic;
        if let Got::Failure(said) = self.get(&format!("--node {node}"), &numbers)? {
            bail!("a read through node {node} failed: {said}");
        }
        // A client turns to another node after a failure.
        let after = self.tenant.status(index)?.traffic;
        let reads = after.reads - before.reads;
        let failed = after.failed_reads - before.failed_reads;
        ensure!(
            numbers.len() as u64 <= reads && failed == 0,
            "node {node} was asked for {reads} of {} blocks, and {failed} cold reads failed",
            numbers.len()
        );
        Ok(after.cold_reads - before.cold_reads)
    }

    /// Fails unless `has` finds all blocks.
    pub(crate) fn find_all(&self) -> Result<()> {
        self.tell("has", &self.live.values().cloned().collect::<Vec<_>>(), "  present")
    }

    pub(crate) fn delete(&mut self, numbers: &[u64]) -> Result<()> {
        let cids: Vec<String> = numbers.iter().filter_map(|number| self.live.remove(number)).collect();
        self.tell("rm", &cids, "  deleted")
    }

    /// Deletes a random half of the blocks, and puts as many new blocks.
    pub(crate) fn replace_half(&mut self, rng: &mut SeededRng, fresh: &mut impl Iterator<Item = u64>) -> Result<()> {
        let mut numbers: Vec<u64> = self.live.keys().copied().collect();
        let half = numbers.len() / 2;
        let chosen: Vec<u64> =
            (0..half).map(|_| numbers.swap_remove(rng.below(numbers.len() as u64) as usize)).collect();
        self.delete(&chosen)?;
        self.put(fresh.take(half))
    }

    /// Runs `command` for the CIDs, and expects the same response for all.
    fn tell(&self, command: &str, cids: &[String], response: &str) -> Result<()> {
        for cids in cids.chunks(CIDS_PER_COMMAND) {
            let output = self.tenant.command(command).args(cids).output().context("can't start blockraft")?;
            let [lines, said] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
            let other = lines.lines().find(|line| !line.ends_with(response));
            let is_expected = output.status.success() && other.is_none() && lines.lines().count() == cids.len();
            ensure!(is_expected, "`{command}` ended with {}: {} {}", output.status, other.unwrap_or(""), gist(&said));
        }
        Ok(())
    }
}

/// Does `work` with the pipes of `child`, and waits for the end. The time limit also ends a stuck pipe.
fn beside<T>(child: Child, work: impl FnOnce() -> T) -> Result<(ExitStatus, T)> {
    let waiter = thread::spawn(|| process::wait(child, COMMAND_TIME_MAX));
    let result = work();
    Ok((waiter.join().ok().context("lost track of blockraft")??, result))
}

fn gist(complaints: &str) -> String {
    complaints.lines().take(3).collect::<Vec<_>>().join("; ")
}

const CIDS_PER_COMMAND: usize = 4_096;
const COMMAND_TIME_MAX: Duration = Duration::from_secs(1_200);
