//! A user of the command line, who reaches the nodes at other addresses than the configured ones.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use xtask::live::programs::Programs;
use xtask::live::wait;
use xtask::process;

use crate::bench::slow_links::passage::Trip;

/// A user's client credentials directory, with a directory for the transferred files.
#[derive(Debug)]
pub(crate) struct User {
    blockraft: PathBuf,
    dir: PathBuf,
}

/// Files, each put as a single block.
#[derive(Debug)]
pub(crate) struct Blocks {
    files: Vec<PathBuf>,
    bytes: u64,
}

impl User {
    /// Copies a client directory, and replaces the addresses of the members by `addresses`, in order.
    pub(crate) fn new(programs: &Programs, dir: &Path, client: &Path, addresses: &[SocketAddr]) -> Result<Self> {
        let user = Self { blockraft: programs.blockraft.clone(), dir: dir.to_owned() };
        let copy = user.client();
        fs::create_dir_all(&copy).context("can't make a client folder")?;
        for entry in fs::read_dir(client)? {
            let entry = entry?;
            fs::copy(entry.path(), copy.join(entry.file_name())).context("can't copy a client folder")?;
        }
        let mut text = fs::read_to_string(copy.join(FILE))?;
        for (old, new) in told_addresses(client)?.iter().zip(addresses) {
            text = text.replace(&quoted(*old), &quoted(*new));
        }
        fs::write(copy.join(FILE), text).context("can't write a client folder")?;
        Ok(user)
    }

    /// Writes `count` files of 2 MiB, with other content for another `seed`.
    pub(crate) fn write_blocks(&self, count: u16, seed: u64) -> Result<Blocks> {
        let files = (0..u64::from(count)).map(|number| {
            let words = (0..BLOCK_BYTES / 16).flat_map(|index| [(seed << 32) | number, index]);
            let file = self.dir.join(format!("block-{seed}-{number}"));
            fs::write(&file, words.flat_map(u64::to_le_bytes).collect::<Vec<u8>>()).context("can't write a block")?;
            Ok(file)
        });
        Ok(Blocks { files: files.collect::<Result<_>>()?, bytes: u64::from(count) * BLOCK_BYTES })
    }

    /// Puts a few bytes, as soon as the nodes listen and have a leader.
    pub(crate) fn begin(&self) -> Result<()> {
        let file = self.dir.join("first");
        fs::write(&file, "first")?;
        let mut last = None;
        let done = wait::until(START_TIME_MAX, || {
            let ran = self.run("put", ["--quiet".as_ref(), file.as_path()]);
            last = ran.map_or_else(|error| Some(format!("{error:#}")), |(_, failure)| failure);
            last.is_none().then_some(())
        });
        done.with_context(|| format!("the first put failed: {}", last.unwrap_or_default()))
    }

    /// Puts all blocks with a single command, and returns their CIDs in order.
    pub(crate) fn put(&self, blocks: &Blocks) -> Result<(Trip, Vec<String>)> {
        let begun = Instant::now();
        let arguments = [Path::new("--quiet")].into_iter().chain(blocks.files.iter().map(PathBuf::as_path));
        let (said, failure) = self.run("put", arguments)?;
        Ok((blocks.trip("put", begun, failure), said.lines().map(str::to_owned).collect()))
    }

    /// Gets all blocks with a single command, and compares the bytes.
    pub(crate) fn get(&self, blocks: &Blocks, cids: &[String]) -> Result<Trip> {
        let begun = Instant::now();
        let file = self.dir.join("got");
        let arguments =
            [Path::new("--force"), Path::new("--output"), &file].into_iter().chain(cids.iter().map(Path::new));
        let (_, failure) = self.run("get", arguments)?;
        let trip = blocks.trip("get", begun, failure);
        if trip.failure.is_none() && fs::read(&file)? != blocks.read()? {
            bail!("other bytes came back than were put");
        }
        Ok(trip)
    }

    /// Runs a command to its end. Returns the output, and an error message if the command failed.
    fn run<'a>(&self, name: &str, arguments: impl IntoIterator<Item = &'a Path>) -> Result<(String, Option<String>)> {
        let mut command = Command::new(&self.blockraft);
        command.arg(name).arg("--client").arg(self.client()).args(arguments);
        let (status, said, complaint) = process::outcome(command.stdin(Stdio::null()), COMMAND_TIME_MAX)?;
        let first = complaint.lines().next().unwrap_or("it said nothing");
        Ok((said, (!status.success()).then(|| format!("{status}: {first}"))))
    }

    fn client(&self) -> PathBuf {
        self.dir.join("client")
    }
}

impl Blocks {
    fn trip(&self, verb: &str, begun: Instant, failure: Option<String>) -> Trip {
        let count = self.files.len();
        let name = if count == 1 { format!("{verb} of 1 block") } else { format!("{verb} of {count} blocks") };
        Trip { name, bytes: self.bytes, time: begun.elapsed(), failure }
    }

    fn read(&self) -> Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for file in &self.files {
            bytes.extend(fs::read(file)?);
        }
        Ok(bytes)
    }
}

/// The addresses of the members in a client directory, in order.
pub(crate) fn told_addresses(client: &Path) -> Result<Vec<SocketAddr>> {
    let text = fs::read_to_string(client.join(FILE)).context("can't read a client folder")?;
    let file: toml::Table = text.parse().context("can't understand a client folder")?;
    let members = file.get("member").and_then(toml::Value::as_array).context("a client folder names no member")?;
    let address = |member: &toml::Value| member.get("address")?.as_str()?.parse::<SocketAddr>().ok();
    members.iter().map(|member| address(member).context("a member has no address")).collect()
}

fn quoted(address: SocketAddr) -> String {
    format!("\"{address}\"")
}

const FILE: &str = "client.toml";

/// The default size limit of a cluster for blocks.
const BLOCK_BYTES: u64 = 2 << 20;

/// The time limit for a command, longer than any command waits.
const COMMAND_TIME_MAX: Duration = Duration::from_secs(15 * 60);

/// How long nodes may take to listen and elect a leader, over any line.
const START_TIME_MAX: Duration = Duration::from_secs(60);
