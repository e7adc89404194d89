//! Refuses to run a build of the application whose types would misread stored or received data.
//!
//! Postcard encodes neither names nor types, so an edited type may still decode old bytes. Each member therefore records the
//! [shapes](shape) of its command and of its stored replies in the file `types`, and compares them at each start. A new member
//! compares them with those of its group. [`items`] does the same for snapshots. Whatever can't be compared is logged once.
//! [`members`] keeps the command types of the peers.

pub(crate) mod items;
pub(crate) mod members;
pub(crate) mod notes;
mod reading;
mod samples;
pub(crate) mod shape;
#[cfg(test)]
mod tests;
mod trace;
pub(crate) mod types;
pub(crate) mod variants;

use core::fmt::Display;
use std::collections::BTreeSet;
use std::io;

use blockraft_transport::Peer;
use blockraft_types::NodeId;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tracing::warn;

use crate::app::App;
use crate::error::{Error, ErrorKind};
use crate::schema::members::{MEMBER_TYPES, MemberTypes, MemberTypesRecord};
use crate::schema::notes::ReceivedSnapshotTypes;
use crate::schema::shape::Shape;
use crate::schema::types::{ProgramTypes, StoredType, TypeChange, unless_accepted};
use crate::snapshot::Snapshot;
use crate::storage::checked_file;
use crate::storage::files::{FileStore, if_found};

/// The serialized types of this member's application, and the state of their compatibility checks.
pub(crate) struct MemberTypeSchema {
    /// The application's command and reply types, including the enum variants that only earlier builds had.
    types: Mutex<ProgramTypes>,
    pub(crate) members: MemberTypes,
    accepted: Vec<String>,
    check: TypeCheckMode,
    received: Mutex<ReceivedSnapshotTypes>,
    /// The peers whose types this member has checked against its own while looking for its group.
    compared: Mutex<BTreeSet<NodeId>>,
    /// The kinds of data for which `types_not_compared` has been logged, so that it is logged only once for each.
    unchecked: Mutex<BTreeSet<&'static str>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TypeCheckMode {
    On,
    /// Types are neither traced nor compared, and the types that this member records are compatible with any type.
    Off,
}

impl MemberTypeSchema {
    /// Traces the types of `app`. `accepted` has the ids that were passed to `Builder::accept_type_change`.
    pub(crate) fn new<A: App>(app: &A, check: TypeCheckMode, accepted: Vec<String>) -> Self {
        let types = match check {
            TypeCheckMode::On => ProgramTypes { command: StoredType::of::<A::Command>(), reply: app.stored_reply() },
            TypeCheckMode::Off => ProgramTypes { command: StoredType::untraced::<A::Command>(), reply: None },
        };
        Self {
            types: Mutex::new(types),
            members: MemberTypes::default(),
            accepted,
            check,
            received: Mutex::default(),
            compared: Mutex::default(),
            unchecked: Mutex::default(),
        }
    }

    pub(crate) fn types(&self) -> ProgramTypes {
        self.types.lock().clone()
    }

    /// Checks that this application's types are compatible with those of the build that last ran on this storage.
    pub(crate) fn check_stored(&self, files: &dyn FileStore) -> Result<(), Error> {
        let old = load::<ProgramTypes>(files, TYPES);
        self.members.resume(load(files, MEMBER_TYPES), old.as_ref().map(|old| old.command.shape.clone()));
        let Some(old) = old else {
            self.log_unchecked("commands", files);
            return Ok(());
        };
        self.check(&old, &files.to_string())
    }

    /// Checks that this application's types are compatible with those of `peer`, a member of the group being joined.
    pub(crate) fn check_peer(&self, types: &ProgramTypes, peer: NodeId) -> Result<(), Error> {
        self.compared.lock().insert(peer);
        self.members.note(peer, types.command.shape.clone());
        self.check(types, &format!("member {peer}"))
    }

    /// Records the command type that another member of the group has reported.
    pub(crate) fn take_member_types(&self, process: Peer, types: ProgramTypes) {
        self.members.hear(process, types.command.shape);
    }

    /// Returns the command types in use in this member's group, for a node that joins it or bootstraps with it: this
    /// member's own, and any that lack some of its commands.
    pub(crate) fn command_shapes(&self) -> Vec<Shape> {
        self.members.with_narrower(self.types().command.shape)
    }

    /// Whether this member must still receive and check the types of `peer` before it may join that peer's group.
    pub(crate) fn awaits_types(&self, peer: NodeId) -> bool {
        self.check == TypeCheckMode::On && !self.compared.lock().contains(&peer)
    }

    fn log_unchecked(&self, data: &'static str, source: impl Display) {
        if self.check == TypeCheckMode::On && self.unchecked.lock().insert(data) {
            warn!(data, %source, "types_not_compared");
        }
    }

    /// Checks that this application's types can read data that was written with the `old` types. `source` describes
    /// that data in error messages.
    fn check(&self, old: &ProgramTypes, source: &str) -> Result<(), Error> {
        if self.check == TypeCheckMode::Off {
            return Ok(());
        }
        if old.command.is_untraced() {
            self.log_unchecked("commands", source);
        }
        let checked = self.unless_accepted(self.types.lock().command.succeed(&old.command, "command"));
        checked.map_err(|change| refused(source, &change))?;
        self.check_reply(old, source)
    }

    /// As [`check`](Self::check), but only for the reply type. Used for backups, which contain no commands.
    pub(crate) fn check_reply(&self, old: &ProgramTypes, source: &str) -> Result<(), Error> {
        let mut types = self.types.lock();
        let Some((new, old)) = types.reply.as_mut().zip(old.reply.as_ref()) else { return Ok(()) };
        self.unless_accepted(new.succeed(old, "reply")).map_err(|change| refused(source, &change))
    }

    fn unless_accepted(&self, outcome: Result<(), TypeChange>) -> Result<(), TypeChange> {
        unless_accepted(&self.accepted, outcome)
    }

    /// Stores the types on disk, once all checks have passed. Errors are only logged, since a full disk must not
    /// prevent the start.
    pub(crate) fn record(&self, files: &dyn FileStore) {
        let types = self.types();
        self.members.start(types.command.shape.clone());
        let members = self.members.record();
        // Store the other members' command types before this member's own. A member that hasn't reported its type is
        // presumed to have the one in this member's old `types` file, so that file must not be overwritten until they
        // are stored.
        let has_members = load(files, MEMBER_TYPES) == members || store_members(files, members.as_ref()).is_ok();
        if has_members && load(files, TYPES).as_ref() != Some(&types) {
            store(files, TYPES, &types).unwrap_or_else(|error| not_kept(&error));
        }
    }
}

pub(crate) fn store_members(files: &dyn FileStore, record: Option<&MemberTypesRecord>) -> io::Result<()> {
    record.map_or_else(|| files.remove(MEMBER_TYPES), |record| store(files, MEMBER_TYPES, record)).inspect_err(not_kept)
}

fn refused(source: &str, change: &TypeChange) -> Error {
    ErrorKind::Unsupported.saying(format_args!("this program doesn't match the data of {source}: {change}"))
}

/// Reads the type record in the file `name`. A damaged record is logged and only disables the type check, since the
/// data that it describes may be intact.
fn load<T: DeserializeOwned>(files: &dyn FileStore, name: &str) -> Option<T> {
    let read = checked_file::verify(files, name).and_then(|()| Ok(checked_file::open(files, name)?.0));
    if_found(read).inspect_err(not_kept).ok().flatten()
}

/// Writes a type record to the file `name`. The file's format byte serves as the record's version.
fn store(files: &dyn FileStore, name: &str, record: &(impl Serialize + DeserializeOwned)) -> io::Result<()> {
    checked_file::write(files, name, record, Snapshot::of_bytes(|_| Ok(()))).map(drop)
}

fn not_kept(error: &io::Error) {
    warn!(%error, "type_record_not_kept");
}

pub(crate) const TYPES: &str = "types";
