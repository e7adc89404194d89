//! Refuses a program whose types would give stored or received data another meaning.
//!
//! Postcard encodes neither names nor types, so an edited type may still decode old bytes. Each member therefore records the
//! [shapes](shape) of its command and of its stored replies in the file `types`, and compares them at each start. A new member
//! compares them with those of its group. [`items`] does the same for snapshots. Data without a record isn't checked.

pub(crate) mod items;
pub(crate) mod notes;
mod shape;
#[cfg(test)]
mod tests;
mod trace;
pub(crate) mod types;

use std::io;

use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::warn;

use crate::app::App;
use crate::error::{Error, ErrorKind};
use crate::schema::notes::SnapshotTypes;
use crate::schema::types::{Change, StoredType, Types, unless_accepted};
use crate::snapshot::Snapshot;
use crate::storage::checked_file;
use crate::storage::files::{Files, if_found};

/// The types of one member.
pub(crate) struct Schema {
    /// Includes the removed variants of earlier programs.
    types: Mutex<Types>,
    accepted: Vec<String>,
    /// The description of the snapshot that a peer is sending.
    received: Mutex<Option<SnapshotTypes>>,
}

impl Schema {
    /// `accepted` has the ids of the changes that the user allows.
    pub(crate) fn new<A: App>(app: &A, accepted: Vec<String>) -> Self {
        let types = Types { command: StoredType::of::<A::Command>(), reply: app.stored_reply() };
        Self { types: Mutex::new(types), accepted, received: Mutex::default() }
    }

    pub(crate) fn types(&self) -> Types {
        self.types.lock().clone()
    }

    /// Compares the program with the one that last ran on this storage.
    pub(crate) fn check_stored(&self, files: &dyn Files) -> Result<(), Error> {
        load(files, TYPES).map_or(Ok(()), |old| self.check(&old, &files.to_string()))
    }

    /// Compares the program with the one that wrote the data in `source`.
    pub(crate) fn check(&self, old: &Types, source: &str) -> Result<(), Error> {
        let checked = self.unless_accepted(self.types.lock().command.succeed(&old.command, "command"));
        checked.map_err(|change| refused(source, &change))?;
        self.check_reply(old, source)
    }

    /// As [`check`](Self::check), for a backup, which contains no commands.
    pub(crate) fn check_reply(&self, old: &Types, source: &str) -> Result<(), Error> {
        let mut types = self.types.lock();
        let Some((new, old)) = types.reply.as_mut().zip(old.reply.as_ref()) else { return Ok(()) };
        self.unless_accepted(new.succeed(old, "reply")).map_err(|change| refused(source, &change))
    }

    fn unless_accepted(&self, outcome: Result<(), Change>) -> Result<(), Change> {
        unless_accepted(&self.accepted, outcome)
    }

    /// Records the types, once all checks have passed. A full disk must not prevent the start.
    pub(crate) fn record(&self, files: &dyn Files) {
        let types = self.types();
        if load(files, TYPES).as_ref() != Some(&types) {
            store(files, TYPES, &types).unwrap_or_else(|error| not_kept(&error));
        }
    }
}

fn refused(source: &str, change: &Change) -> Error {
    ErrorKind::Unsupported.saying(format_args!("this program doesn't match the data of {source}: {change}"))
}

/// Reads a record. The data itself may be intact, so a damaged record only costs its check.
fn load<T: DeserializeOwned>(files: &dyn Files, name: &str) -> Option<T> {
    let read = checked_file::verify(files, name).and_then(|()| Ok(checked_file::open(files, name)?.0));
    if_found(read).inspect_err(not_kept).ok().flatten()
}

/// The format byte of the file is the version of the record.
fn store(files: &dyn Files, name: &str, record: &(impl Serialize + DeserializeOwned)) -> io::Result<()> {
    checked_file::write(files, name, record, Snapshot::of_bytes(|_| Ok(()))).map(drop)
}

fn not_kept(error: &io::Error) {
    warn!(%error, "type_record_not_kept");
}

pub(crate) const TYPES: &str = "types";
