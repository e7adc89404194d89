//! Trees and files for uploads, with the CIDs that Kubo gives by itself.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io::{self, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};

use crate::clients::kubo::{Kubo, output};

/// A tree or a file.
#[derive(Debug)]
pub(crate) struct Sample {
    pub(crate) path: PathBuf,
    pub(crate) files: u64,
    pub(crate) bytes: u64,
    pub(crate) cid: String,
}

impl Sample {
    pub(crate) fn of(kubo: &Kubo, path: &Path) -> Result<Self> {
        let path = path.canonicalize().with_context(|| format!("can't find {}", path.display()))?;
        let mut files = 0;
        let mut bytes = 0;
        let mut pending = vec![path.clone()];
        while let Some(next) = pending.pop() {
            let unreadable = || format!("can't read {}", next.display());
            let found = next.symlink_metadata().with_context(unreadable)?;
            if found.is_dir() {
                for entry in fs::read_dir(&next).with_context(unreadable)? {
                    pending.push(entry?.path());
                }
            } else {
                (files, bytes) = (files + 1, bytes + found.len());
            }
        }
        ensure!(bytes >= 1 << 20, "{} has less than 1 MiB, too little for a kill in mid-upload", path.display());
        let mut hash = kubo.offline();
        hash.args(ADD).arg("--only-hash").arg(&path);
        let cid = output(hash).context("Kubo can't hash by itself")?;
        println!("{}: {files} files, {bytes} bytes, {cid}", path.display());
        Ok(Self { path, files, bytes, cid })
    }

    /// The sources of all crates that cargo has fetched.
    pub(crate) fn crate_sources(kubo: &Kubo) -> Result<Self> {
        let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
        let home = home.or_else(|| Some(std::env::home_dir()?.join(".cargo"))).context("no home; use --tree")?;
        let tree = Self::of(kubo, &home.join("registry/src"))?;
        ensure!(tree.files >= FILES_MIN, "cargo's sources have fewer than {FILES_MIN} files; use --tree");
        Ok(tree)
    }

    /// Creates a few hundred files, with odd names among them.
    pub(crate) fn small_tree(kubo: &Kubo, path: &Path) -> Result<Self> {
        fs::create_dir_all(path.join("empty"))?;
        for name in [&b"plain"[..], b".hidden/a b+c%41", b"\xe9t\xe9"] {
            let dir = path.join(OsStr::from_bytes(name));
            fs::create_dir_all(&dir)?;
            write_random(&dir.join(OsStr::from_bytes(b"caf\xe9")), 1)?;
            (0..100).try_for_each(|number| write_random(&dir.join(number.to_string()), number * 1500))?;
        }
        Self::of(kubo, path)
    }

    pub(crate) fn random_file(kubo: &Kubo, path: &Path, mib: u32) -> Result<Self> {
        write_random(path, u64::from(mib) << 20)?;
        Self::of(kubo, path)
    }
}

pub(crate) fn write_random(path: &Path, bytes: u64) -> Result<()> {
    let mut random = File::open("/dev/urandom")?.take(bytes);
    let written = File::create(path).and_then(|mut file| io::copy(&mut random, &mut file));
    written.map(drop).with_context(|| format!("can't write {}", path.display()))
}

/// The arguments of `ipfs` for adding a sample.
pub(crate) const ADD: [&str; 4] = ["add", "--quieter", "--recursive", "--hidden"];

const FILES_MIN: u64 = 10_000;
