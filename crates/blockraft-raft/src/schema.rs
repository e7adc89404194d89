//! Refuses a program whose types would give stored or received data another meaning.
//!
//! Postcard encodes neither names nor types, so an edited type may still decode old bytes. Each member therefore records the
//! [shapes](shape) of its command and of its stored replies in the file `types`, and compares them at each start. A new member
//! compares them with those of its group. [`items`] does the same for snapshots. Data without a record isn't checked.

pub(crate) mod items;
mod shape;
#[cfg(test)]
mod tests;
mod trace;

use core::any::type_name;
use std::io;

use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tracing::warn;
use xxhash_rust::xxh3::xxh3_64;

use crate::app::App;
use crate::error::{Error, ErrorKind};
use crate::schema::items::SnapshotTypes;
use crate::schema::shape::Shape;
use crate::snapshot::{Snapshot, encode};
use crate::storage::checked_file;
use crate::storage::files::{Files, if_found};

/// The description of a type whose values are stored.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StoredType {
    name: String,
    shape: Shape,
}

impl StoredType {
    pub(crate) fn of<T: DeserializeOwned>() -> Self {
        Self { name: type_name::<T>().to_owned(), shape: trace::shape_of::<T>() }
    }

    /// Checks that this type reads values of the type `old`, and keeps what only `old` knows.
    pub(crate) fn succeed(&mut self, old: &Self, role: &str) -> Result<(), Change> {
        let mut shape = self.shape.clone();
        shape.succeed(&old.shape, "").map_err(|change| {
            let digest = xxh3_64(&encode(&(role.to_owned(), &old.shape, &self.shape)).unwrap_or_default());
            Change {
                text: format!("the {role} type `{}` has changed: {change}", self.name),
                id: format!("{digest:016x}"),
            }
        })?;
        self.shape = shape;
        Ok(())
    }
}

/// An edit that changes the meaning of encoded values.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "{text}. Existing data would be misread: undo the edit, and add new variants only at the end. If no existing data is \
     affected, start with `Builder::accept_type_change(\"{id}\")`"
)]
pub(crate) struct Change {
    text: String,
    /// Depends on the whole type before and after the edit, so it accepts no other edit.
    id: String,
}

/// The types of a program that are known at its start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Types {
    command: StoredType,
    reply: Option<StoredType>,
}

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
        let checked = self.judge(self.types.lock().command.succeed(&old.command, "command"));
        checked.map_err(|change| refused(source, &change))?;
        self.check_reply(old, source)
    }

    /// As [`check`](Self::check), for a backup, which contains no commands.
    pub(crate) fn check_reply(&self, old: &Types, source: &str) -> Result<(), Error> {
        let mut types = self.types.lock();
        let Some((new, old)) = types.reply.as_mut().zip(old.reply.as_ref()) else { return Ok(()) };
        self.judge(new.succeed(old, "reply")).map_err(|change| refused(source, &change))
    }

    fn judge(&self, outcome: Result<(), Change>) -> Result<(), Change> {
        judge(&self.accepted, outcome)
    }

    /// Records the types, once all checks have passed. A full disk must not prevent the start.
    pub(crate) fn record(&self, files: &dyn Files) {
        let types = self.types();
        if load(files, TYPES).as_ref() != Some(&types) {
            store(files, TYPES, &types).unwrap_or_else(|error| not_kept(&error));
        }
    }
}

fn judge(accepted: &[String], outcome: Result<(), Change>) -> Result<(), Change> {
    match outcome {
        Err(Change { text, id }) if accepted.contains(&id) => {
            warn!(change = text, id, "type_change_accepted");
            Ok(())
        }
        outcome => outcome,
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
