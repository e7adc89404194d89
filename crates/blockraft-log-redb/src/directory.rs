//! The files around the database.
//!
//! ```text
//! FORMAT      engine and version; named FORMAT.new until the other files are durable
//! FORMAT.next replaces FORMAT when the version is raised; ignored if a crash leaves it behind
//! watermark   the number of acknowledged transactions
//! log.redb    the database
//! ```
//!
//! A RocksDB log also has a `FORMAT` file, so each engine refuses the other's directory.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::path::{self, Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use crate::error::OpenError;
use crate::record::{seal, unseal};

/// The lock on a log's directory, and its format version.
#[derive(Debug)]
pub(crate) struct Directory {
    file: File,
    path: PathBuf,
    allows_pieces: AtomicBool,
}

impl Directory {
    /// Locks the directory. If it has no log yet, `create` makes the database at the given path.
    pub(crate) fn open(path: &Path, create: impl FnOnce(&Path) -> Result<(), OpenError>) -> Result<Self, OpenError> {
        fs::create_dir_all(path)?;
        let directory = Self { file: File::open(path)?, path: path::absolute(path)?, allows_pieces: false.into() };
        directory.file.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => OpenError::Locked,
            TryLockError::Error(error) => error.into(),
        })?;
        if !path.join(FORMAT).try_exists()? {
            check_unused(path)?;
            write_synced(&path.join(UNFINISHED), format!("{ENGINE}{FIRST_VERSION}\n").as_bytes())?;
            directory.file.sync_all()?;
            write_synced(&path.join(WATERMARK), &Watermark::encode(0))?;
            File::create(path.join(DATABASE))?;
            create(&path.join(DATABASE))?;
            directory.file.sync_all()?;
            fs::rename(path.join(UNFINISHED), path.join(FORMAT))?;
        }
        let format = fs::read(path.join(FORMAT))?;
        match String::from_utf8_lossy(&format).trim_end().strip_prefix(ENGINE).map(str::parse) {
            Some(Ok(FIRST_VERSION)) => {}
            Some(Ok(PIECES_VERSION)) => directory.allows_pieces.store(true, Ordering::Relaxed),
            Some(Ok(found)) if PIECES_VERSION < found => return Err(OpenError::Newer { found }),
            _ => return Err(OpenError::Foreign),
        }
        // At every start, since the process that renamed the file may have been killed before these syncs.
        directory.file.sync_all()?;
        File::open(path.join(".."))?.sync_all()?;
        Ok(directory)
    }

    pub(crate) fn allows_pieces(&self) -> bool {
        self.allows_pieces.load(Ordering::Relaxed)
    }

    /// Raises the format durably, unless it is raised already. From then on, earlier releases refuse the log.
    pub(crate) fn allow_pieces(&self) -> io::Result<()> {
        if !self.allows_pieces() {
            // Not `UNFINISHED`: beside that file, a log that has lost `FORMAT` would be created again.
            write_synced(&self.path.join(RAISED), format!("{ENGINE}{PIECES_VERSION}\n").as_bytes())?;
            fs::rename(self.path.join(RAISED), self.path.join(FORMAT))?;
            self.file.sync_all()?;
            self.allows_pieces.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // A child process that is just starting holds a copy of the file, and would keep the lock.
        let _ = self.file.unlock();
    }
}

/// Accepts an empty directory, and the remains of an interrupted creation.
fn check_unused(path: &Path) -> Result<(), OpenError> {
    let was_interrupted = path.join(UNFINISHED).try_exists()?;
    for entry in fs::read_dir(path)? {
        match entry?.file_name().to_str() {
            Some("lost+found") => {}
            Some(UNFINISHED | WATERMARK | DATABASE) if was_interrupted => {}
            _ => return Err(OpenError::Foreign),
        }
    }
    Ok(())
}

fn write_synced(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(path)?;
    file.write_all(bytes)?;
    file.sync_all()
}

/// A lower limit for the number of transactions in the database. It has a fixed length within one sector.
#[derive(Debug)]
pub(crate) struct Watermark(File);

impl Watermark {
    pub(crate) fn open(directory: &Path) -> Result<(Self, u64), OpenError> {
        let mut file = File::options().read(true).write(true).open(directory.join(WATERMARK)).map_err(OpenError::of)?;
        let mut bytes = Self::encode(0);
        file.read_exact(&mut bytes).map_err(OpenError::of)?;
        let (count, _) = unseal(&bytes).ok_or_else(|| OpenError::Damaged("the watermark is corrupt".into()))?;
        Ok((Self(file), u64::from_le_bytes(count)))
    }

    pub(crate) fn raise(&mut self, transactions: u64) -> io::Result<()> {
        self.0.rewind()?;
        self.0.write_all(&Self::encode(transactions))
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn encode(transactions: u64) -> Vec<u8> {
        seal(&transactions.to_le_bytes(), &[])
    }
}

pub(crate) const DATABASE: &str = "log.redb";
const WATERMARK: &str = "watermark";
const FORMAT: &str = "FORMAT";
const UNFINISHED: &str = "FORMAT.new";
const RAISED: &str = "FORMAT.next";
const ENGINE: &str = "blockraft-log-redb ";
const FIRST_VERSION: u32 = 1;
const PIECES_VERSION: u32 = 2;
