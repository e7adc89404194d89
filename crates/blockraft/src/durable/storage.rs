//! Decides whether a directory may be created or opened, and opens its store and table. All methods block.

use std::io;
use std::path::Path;

use blockraft_log::Cause;
use blockraft_raft::internal::{failed, free_reserve_if_full, lost};
use blockraft_raft::{Error, ErrorKind, NodeId};
use blockraft_raft_blocks::{CidBlocks, CidStore};
use blockraft_table::Table;

use crate::durable::directory::{CreationStage, MemberDirectory, RECORD, STORE, TABLE, no_member};
use crate::durable::record::{Addresses, FirstStart, MemberRecord, NewMember, PartRecord, member_list};

/// A member's store and table, before they are opened.
pub(crate) struct MemberStorage<S> {
    store: StoreChoice<S>,
    table: TableChoice,
}

/// The name of a kind of store or table, and the function that opens it.
pub(crate) struct PartChoice<T> {
    kind: String,
    open: OpenPart<T>,
}

pub(crate) type StoreChoice<S> = PartChoice<S>;
pub(crate) type TableChoice = PartChoice<Box<dyn Table>>;
type OpenPart<T> = Box<dyn FnOnce(&Path, OpenMode) -> Result<T, Cause> + Send>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OpenMode {
    Existing,
    CreateIfMissing,
}

/// What the builder needs to start a member.
pub(crate) struct PreparedStart<S: CidStore> {
    pub(crate) directory: MemberDirectory,
    pub(crate) blocks: CidBlocks<S>,
    pub(crate) id: NodeId,
    pub(crate) members: String,
    pub(crate) may_bootstrap: bool,
    pub(crate) last_step: StepAfterStart,
}

/// What is written only once the member has started, so that a start with wrong options can be corrected.
pub(crate) enum StepAfterStart {
    Nothing,
    FinishCreation,
    ReplaceRecord(MemberRecord),
}

impl<T> PartChoice<T> {
    pub(crate) fn new(
        kind: impl Into<String>,
        open: impl FnOnce(&Path, OpenMode) -> Result<T, Cause> + Send + 'static,
    ) -> Self {
        Self { kind: kind.into(), open: Box::new(open) }
    }
}

impl TableChoice {
    pub(crate) fn boxed<T: Table>(
        kind: impl Into<String>,
        open: impl FnOnce(&Path, OpenMode) -> Result<T, Cause> + Send + 'static,
    ) -> Self {
        Self::new(kind, |path, mode| Ok(Box::new(open(path, mode)?)))
    }
}

impl<S: CidStore> MemberStorage<S> {
    pub(crate) fn new(store: StoreChoice<S>, table: TableChoice) -> Result<Self, Error> {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
        for kind in [&store.kind, &table.kind] {
            if !(1..=KIND_BYTES_MAX).contains(&kind.len()) || !kind.bytes().all(is_allowed) {
                return Err(ErrorKind::Invalid.saying(format_args!(
                    "{kind:?} can't name a kind of store or table: use 1 to {KIND_BYTES_MAX} letters, digits, `-` or `_`"
                )));
            }
        }
        Ok(Self { store, table })
    }

    pub(crate) fn create(self, directory: MemberDirectory, member: NewMember) -> Result<PreparedStart<S>, Error> {
        // The first check keeps the lock file out of a directory that is refused. Only the second is free of races.
        self.check_unused(&directory, member.id)?;
        directory.create()?;
        let _lock = directory.lock()?;
        let unfinished = self.check_unused(&directory, member.id)?;
        directory.begin_creation(unfinished.as_ref())?;
        let store_kind = self.store.kind.clone();
        let table_kind = self.table.kind.clone();
        let blocks = self.open_blocks(&directory, OpenMode::CreateIfMissing, OpenMode::CreateIfMissing)?;
        let record = MemberRecord {
            member,
            store: PartRecord { kind: store_kind, is_inside: directory.has_content(STORE)? },
            table: PartRecord { kind: table_kind, is_inside: directory.has_content(TABLE)? },
        };
        directory.begin_creation(Some(&record))?;
        Ok(PreparedStart {
            directory,
            blocks,
            id: record.member.id,
            members: member_list(&record.member.addresses),
            may_bootstrap: record.member.first_start == FirstStart::Create,
            last_step: StepAfterStart::FinishCreation,
        })
    }

    /// Fails unless the member `id` may be created. Returns the record of an earlier attempt, if there is one.
    fn check_unused(&self, directory: &MemberDirectory, id: NodeId) -> Result<Option<MemberRecord>, Error> {
        let refuse = |text: String| Err(ErrorKind::Invalid.saying(format_args!("{directory} {text}")));
        match directory.stage()? {
            CreationStage::NotBegun => match directory.foreign_entry()? {
                Some(name) => refuse(format!("isn't empty (it has `{name}`): give a new member an empty directory")),
                None => Ok(None),
            },
            CreationStage::Unfinished(None) => Ok(None),
            CreationStage::Unfinished(Some(record)) if record.member.id != id => refuse(format!(
                "has the unfinished first start of member {}: repeat it with that id, or use an empty directory",
                record.member.id
            )),
            CreationStage::Unfinished(Some(record)) => self.check_kinds(directory, &record).map(|()| Some(record)),
            CreationStage::Unconfirmed(record) | CreationStage::Finished(record) => refuse(format!(
                "already has member {}: start it with `open`, or give a new member an empty directory",
                record.member.id
            )),
        }
    }

    pub(crate) fn open(
        self,
        directory: MemberDirectory,
        new_addresses: Addresses,
        store_mode: OpenMode,
    ) -> Result<PreparedStart<S>, Error> {
        // As in `create`, the first check keeps the lock file out.
        self.check_intact(&directory, store_mode)?;
        let _lock = directory.lock()?;
        let stored = self.check_intact(&directory, store_mode)?;
        let has_group = directory.has_group()?;
        // The builder does this too late for the store, whose recovery may have to create a segment or flush its index.
        free_reserve_if_full(directory.path());
        if matches!(directory.stage()?, CreationStage::Unconfirmed(_)) {
            directory.finish_creation()?;
        }
        let blocks = self.open_blocks(&directory, store_mode, OpenMode::Existing)?;

        // Listed addresses override the group's own, and membership changes make those of the first start stale.
        let NewMember { first_start, id, .. } = stored.member;
        let is_current = |node: &NodeId| *node == id || !has_group;
        let mut listed = stored.member.addresses.clone();
        listed.retain(|node, _| is_current(node));
        listed.extend(new_addresses);
        let members = member_list(&listed);
        let mut record = stored.clone();
        record.member.addresses.extend(listed.into_iter().filter(|(node, _)| is_current(node)));
        Ok(PreparedStart {
            directory,
            blocks,
            id,
            members,
            may_bootstrap: !has_group && first_start == FirstStart::Create,
            last_step: if record == stored { StepAfterStart::Nothing } else { StepAfterStart::ReplaceRecord(record) },
        })
    }

    /// Fails unless the directory has a member with all its parts, so that opening them creates none.
    fn check_intact(&self, directory: &MemberDirectory, store_mode: OpenMode) -> Result<MemberRecord, Error> {
        let record = match directory.stage()? {
            CreationStage::NotBegun => return Err(without_record(directory)?),
            CreationStage::Unfinished(_) => {
                return Err(ErrorKind::Invalid.saying(format_args!(
                    "the first start in {directory} didn't finish: repeat `create` or `join` with the same options"
                )));
            }
            CreationStage::Unconfirmed(record) | CreationStage::Finished(record) => record,
        };
        self.check_kinds(directory, &record)?;
        directory.has_group()?;
        if record.table.is_inside && !directory.has_content(TABLE)? {
            return Err(directory.lacks(TABLE));
        }
        if record.store.is_inside && store_mode == OpenMode::Existing && !directory.has_content(STORE)? {
            return Err(ErrorKind::Failed.saying(format_args!("{directory}: {STORE_IS_MISSING}")));
        }
        Ok(record)
    }

    fn check_kinds(&self, directory: &MemberDirectory, record: &MemberRecord) -> Result<(), Error> {
        for (part, stored, chosen) in
            [(STORE, &record.store.kind, &self.store.kind), (TABLE, &record.table.kind, &self.table.kind)]
        {
            if stored != chosen {
                return Err(ErrorKind::Invalid.saying(format_args!(
                    "{directory} has a {part} of the kind `{stored}`, not `{chosen}`: start it with that {part}. To \
                     change the kind, replace the member with a new one"
                )));
            }
        }
        Ok(())
    }

    fn open_blocks(
        self,
        directory: &MemberDirectory,
        store_mode: OpenMode,
        table_mode: OpenMode,
    ) -> Result<CidBlocks<S>, Error> {
        let opening = |part| format!("opening the {part} in {directory}");
        let table = (self.table.open)(&directory.path().join(TABLE), table_mode).map_err(|error| {
            match error.downcast_ref().map(io::Error::kind) {
                Some(io::ErrorKind::InvalidData | io::ErrorKind::NotFound) if table_mode == OpenMode::Existing => {
                    lost(opening(TABLE), error)
                }
                _ => ErrorKind::Failed.because(opening(TABLE), &*error),
            }
        })?;
        let store = (self.store.open)(&directory.path().join(STORE), store_mode)
            .map_err(|error| ErrorKind::Failed.because(opening(STORE), &*error))?;
        CidBlocks::on_disk(store, table).map_err(failed(opening(TABLE)))
    }
}

impl StepAfterStart {
    pub(crate) fn run(self, directory: &MemberDirectory) -> Result<(), Error> {
        match self {
            Self::Nothing => Ok(()),
            Self::FinishCreation => directory.finish_creation(),
            Self::ReplaceRecord(record) => directory.replace_record(&record),
        }
    }
}

/// Returns the error for opening a directory that has no record.
fn without_record(directory: &MemberDirectory) -> Result<Error, Error> {
    let Some(name) = directory.foreign_entry()? else { return Ok(no_member(directory)) };
    Ok(ErrorKind::Invalid.saying(format_args!(
        "{directory} has `{name}`, but no file `{RECORD}`: check the path. Start a member that was made with \
         `RaftNode::builder` in that way. If the file is lost, replace the member with a new one"
    )))
}

pub(crate) const STORE_IS_MISSING: &str = "`store` is missing or empty: mount its volume. If the store is gone for \
    good, open the member once with `replace_lost_store`";

const KIND_BYTES_MAX: usize = 64;
