//! Writes backups, which are snapshot files outside the data directory, and restores a new group from one.
//!
//! The body has the group version, the application's bytes, a [description](Description) of their types, and four bytes with
//! the length of that description. Format 2 has no description, and format 1 no group version either. Format 4 is format 3 for a
//! backup without the blocks.
//!
//! A restore keeps the index and the body, replaces the other metadata, and takes effect when the file `identity`
//! records the new group. If the member restarts before that, it deletes the unfinished file `restoring`.

use core::sync::atomic::{AtomicU64, Ordering};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft_driver::forced_recovery::TERMS_AHEAD;
use blockraft_platform::durable_file;
use blockraft_types::{LogIndex, Membership, Position, Term};
use tracing::warn;

use crate::app::App;
use crate::applied::AppliedState;
use crate::cancellable::cancellable;
use crate::error::{Error, ErrorKind, failed};
use crate::external::lookup::snapshot_for;
use crate::external::store::SnapshotPurpose;
use crate::node::RaftNode;
use crate::schema::notes::ItemTypes;
use crate::schema::types::ProgramTypes;
use crate::schema::{MemberTypeSchema, items};
use crate::snapshot::{self, Snapshot, SnapshotReader, write_item};
use crate::state::AppState;
use crate::storage::backup_file::{BackupFile, FileChangedError};
use crate::storage::checked_file::{self, AppendFn, CHECKSUM_BYTES, FIRST_FORMAT, WRITE_BYTES};
use crate::storage::directory::{append_synced, data_containing};
use crate::storage::files::{FileStore, RECEIVED, RESTORING, if_found, temporary, with_files};
use crate::versions;

impl<A: App> RaftNode<A> {
    /// Writes the state to the file `path`, for [`bootstrap_from`](crate::Builder::bootstrap_from), and returns the
    /// index of its last entry.
    ///
    /// The backup contains every command that any member acknowledged before this call. Commands continue while it is
    /// written. An existing file is replaced only by a complete backup that was synced and read back. The directory must exist.
    ///
    /// If a block store has blocks that [no member has](crate::BlockHealth::lost), the backup lists them without their
    /// data. The call then logs a warning, and refuses to replace an existing file. It fails if an [unrecognised
    /// store](Self::accept_store) may hide such a block.
    ///
    /// # Errors
    /// As [`read`](Self::read), also if the member stops before the backup is complete. [`ErrorKind::Invalid`] if `path` is
    /// within the data of a member. [`ErrorKind::StorageFull`] if the file doesn't fit, and [`ErrorKind::Failed`] if it can't
    /// be written for another reason. The member keeps running then.
    #[doc(alias = "export_snapshot", alias = "snapshot_save")]
    pub async fn backup(&self, path: impl Into<PathBuf>) -> Result<LogIndex, Error> {
        self.back_up(path.into(), BackupScope::All).await
    }

    /// As [`backup`](Self::backup), but omits the block data of a durable block store: the file has only the replicated
    /// block list and the rest of the state.
    ///
    /// The blocks are in this member's store when the call returns: copy that store next. To restore, start a member on the copy with
    /// [`bootstrap_from`](crate::Builder::bootstrap_from) and `take_over_store`. It verifies each listed block, and reports
    /// those that the copy lacks as [lost](crate::BlockHealth::lost).
    ///
    /// # Errors
    /// As [`backup`](Self::backup). [`ErrorKind::Invalid`] if the application has no durable block store, or if the file at `path`
    /// isn't a backup of this kind. [`ErrorKind::Failed`] while this member's store is incomplete.
    pub async fn backup_without_blocks(&self, path: impl Into<PathBuf>) -> Result<LogIndex, Error> {
        self.back_up(path.into(), BackupScope::WithoutBlocks).await
    }

    async fn back_up(&self, path: PathBuf, content: BackupScope) -> Result<LogIndex, Error> {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        let running = self.in_time(self.caught_up()).await?;
        let Some(flusher) = running.machine.flusher.upgrade() else { return Err(self.stopped().await) };
        let what = format!("writing the backup {}", path.display());
        // Put the boot nonce and a call counter into the temporary file's name, so that concurrent backups to one path,
        // even by different members, don't share that file.
        let boot = self.shared().writes.own.boot.0;
        let mut unfinished = path.clone().into_os_string();
        unfinished.push(temporary(format_args!(".{boot:x}-{}", CALLS.fetch_add(1, Ordering::Relaxed))));
        let destination = BackupDestination { path, unfinished: unfinished.into(), content };
        let schema = Arc::clone(&self.shared().schema);
        let state = Arc::clone(&running.state);
        let write = move |_: &dyn FileStore| {
            destination.check()?;
            let (applied, snapshot) = freeze(&running.state, &destination)?;
            // Read the group version for the backup only after freezing the state. If the version has just risen, the
            // state may already contain commands that need the new one.
            let version = running.health.versions.heard();
            let written = destination.write(&applied, version, snapshot, &schema).and_then(|()| {
                // Don't publish the backup if the member is stopping: that closes the snapshot's data sources, which an
                // application may mistake for the end of the data.
                if running.state.is_stopping() { Err(io::ErrorKind::Interrupted.into()) } else { destination.publish() }
            });
            written.inspect_err(|_| drop(fs::remove_file(&destination.unfinished))).map(|()| applied.position.index)
        };
        let written = with_files(&flusher.files, write).await;
        // Release the flusher before awaiting `stopped`, because the member can't finish stopping while the flusher is
        // in use.
        drop(flusher);
        match written {
            Ok(index) => Ok(index),
            Err(_) if state.is_stopping() => Err(self.stopped().await),
            Err(error) => Err(error.downcast::<Error>().unwrap_or_else(failed(what))),
        }
    }
}

/// What a backup contains.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum BackupScope {
    All,
    WithoutBlocks,
}

/// Freezes the state for a backup. Writing the snapshot fails once the member is stopping.
fn freeze<A: App>(state: &Arc<AppState<A>>, destination: &BackupDestination) -> io::Result<(AppliedState, Snapshot)> {
    let lost = Arc::<AtomicU64>::default();
    let purpose = match destination.content {
        BackupScope::All => SnapshotPurpose::Backup(Arc::clone(&lost)),
        BackupScope::WithoutBlocks => SnapshotPurpose::BackupWithoutBlocks,
    };
    let (applied, snapshot) = match (state.freeze_with(|app| snapshot_for(app, purpose))?, destination.content) {
        (Some(frozen), _) => frozen,
        (None, BackupScope::All) => state.freeze()?,
        (None, BackupScope::WithoutBlocks) => {
            return Err(invalid(
                "the application has no durable block store, or doesn't forward `external_data`: call `backup`",
            ));
        }
    };
    let state = Arc::clone(state);
    let snapshot = cancellable(snapshot, move |_| !state.is_stopping());
    Ok((applied, reporting_losses(snapshot, lost, destination.path.clone())))
}

/// Wraps `snapshot` so that it logs a warning if it lacks lost blocks, or fails if `path` exists as well: the earlier
/// backup there may have the only copy of those blocks.
fn reporting_losses(snapshot: Snapshot, lost: Arc<AtomicU64>, path: PathBuf) -> Snapshot {
    Snapshot::of_bytes(move |out| {
        snapshot.write_to(out)?;
        let blocks @ 1.. = lost.load(Ordering::Relaxed) else { return Ok(()) };
        if path.try_exists()? {
            let text =
                format!("no member has {blocks} of the blocks, but the old backup may have them: use a new path");
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, text));
        }
        warn!(path = %path.display(), blocks, "backup_lacks_lost_blocks");
        Ok(())
    })
}

/// Where a backup is written.
struct BackupDestination {
    path: PathBuf,
    /// The temporary path of the backup until it has been written and verified.
    unfinished: PathBuf,
    content: BackupScope,
}

impl BackupDestination {
    /// Refuses a path at which the backup would destroy data.
    fn check(&self) -> io::Result<()> {
        let path = self.path.display();
        if let Some(data) = data_containing(&self.path)? {
            let data = data.display();
            return Err(invalid(format!(
                "{path} belongs to a member's data in {data}: choose a path outside its directory"
            )));
        }
        if self.content == BackupScope::WithoutBlocks && self.may_have_blocks()? {
            return Err(invalid(format!(
                "{path} may be a full backup, so a backup without blocks won't replace it: choose another path"
            )));
        }
        Ok(())
    }

    fn may_have_blocks(&self) -> io::Result<bool> {
        if if_found(fs::metadata(&self.path))?.is_none_or(|file| file.len() == 0) {
            return Ok(false);
        }
        let expected = checked_file::start(WITHOUT_BLOCKS_FORMAT);
        let mut found = Vec::new();
        File::open(&self.path)?.take(expected.len() as u64).read_to_end(&mut found)?;
        Ok(found != expected)
    }

    /// Writes the backup to its temporary file, and verifies it by reading it back as a restore would.
    fn write(
        &self,
        applied: &AppliedState,
        version: u32,
        snapshot: Snapshot,
        schema: &MemberTypeSchema,
    ) -> io::Result<()> {
        let file = File::create_new(&self.unfinished)?;
        if let Ok(earlier) = fs::metadata(&self.path) {
            file.set_permissions(earlier.permissions())?;
        }
        let append = |bytes: &[u8]| append_synced(&file, &self.unfinished, bytes);
        encode(&append, self.content, applied, version, snapshot, schema)?;
        let length = file.metadata()?.len();
        verify(&BackupFile::new(file, length)).map(drop).map_err(|error| {
            let cause =
                if error.kind() == io::ErrorKind::InvalidData { "it is damaged".to_owned() } else { error.to_string() };
            io::Error::other(format!(
                "the new file can't be read back ({cause}), so it replaces nothing: check the disk"
            ))
        })
    }

    fn publish(&self) -> io::Result<()> {
        // Check the destination again, since a concurrent backup may have been written to it meanwhile.
        self.check()?;
        durable_file::rename(&self.unfinished, &self.path)
    }
}

/// Wraps an [`ErrorKind::Invalid`] error in an `io::Error`, so that it can be returned through [`with_files`].
fn invalid(text: impl core::fmt::Display) -> io::Error {
    io::Error::other(ErrorKind::Invalid.saying(text))
}

/// The type schema stored in a backup: the application's command and reply types, and the types of the snapshot's
/// items.
type Description = (ProgramTypes, ItemTypes);

pub(crate) fn encode(
    append: AppendFn<'_>,
    content: BackupScope,
    applied: &AppliedState,
    version: u32,
    snapshot: Snapshot,
    schema: &MemberTypeSchema,
) -> io::Result<()> {
    let types = schema.types();
    let (snapshot, items) = schema.observe(snapshot);
    let body = Snapshot::of_bytes(move |out| {
        write_item(out, &version)?;
        snapshot.write_to(out)?;
        let description = snapshot::encode::<Description>(&(types, items()))?;
        out.write_all(&description)?;
        out.write_all(&u32::try_from(description.len()).map_err(io::Error::other)?.to_le_bytes())
    });
    let format = match content {
        BackupScope::All => DESCRIBED_FORMAT,
        BackupScope::WithoutBlocks => WITHOUT_BLOCKS_FORMAT,
    };
    checked_file::encode(append, format, applied, body)
}

/// Verifies the checksum of the backup file [`RECEIVED`], and returns the backup's group version and type description.
fn verify(files: &dyn FileStore) -> io::Result<(u32, Option<Description>)> {
    checked_file::verify(files, RECEIVED)?;
    Ok((open(files)?.1, description(files)?.map(|(description, _)| description)))
}

/// Opens the backup in [`RECEIVED`]. Returns the restored group's first position, its version, and the snapshot.
pub(crate) fn open(files: &dyn FileStore) -> io::Result<(Position, u32, impl BufRead)> {
    let (format, applied, mut body) = checked_file::open_up_to::<AppliedState>(WITHOUT_BLOCKS_FORMAT, files, RECEIVED)?;
    let version = if format == FIRST_FORMAT { 0 } else { SnapshotReader::new(&mut body).own_item()? };
    let Position { term, index } = applied.position;
    let term = term.0.checked_add(RESTORE_TERMS_AHEAD).ok_or_else(|| io::Error::other("its term is too high"))?;
    let rest = body.limit().saturating_sub(description(files)?.map_or(0, |(_, bytes)| bytes));
    Ok((Position { term: Term(term), index }, version, body.take(rest)))
}

/// Reads the type description of the backup file [`RECEIVED`], if its format has one. Also returns how many bytes it
/// occupies at the end of the body.
fn description(files: &dyn FileStore) -> io::Result<Option<(Description, u64)>> {
    if checked_file::open_up_to::<AppliedState>(WITHOUT_BLOCKS_FORMAT, files, RECEIVED)?.0 < DESCRIBED_FORMAT {
        return Ok(None);
    }
    let end = files.length(RECEIVED)?.saturating_sub(CHECKSUM_BYTES as u64 + 4);
    let mut length = [0; 4];
    files.read_at(RECEIVED, end, &mut length)?;
    let length = u32::from_le_bytes(length);
    let start = end.checked_sub(length.into()).ok_or(io::ErrorKind::InvalidData)?;
    let mut bytes = vec![0; length as usize];
    files.read_at(RECEIVED, start, &mut bytes)?;
    Ok(Some((snapshot::decode(&bytes)?, u64::from(length) + 4)))
}

/// A backup whose checksum has been verified. Reading it fails if the file has changed since.
pub(crate) struct VerifiedBackup {
    path: PathBuf,
    /// The file store from which the backup is read, under the name [`RECEIVED`].
    source: Arc<dyn FileStore>,
}

/// Opens and verifies a backup. The file stays open, since a newer backup may replace it at any time.
pub(crate) fn import(
    path: &Path,
    files: &Arc<dyn FileStore>,
    app_version: u32,
    schema: &MemberTypeSchema,
) -> Result<VerifiedBackup, Error> {
    let unusable = |error| unusable(path, &error);
    let file = File::open(path).map_err(unusable)?;
    let metadata = file.metadata().map_err(unusable)?;
    let source: Arc<dyn FileStore> = if metadata.is_file() {
        Arc::new(BackupFile::new(file, metadata.len()))
    } else {
        receive(path, file, files.as_ref())?;
        Arc::clone(files)
    };
    let (version, description) = verify(source.as_ref()).map_err(unusable)?;
    versions::refuse_downgrade(app_version, version)?;
    if let Some((types, _)) = description {
        schema.check_reply(&types, &path.display().to_string())?;
    }
    Ok(VerifiedBackup { path: path.to_owned(), source })
}

/// Copies a backup to [`RECEIVED`], because a pipe can be read only once.
fn receive(path: &Path, pipe: File, files: &dyn FileStore) -> Result<(), Error> {
    let unwritable = |error| not_copied(files, error);
    let mut source = BufReader::with_capacity(WRITE_BYTES, pipe);
    files.remove(RECEIVED).and_then(|()| files.append(RECEIVED, &[])).map_err(unwritable)?;
    while let bytes @ [_, ..] = source.fill_buf().map_err(|error| unusable(path, &error))? {
        files.append(RECEIVED, bytes).map_err(unwritable)?;
        source.consume(source.buffer().len());
    }
    Ok(())
}

fn unusable(path: &Path, error: &io::Error) -> Error {
    let cause = if error.kind() == io::ErrorKind::InvalidData {
        "it is damaged, or `RaftNode::backup` didn't write it".to_owned()
    } else {
        error.to_string()
    };
    ErrorKind::Invalid.saying(format_args!("can't bootstrap from {}: {cause}", path.display()))
}

fn not_copied(files: &dyn FileStore, error: io::Error) -> Error {
    failed(format!("copying the backup to {files}"))(error)
}

/// Rewrites a backup to [`RESTORING`], as a snapshot of the new group.
///
/// The log begins after the backup's position, so members that are added later need a snapshot.
pub(crate) fn adopt(
    VerifiedBackup { path, source }: VerifiedBackup,
    files: &Arc<dyn FileStore>,
    genesis: Membership,
) -> Result<(), Error> {
    rewrite(source, files, genesis).map_err(|error| match error.get_ref() {
        Some(cause) if cause.is::<FileChangedError>() => unusable(&path, &error),
        _ => not_copied(files.as_ref(), error),
    })
}

fn rewrite(source: Arc<dyn FileStore>, files: &Arc<dyn FileStore>, genesis: Membership) -> io::Result<()> {
    let mut header = AppliedState::new(genesis);
    let described = description(source.as_ref())?;
    let (position, ..) = open(source.as_ref())?;
    header.position = position;
    header.is_installed = true;
    let body = Snapshot::of_bytes(move |out| io::copy(&mut open(source.as_ref())?.2, out).map(drop));
    checked_file::write(files.as_ref(), RESTORING, &header, body)?;
    if let Some(((_, items), _)) = described {
        items::record(files.as_ref(), items.of_file(files.as_ref(), RESTORING)?)?;
    }
    files.remove(RECEIVED)
}

/// The backup format whose body ends with a [`Description`].
const DESCRIBED_FORMAT: u8 = 3;

/// The backup format with the same layout as `DESCRIBED_FORMAT`, for [`BackupScope::WithoutBlocks`].
const WITHOUT_BLOCKS_FORMAT: u8 = 4;

/// The number of terms that a restored group skips. Terms serve as fencing tokens, so its term must exceed the old
/// group's, even after forced recoveries of the old group.
const RESTORE_TERMS_AHEAD: u64 = 1_000 * TERMS_AHEAD;
