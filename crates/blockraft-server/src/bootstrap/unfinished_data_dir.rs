//! The staging directory `node.new`, in which a member with an empty volume stores its incarnation (in the file
//! `newcomer`) while it waits to join.
//!
//! One rename turns this directory into the data directory. So the incarnation survives a restart, but no copy remains
//! from which a member could format the same identity twice.

use core::time::Duration;
use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use blockraft_node::Node;
use blockraft_transport_quic::Subject;
use blockraft_types::{Incarnation, NodeId};
use rand::random;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{debug, info};

use crate::address_file::MemberAddresses;
use crate::bootstrap::secret::ClusterSecret;
use crate::bucket::key_file::KEY_FILE;
use crate::data_dir::{DataDir, DataDirError, NO_CONTENTS, NodeFile, SWARM_DIR, holds_only, make_new};
use crate::file_access::{is_absent, is_present, with_owner};
use crate::init::{draw_reset_key, first_validity};
use crate::location::{ON_VOLUME, SETTINGS};
use crate::{address_file, durable_file};

/// The unfinished data directory of a volume, locked until the value is dropped.
#[derive(Debug)]
pub(crate) struct UnfinishedDataDir {
    pub(crate) path: PathBuf,
    pub(crate) incarnation: Incarnation,
    _lock: File,
}

impl UnfinishedDataDir {
    /// Opens or creates the staging directory `node.new` on `volume`, and locks the volume.
    pub(crate) fn open(volume: &Path) -> Result<Self, anyhow::Error> {
        if !is_present(volume)? {
            make_new(volume)?;
        }
        let lock = File::options().create(true).append(true).open(volume.join("LOCK"));
        let lock = lock
            .map_err(|error| with_owner(&volume.join("LOCK"), error))
            .with_context(|| format!("writing to {}", volume.display()))?;
        match lock.try_lock() {
            Err(TryLockError::WouldBlock) => bail!(DataDirError::Locked { path: volume.to_owned() }),
            locked => locked.with_context(|| format!("locking {}", volume.display()))?,
        }
        let stores = [ON_VOLUME, "node-1", "log", "catalog", "blocks"].map(|name| volume.join(name));
        for store in &stores {
            let allowed = if store.ends_with(ON_VOLUME) { PREPARED.as_slice() } else { NO_CONTENTS.as_slice() };
            if has_more_than(store, allowed)? {
                bail!(
                    "{} is a part of a data directory without node.toml; to replace the member, empty {} except for \
                     your settings files",
                    store.display(),
                    volume.display()
                );
            }
        }
        let path = volume.join(ON_VOLUME).with_extension("new");
        if !is_present(&path)? {
            make_new(&path)?;
        }
        let file = path.join(FILE);
        // Refuse a directory that this member didn't create, because it will be emptied later. The incarnation file is
        // the first that a member writes there.
        if !is_present(&file)? && !is_present(&file.with_extension("new"))? && has_more_than(&path, &NO_CONTENTS)? {
            bail!("{} wasn't created by this member, which needs that path: move the directory away", path.display());
        }
        let kept = fs::read_to_string(&file).ok().and_then(|text| text.strip_prefix(FIRST_LINE)?.trim().parse().ok());
        // If the stored incarnation is missing or unreadable, generate a new one. That is as safe as starting on a
        // wiped volume.
        let incarnation = kept.unwrap_or_else(|| Incarnation::from_bytes(random()));
        durable_file::replace(&file, format!("{FIRST_LINE}{incarnation}\n").as_bytes())
            .with_context(|| format!("writing {}", file.display()))?;
        Ok(Self { path, incarnation, _lock: lock })
    }

    /// Formats the data directory, and returns its path.
    pub(crate) fn finish(
        self,
        file: &NodeFile,
        addresses: &MemberAddresses,
        secret: &ClusterSecret,
    ) -> Result<PathBuf, anyhow::Error> {
        // Remove whatever an interrupted earlier attempt has left, except the incarnation file and the operator's
        // files.
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            match entry.path() {
                kept if kept.ends_with(FILE) || PREPARED.iter().any(|name| kept.ends_with(name)) => {}
                dir if entry.file_type()?.is_dir() => fs::remove_dir_all(dir)?,
                file => fs::remove_file(file)?,
            }
        }
        let subject = Subject::Node { cluster: file.cluster, node: file.node, incarnation: file.incarnation };
        let credentials = match file.joined {
            Some(_) => secret.authority.issue(&subject)?,
            None => secret.authority.issue_for(&subject, first_validity(file.node))?,
        };
        address_file::write(&self.path, addresses)?;
        DataDir::fill(&self.path, file, &credentials, &draw_reset_key())?;
        let finished = self.path.with_extension("");
        // Move the operator's files in last, so that after an interruption the next start most likely still finds its
        // settings at their original path.
        for name in PREPARED {
            let from = finished.join(name);
            if from.is_symlink() || is_present(&from)? {
                let moved = durable_file::rename(&from, &self.path.join(name));
                moved
                    .map_err(|error| with_owner(&from, error))
                    .with_context(|| format!("moving {}", from.display()))?;
            }
        }
        durable_file::rename(&self.path, &finished).with_context(|| format!("making {}", finished.display()))?;
        Ok(finished)
    }
}

/// Whether `path` exists, and is either not a directory or has an entry that isn't in `names`.
fn has_more_than(path: &Path, names: &[&str]) -> Result<bool, anyhow::Error> {
    let reading = || format!("reading {}", path.display());
    Ok(is_present(path)? && !holds_only(path, names).map_err(|error| with_owner(path, error)).with_context(reading)?)
}

/// Makes a newly admitted member request its own promotion to voter, retrying until that succeeds, however long it
/// takes to catch up.
pub(crate) async fn become_voter(node: Node, id: NodeId, data_dir: PathBuf) {
    let file = data_dir.join(FILE);
    if is_absent(&file) {
        return;
    }
    while let Err(error) = node.promote_member(id).await {
        debug!(%error, "not_promoted_yet");
        sleep(PROMOTION_PAUSE).await;
    }
    info!(node = id.0, "became_voter");
    let _repeated_at_the_next_start = spawn_blocking(move || durable_file::remove(&file)).await;
}

/// The files that an operator may put into the data directory before the first start: a peer key to keep, and settings.
const PREPARED: [&str; 3] = [SWARM_DIR, KEY_FILE, SETTINGS];

const FILE: &str = "newcomer";
const FIRST_LINE: &str = "# blockraft newcomer 1\n";
const PROMOTION_PAUSE: Duration = Duration::from_secs(1);
