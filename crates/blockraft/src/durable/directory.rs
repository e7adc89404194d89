//! Inspects a durable member's directory, and writes its record. All methods block.

use core::fmt;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read};
use std::path::{self, Path, PathBuf};

use blockraft_platform::{LockFile, durable_file, sync_with_ancestors};
use blockraft_raft::internal::{LOCK, LOG, failed, has_group, lost};
use blockraft_raft::{Error, ErrorKind};

use crate::durable::record::{DecodeError, MemberRecord};

pub(crate) struct MemberDirectory(PathBuf);

/// How far the creation of a member has come. Either `create` and `join` accept a stage, or `open` does.
pub(crate) enum CreationStage {
    NotBegun,
    /// The first start hasn't succeeded, and the member has no group. It has a record once its store and table exist.
    Unfinished(Option<MemberRecord>),
    /// The member got its group during a first start that was interrupted afterwards.
    Unconfirmed(MemberRecord),
    Finished(MemberRecord),
}

impl MemberDirectory {
    pub(crate) fn new(path: &Path) -> Result<Self, Error> {
        path::absolute(path).map(Self).map_err(|error| ErrorKind::Invalid.because(format_args!("{path:?}"), &error))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn has_member(&self) -> Result<bool, Error> {
        Ok(matches!(self.stage()?, CreationStage::Unconfirmed(_) | CreationStage::Finished(_)))
    }

    pub(crate) fn stage(&self) -> Result<CreationStage, Error> {
        if let Some(bytes) = self.read(RECORD)? {
            return self.decode(RECORD, &bytes).map(CreationStage::Finished);
        }
        let Some(bytes) = self.read(UNFINISHED)? else { return Ok(CreationStage::NotBegun) };
        if bytes.is_empty() {
            return Ok(CreationStage::Unfinished(None));
        }
        let record = self.decode(UNFINISHED, &bytes)?;
        match self.read_has_group()? {
            Some(true) => Ok(CreationStage::Unconfirmed(record)),
            Some(false) | None => Ok(CreationStage::Unfinished(Some(record))),
        }
    }

    /// Whether the member has a group. Fails if its identity or its log is missing.
    pub(crate) fn has_group(&self) -> Result<bool, Error> {
        let has_group = self.read_has_group()?.ok_or_else(|| lost(self, "the file `identity` is missing"))?;
        if self.has_content(LOG)? { Ok(has_group) } else { Err(self.lacks(LOG)) }
    }

    fn read_has_group(&self) -> Result<Option<bool>, Error> {
        if_found(has_group(&self.0)).map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData => lost(self, error),
            _ => self.unreadable()(error),
        })
    }

    pub(crate) fn lacks(&self, name: &str) -> Error {
        lost(self, format_args!("`{name}` is missing or empty: mount its volume, if it has its own"))
    }

    /// Whether `name` is a file or a directory that isn't empty. A fresh volume counts as empty.
    pub(crate) fn has_content(&self, name: &str) -> Result<bool, Error> {
        let path = self.0.join(name);
        match if_found(fs::metadata(&path)).map_err(self.unreadable())? {
            Some(metadata) if metadata.is_dir() => Ok(!entries(&path).map_err(self.unreadable())?.is_empty()),
            Some(metadata) => Ok(metadata.len() > 0),
            None => Ok(false),
        }
    }

    /// Returns the name of an entry that keeps a new member out of a directory that has no record.
    pub(crate) fn foreign_entry(&self) -> Result<Option<String>, Error> {
        for name in if_found(entries(&self.0)).map_err(self.unreadable())?.unwrap_or_default() {
            let is_accepted = match name.as_str() {
                LOCK | STORE | TEMPORARY => true,
                // These may be mount points.
                LOG | TABLE => !self.has_content(&name)?,
                _ => false,
            };
            if !is_accepted {
                return Ok(Some(name));
            }
        }
        Ok(None)
    }

    pub(crate) fn create(&self) -> Result<(), Error> {
        fs::create_dir_all(&self.0).and_then(|()| sync_with_ancestors(&self.0)).map_err(self.unwritable())
    }

    /// Takes the lock that a running member holds. Release it before the member starts.
    pub(crate) fn lock(&self) -> Result<Option<LockFile>, Error> {
        LockFile::exclusive(&self.0.join(LOCK)).map_err(|error| match error {
            TryLockError::WouldBlock => {
                ErrorKind::Invalid.saying(format_args!("a running member uses {self}: shut it down first"))
            }
            TryLockError::Error(error) => self.unwritable()(error),
        })
    }

    /// Marks the directory, so that a repeated creation accepts the files of this one.
    pub(crate) fn begin_creation(&self, record: Option<&MemberRecord>) -> Result<(), Error> {
        self.write(UNFINISHED, &record.map(MemberRecord::encode).unwrap_or_default())
    }

    pub(crate) fn finish_creation(&self) -> Result<(), Error> {
        durable_file::rename(&self.0.join(UNFINISHED), &self.0.join(RECORD)).map_err(self.unwritable())
    }

    pub(crate) fn replace_record(&self, record: &MemberRecord) -> Result<(), Error> {
        self.write(RECORD, &record.encode())
    }

    fn write(&self, name: &str, text: &str) -> Result<(), Error> {
        durable_file::replace_with(&self.0.join(name), text.as_bytes(), &self.0.join(TEMPORARY), File::create)
            .map_err(self.unwritable())
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, Error> {
        let mut bytes = Vec::new();
        let read = File::open(self.0.join(name)).and_then(|file| file.take(RECORD_BYTES_MAX).read_to_end(&mut bytes));
        if_found(read.map(|_| bytes)).map_err(self.unreadable())
    }

    fn decode(&self, name: &str, bytes: &[u8]) -> Result<MemberRecord, Error> {
        MemberRecord::decode(bytes).map_err(|error| match error {
            DecodeError::Damaged => lost(self, format_args!("the file `{name}` is damaged, or was edited")),
            DecodeError::Newer => ErrorKind::Unsupported
                .saying(format_args!("{self}: the file `{name}` has a newer format: use the release that wrote it")),
        })
    }

    fn unreadable(&self) -> impl FnOnce(io::Error) -> Error {
        failed(format!("reading {self}"))
    }

    fn unwritable(&self) -> impl FnOnce(io::Error) -> Error {
        failed(format!("writing to {self}"))
    }
}

impl fmt::Display for MemberDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.display().fmt(f)
    }
}

pub(crate) fn no_member(location: impl fmt::Display) -> Error {
    ErrorKind::Invalid.saying(format_args!(
        "{location} has no member: check the name, and that the volume is mounted. Only for a member's first start, \
         call `create` or `join`"
    ))
}

/// The names in a directory, without the one that a new file system has.
fn entries(directory: &Path) -> io::Result<Vec<String>> {
    let names = fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.filter(|name| !name.as_ref().is_ok_and(|name| name == "lost+found")).collect()
}

fn if_found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

pub(crate) const STORE: &str = "store";
pub(crate) const TABLE: &str = "table";
pub(crate) const RECORD: &str = "member";
const UNFINISHED: &str = "member-unfinished";
const TEMPORARY: &str = "member.new";

const RECORD_BYTES_MAX: u64 = 64 << 10;
