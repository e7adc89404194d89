//! The files around the database.
//!
//! ```text
//! FORMAT      engine and version; named FORMAT.new until the other files are durable
//! watermark   the number of acknowledged transactions
//! log.redb    the database
//! ```
//!
//! A RocksDB log also has a `FORMAT` file, so each engine refuses the other's directory.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Seek, Write};
use std::path::Path;

use crate::error::OpenError;
use crate::record::{seal, unseal};

/// The lock on a log's directory.
#[derive(Debug)]
pub(crate) struct Directory(File);

impl Directory {
    /// Locks the directory. If it has no log yet, `create` makes the database at the given path.
    pub(crate) fn open(path: &Path, create: impl FnOnce(&Path) -> Result<(), OpenError>) -> Result<Self, OpenError> {
        fs::create_dir_all(path)?;
        let directory = Self(File::open(path)?);
        directory.0.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => OpenError::Locked,
            TryLockError::Error(error) => error.into(),
        })?;
        if !path.join(FORMAT).try_exists()? {
            check_unused(path)?;
            write_synced(&path.join(UNFINISHED), format!("{ENGINE}{VERSION}\n").as_bytes())?;
            directory.0.sync_all()?;
            write_synced(&path.join(WATERMARK), &Watermark::encode(0))?;
            File::create(path.join(DATABASE))?;
            create(&path.join(DATABASE))?;
            directory.0.sync_all()?;
            fs::rename(path.join(UNFINISHED), path.join(FORMAT))?;
        }
        let format = fs::read(path.join(FORMAT))?;
        match String::from_utf8_lossy(&format).trim_end().strip_prefix(ENGINE).map(str::parse) {
            Some(Ok(VERSION)) => {}
            Some(Ok(found)) if VERSION < found => return Err(OpenError::Newer { found }),
            _ => return Err(OpenError::Foreign),
        }
        // At every start, since the process that renamed the file may have been killed before these syncs.
        directory.0.sync_all()?;
        File::open(path.join(".."))?.sync_all()?;
        Ok(directory)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // A child process that is just starting holds a copy of the file, and would keep the lock.
        let _ = self.0.unlock();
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
const ENGINE: &str = "blockraft-log-redb ";
const VERSION: u32 = 1;
