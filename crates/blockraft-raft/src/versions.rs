//! The group version: the highest application version that all members have run at the same time.
//!
//! It only rises, so members can spread it as a maximum, without a log entry. Each
//! member stores it, so that commands never again depend on all members being up.

use core::sync::atomic::{AtomicU32, Ordering};
use core::time::Duration;
use std::io;
use std::sync::{Arc, Weak};

use tokio::sync::Notify;
use tracing::warn;

use crate::error::{Error, ErrorKind};
use crate::snapshot::Snapshot;
use crate::storage::checked_file;
use crate::storage::files::{Files, if_found, with_files};

pub(crate) struct Versions {
    pub(crate) own: u32,
    /// Notified when a status may have changed the group version.
    pub(crate) reported: Notify,
    group: AtomicU32,
    /// The highest group version that any member has found.
    heard: AtomicU32,
    /// Weak, because a stop waits until the directory is free, while callers may still hold this value.
    files: Weak<dyn Files>,
}

impl Versions {
    pub(crate) async fn open(own: u32, files: &Arc<dyn Files>) -> Result<Self, Error> {
        // The peers know the version too, so a damaged file needn't cost the member.
        let stored = if_found(with_files(files, load).await).inspect_err(not_kept).ok().flatten().unwrap_or(0);
        let (group, heard) = (stored.into(), stored.into());
        let versions = Self { own, reported: Notify::new(), group, heard, files: Arc::downgrade(files) };
        versions.newest().map(|_| versions)
    }

    pub(crate) fn group(&self) -> u32 {
        self.group.load(Ordering::Relaxed)
    }

    /// The version of the library's protocol that every member, present and future, understands. It only rises.
    pub(crate) fn protocol(&self) -> u32 {
        2
    }

    pub(crate) fn hear(&self, group: u32) {
        self.heard.fetch_max(group, Ordering::Relaxed);
        self.reported.notify_one();
    }

    pub(crate) fn heard(&self) -> u32 {
        self.heard.load(Ordering::Relaxed)
    }

    /// The highest known group version, or the reason to stop if this program is older.
    pub(crate) fn newest(&self) -> Result<u32, Error> {
        let group = self.heard();
        refuse_downgrade(self.own, group).map(|()| group)
    }

    /// Stores `group` and puts it into effect. If it can't be stored, returns the time after which to try again.
    pub(crate) async fn adopt(&self, group: u32) -> Option<Duration> {
        let stored = with_files(&self.files.upgrade()?, move |files| store(files, group)).await;
        self.group.store(group, Ordering::Relaxed);
        stored.inspect_err(not_kept).err().map(|_| STORE_PAUSE)
    }
}

pub(crate) fn refuse_downgrade(own: u32, group: u32) -> Result<(), Error> {
    if group <= own {
        return Ok(());
    }
    Err(ErrorKind::Unsupported.saying(format_args!(
        "this program has application version {own}, but its group has reached version {group} and can't be \
         downgraded: start this member with version {group} or later"
    )))
}

fn not_kept(error: &io::Error) {
    warn!(%error, "group_version_not_kept");
}

pub(crate) fn load(files: &dyn Files) -> io::Result<u32> {
    checked_file::verify(files, NAME)?;
    Ok(checked_file::open(files, NAME)?.0)
}

pub(crate) fn store(files: &dyn Files, group: u32) -> io::Result<()> {
    checked_file::write(files, NAME, &group, Snapshot::of_bytes(|_| Ok(()))).map(drop)
}

pub(crate) fn remove(files: &dyn Files) -> io::Result<()> {
    files.remove(NAME)
}

const NAME: &str = "group-version";

const STORE_PAUSE: Duration = Duration::from_secs(30);
