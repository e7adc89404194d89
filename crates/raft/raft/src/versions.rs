//! The group's versions: the highest application and protocol versions that all members have run at the same time.
//!
//! They begin at the versions of the initial members, and only rise. So they need no log entry: each member adopts the
//! highest value that a peer reports. Each member also stores them, so that once a version is reached, its commands
//! don't require all members to be up.

use core::sync::atomic::{AtomicU32, Ordering};
use core::time::Duration;
use std::io;
use std::sync::{Arc, Weak};

use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tracing::warn;

use crate::error::{Error, ErrorKind};
use crate::snapshot::Snapshot;
use crate::storage::checked_file;
use crate::storage::files::{FileStore, if_found, with_files};
use crate::storage::identity::StoredMemberIdentity;

pub(crate) struct GroupVersionTracker {
    pub(crate) own: Version,
    /// Notified when a peer's status message may have changed the group's versions.
    pub(crate) reported: Notify,
    group: AtomicVersion,
    /// The highest group versions that any member has reported or this one has determined. They may not be stored and
    /// in effect yet.
    heard: AtomicVersion,
    /// A weak reference, because stopping the member waits until its directory is released, while callers may still
    /// hold this tracker.
    files: Weak<dyn FileStore>,
}

/// The application and protocol versions of a member or a group. Each rises independently.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Version {
    pub(crate) app: u32,
    pub(crate) protocol: u32,
}

impl Version {
    /// The lowest application and protocol versions. They are assumed for a member that hasn't announced its versions.
    pub(crate) const FIRST: Self = Self { app: 0, protocol: 1 };

    pub(crate) fn lowest(self, other: Self) -> Self {
        Self { app: self.app.min(other.app), protocol: self.protocol.min(other.protocol) }
    }

    pub(crate) fn exceeds(self, other: Self) -> bool {
        self.lowest(other) != self
    }

    /// Whether a member with this protocol version sends and reads version announcements. Release 0.7.0 doesn't.
    pub(crate) const fn announces(self) -> bool {
        self.protocol > Self::FIRST.protocol
    }

    /// Fails if a program of this version is too old for the `group`.
    pub(crate) fn require(self, group: Self) -> Result<(), Error> {
        if group.protocol > self.protocol {
            return Err(ErrorKind::Unsupported.saying(format_args!(
                "this release of blockraft has protocol version {}, but its group has reached version {} and can't be \
                 downgraded: start this member with the release that the other members run",
                self.protocol, group.protocol
            )));
        }
        refuse_downgrade(self.app, group.app)
    }
}

impl GroupVersionTracker {
    pub(crate) async fn open(own: Version, files: &Arc<dyn FileStore>) -> Result<Self, Error> {
        // Treat a damaged version file as version 0 instead of stopping: the peers report the group's versions again.
        let app = if_found(with_files(files, load).await).inspect_err(not_kept).ok().flatten().unwrap_or(0);
        let identity = with_files(files, StoredMemberIdentity::load).await.inspect_err(not_kept);
        let stored = Version { app, protocol: identity.map_or(Version::FIRST.protocol, |(_, protocol)| protocol) };
        own.require(stored)?;
        let files = Arc::downgrade(files);
        Ok(Self {
            own,
            reported: Notify::new(),
            group: AtomicVersion::new(stored),
            heard: AtomicVersion::new(stored),
            files,
        })
    }

    /// The group's application version that is stored and in effect on this member.
    pub(crate) fn group(&self) -> u32 {
        self.in_effect().app
    }

    /// The version of the library's protocol that every member, present and future, understands. It only rises.
    pub(crate) fn protocol(&self) -> u32 {
        self.in_effect().protocol
    }

    pub(crate) fn in_effect(&self) -> Version {
        self.group.get()
    }

    pub(crate) fn hear(&self, group: Version) {
        self.heard.raise(group);
        self.reported.notify_one();
    }

    /// The highest application version that the group is known to have reached. It may not be in effect on this member
    /// yet.
    pub(crate) fn heard(&self) -> u32 {
        self.heard.get().app
    }

    /// The highest known versions of the group, or the reason to stop if this program is older.
    pub(crate) fn newest(&self) -> Result<Version, Error> {
        let group = self.heard.get();
        self.own.require(group).map(|()| group)
    }

    /// Whether the group's protocol version is known to be higher than `protocol`.
    pub(crate) fn has_passed(&self, protocol: u32) -> bool {
        self.heard.get().protocol > protocol
    }

    /// Stores the group's versions `group`, and puts them into effect. If they can't be stored, returns the time after
    /// which to try again.
    pub(crate) async fn adopt(&self, group: Version) -> Option<Duration> {
        let store = move |files: &dyn FileStore| {
            StoredMemberIdentity::raise_protocol(files, group.protocol).and_then(|()| store(files, group.app))
        };
        let stored = with_files(&self.files.upgrade()?, store).await;
        self.group.raise(group);
        stored.inspect_err(not_kept).err().map(|_| STORE_PAUSE)
    }
}

struct AtomicVersion {
    app: AtomicU32,
    protocol: AtomicU32,
}

impl AtomicVersion {
    fn new(version: Version) -> Self {
        Self { app: version.app.into(), protocol: version.protocol.into() }
    }

    fn get(&self) -> Version {
        Version { app: self.app.load(Ordering::Relaxed), protocol: self.protocol.load(Ordering::Relaxed) }
    }

    fn raise(&self, version: Version) {
        self.app.fetch_max(version.app, Ordering::Relaxed);
        self.protocol.fetch_max(version.protocol, Ordering::Relaxed);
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

pub(crate) fn load(files: &dyn FileStore) -> io::Result<u32> {
    checked_file::verify(files, NAME)?;
    Ok(checked_file::open(files, NAME)?.0)
}

/// Stores the group's application version. Version 0 removes the file, which an abandoned bootstrap may have left
/// behind.
pub(crate) fn store(files: &dyn FileStore, group: u32) -> io::Result<()> {
    if group == 0 {
        return files.remove(NAME);
    }
    checked_file::write(files, NAME, &group, Snapshot::of_bytes(|_| Ok(()))).map(drop)
}

const NAME: &str = "group-version";

const STORE_PAUSE: Duration = Duration::from_secs(30);
