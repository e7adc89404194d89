//! Installs the Debian package in an empty Debian system, runs a node there, removes the package, and looks what is left.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};

use crate::apt;
use crate::live::daemon::Daemon;
use crate::process;

/// Fails if the package can't be installed, its program doesn't serve, or removing the package leaves more than data.
pub(crate) fn install_and_remove(package: &Path, scratch: &Path) -> Result<()> {
    let started = Instant::now();
    let root = Root::make(scratch.join("root"))?;
    println!("Made an empty Debian system in {} s.", started.elapsed().as_secs());
    let before = root.files()?;
    fs::copy(package, root.path.join("blockraft.deb")).context("can't copy the package")?;
    root.run(&["dpkg", "--install", "/blockraft.deb"])?;
    fs::remove_file(root.path.join("blockraft.deb"))?;
    root.run(&["blockraft", "serve", "--help"])?;
    put_and_get(&root)?;

    root.run(&["dpkg", "--remove", "blockraft"])?;
    let left: BTreeSet<PathBuf> = root.files()?.difference(&before).cloned().collect();
    let (data, others): (Vec<&PathBuf>, Vec<&PathBuf>) = left.iter().partition(|path| path.starts_with(DATA));
    println!("Removing the package left {} files and folders below /{DATA}.", data.len());
    ensure!(!data.is_empty(), "removing the package removed the blocks");
    ensure!(others.is_empty(), "removing the package left {others:?}");

    let said = root.run(&["dpkg", "--purge", "blockraft"])?;
    ensure!(said.contains(DATA), "purging the package doesn't say that data is left: {said}");
    ensure!(root.path.join(DATA).join("node").is_dir(), "purging the package removed the blocks");
    println!("Checked the package in {} s.", started.elapsed().as_secs());
    Ok(())
}

/// Runs a single node as the package's user, on a free port of loopback.
fn put_and_get(root: &Root) -> Result<()> {
    let mut serve = root.command(&["blockraft", "serve", "--data", NODE, "--new", "--listen", "127.0.0.1:0", "--json"]);
    let mut node = Daemon::spawn(serve.stdout(Stdio::piped()))?;
    let mut announced = String::new();
    let output = node.child.stdout.take().context("standard output was piped above")?;
    BufReader::new(output).read_line(&mut announced)?;
    ensure!(announced.contains("serving"), "the node ended before it served");

    let client = format!("{NODE}/client");
    let mut put = root.command(&["blockraft", "put", "--quiet", "--client", &client]);
    let mut put = put.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().context("can't start a put")?;
    put.stdin.take().context("standard input was piped above")?.write_all(BLOCK)?;
    let put = put.wait_with_output()?;
    ensure!(put.status.success(), "a put ended with {}", put.status);
    let cid = String::from_utf8(put.stdout)?;
    let got = root.command(&["blockraft", "get", "--client", &client, cid.trim()]).output()?;
    ensure!(got.stdout == BLOCK, "a get of {} gave other bytes", cid.trim());

    let ended = node.stop()?;
    ensure!(ended.success(), "the node ended with {ended}");
    println!("A node of the package kept the block {}.", cid.trim());
    Ok(())
}

/// An empty Debian system in a directory.
struct Root {
    path: PathBuf,
}

impl Root {
    fn make(path: PathBuf) -> Result<Self> {
        let is_root = process::capture(Command::new("id").arg("-u"))?.trim() == "0";
        ensure!(is_root, "only root can install a package in another root folder");
        if !process::exists("debootstrap") {
            ensure!(apt::install_as_root("debootstrap"), "debootstrap is missing; try: apt-get install debootstrap");
        }
        let mut debootstrap = Command::new("debootstrap");
        debootstrap.args(["--variant=minbase", &codename()?]).arg(&path).arg(MIRROR).stdout(Stdio::null());
        process::run(&mut debootstrap, DEBOOTSTRAP_TIME_MAX)?;
        Ok(Self { path })
    }

    /// A command inside, as the package's user if the program is the package's.
    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new("chroot");
        if words.first() == Some(&"blockraft") {
            command.arg("--userspec=blockraft:blockraft");
        }
        command.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin").env("DEBIAN_FRONTEND", "noninteractive");
        command.arg(&self.path).args(words);
        command
    }

    fn run(&self, words: &[&str]) -> Result<String> {
        let said = process::capture(&mut self.command(words))?;
        println!("$ {}\n{}", words.join(" "), said.trim_end());
        Ok(said)
    }

    /// All paths inside, relative to the root, but for the system's own books.
    fn files(&self) -> Result<BTreeSet<PathBuf>> {
        let mut files = BTreeSet::new();
        let mut dirs = vec![self.path.clone()];
        while let Some(dir) = dirs.pop() {
            for entry in fs::read_dir(&dir).with_context(|| format!("can't read {}", dir.display()))? {
                let entry = entry?;
                let path = entry.path().strip_prefix(&self.path)?.to_owned();
                if BOOKS.iter().any(|book| path.starts_with(book)) {
                    continue;
                }
                if entry.file_type()?.is_dir() {
                    dirs.push(entry.path());
                }
                files.insert(path);
            }
        }
        Ok(files)
    }
}

/// The name of this machine's Debian release: the program needs a C library that is at least as new.
fn codename() -> Result<String> {
    let release = fs::read_to_string("/etc/os-release").context("can't tell the release of this system")?;
    let field =
        |name: &str| release.lines().find_map(|line| line.strip_prefix(name)).map(|value| value.trim_matches('"'));
    match (field("ID="), field("VERSION_CODENAME=")) {
        (Some("debian"), Some(codename)) => Ok(codename.to_owned()),
        (system, _) => bail!("the check needs a Debian machine, and this one has {}", system.unwrap_or("no name")),
    }
}

const MIRROR: &str = "http://deb.debian.org/debian";

/// The directory that the package leaves.
const DATA: &str = "var/lib/blockraft";

const NODE: &str = "/var/lib/blockraft/node";

/// Books that the system keeps about packages and users, and directories that no package fills.
const BOOKS: &[&str] = &[
    "var/lib/dpkg",
    "var/log",
    "var/cache",
    "etc/shadow-",
    "etc/gshadow-",
    "etc/passwd-",
    "etc/group-",
    "proc",
    "sys",
    "dev",
    "run",
];

const BLOCK: &[u8] = b"a block in an empty system\n";

const DEBOOTSTRAP_TIME_MAX: Duration = Duration::from_secs(10 * 60);
