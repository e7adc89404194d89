//! Loads a node's local denylist file, which applies to the gateway, the RPC API and the swarm, and reloads it when it
//! changes.

use core::time::Duration;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use blockraft_http::{ActiveDenylist, Denylist};
use blockraft_input::text;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{debug, info, warn};

use crate::file_access::{is_absent, is_present};
use crate::{durable_file, input_rules};

const MARKER_FILE: &str = "had-denylist";

/// A node's local denylist file, and the state for detecting changes to it.
#[derive(Debug)]
pub(crate) struct DenylistFile {
    path: PathBuf,
    /// The file's version when it was last read, whether or not that succeeded.
    read: Option<FileVersion>,
    /// The file's version at the last poll of its metadata.
    seen: Option<FileVersion>,
    /// Whether the denylist file has been blank ever since the node started.
    is_blank: bool,
    /// The path of the marker file which records that this node has had a non-blank denylist, so that later starts
    /// refuse a blank one.
    marker: Option<PathBuf>,
}

/// File metadata that changes when the file is written or replaced. Lists can be too long to compare by content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FileVersion {
    inode: u64,
    bytes: u64,
    changed: (i64, i64),
}

impl DenylistFile {
    /// Reads the file for the first time.
    pub(crate) fn open(path: &Path) -> Result<(Self, Denylist), anyhow::Error> {
        let version = FileVersion::of(path);
        let list = read(path)?;
        let file = Self { path: path.to_owned(), read: version, seen: version, is_blank: list.is_none(), marker: None };
        Ok((file, list.unwrap_or_default()))
    }

    /// Fails if the denylist file is blank although this node had a denylist before, so that a restart doesn't unblock
    /// the denied content.
    pub(crate) fn check_in(&self, data_dir: &Path) -> Result<(), anyhow::Error> {
        ensure!(!(self.is_blank && is_present(&data_dir.join(MARKER_FILE))?), self.blank_message());
        Ok(())
    }

    /// Checks the file, and records for later starts that this node has a list.
    pub(crate) fn used_in(mut self, data_dir: &Path) -> Result<Self, anyhow::Error> {
        self.check_in(data_dir)?;
        self.marker = Some(data_dir.join(MARKER_FILE));
        self.mark();
        Ok(self)
    }

    fn mark(&self) {
        if let Some(marker) = self.marker.as_ref().filter(|marker| !self.is_blank && is_absent(marker))
            && let Err(error) = durable_file::replace(marker, b"")
        {
            debug!(%error, "denylist_marker_not_written");
        }
    }

    fn blank_message(&self) -> String {
        let path = self.path.display();
        format!("http_denylist, {path}, is empty: restore the list, or write a comment line (#) to deny nothing")
    }

    /// Polls the denylist file, and activates each valid new version, until the node stops.
    pub(crate) async fn keep(mut self, active: ActiveDenylist) {
        loop {
            sleep(LOOK_INTERVAL).await;
            // Use a blocking thread, because both parsing a long list and dropping the old one take time.
            let active = active.clone();
            let Ok(((), file)) = spawn_blocking(move || (self.update(&active), self)).await else { return };
            self = file;
        }
    }

    fn update(&mut self, active: &ActiveDenylist) {
        match self.look() {
            Some(Ok(list)) => {
                let rules = list.len();
                self.is_blank = false;
                self.mark();
                active.replace(list);
                info!(rules, "http_denylist_read_again");
            }
            Some(Err(error)) => warn!(error = format!("{error:#}"), "new_http_denylist_unusable"),
            None => {}
        }
    }

    /// Reads the file if it has changed, but only once it has been the same for two polls, because a half-written list
    /// would deny too little.
    fn look(&mut self) -> Option<Result<Denylist, anyhow::Error>> {
        let version = FileVersion::of(&self.path);
        if core::mem::replace(&mut self.seen, version) != version || self.read == version {
            return None;
        }
        // Treat a blank file as an error, since that is what a failed download leaves.
        let list = read(&self.path).and_then(|list| list.with_context(|| self.blank_message()));
        self.read = version;
        (FileVersion::of(&self.path) == version).then_some(list)
    }
}

impl FileVersion {
    /// Reads the version of the file at `path`. Returns `None` if the file is missing.
    fn of(path: &Path) -> Option<Self> {
        let file = fs::metadata(path).ok()?;
        Some(Self { inode: file.ino(), bytes: file.len(), changed: (file.ctime(), file.ctime_nsec()) })
    }
}

/// Reads and parses a denylist file. Returns `None` if it is blank.
fn read(path: &Path) -> Result<Option<Denylist>, anyhow::Error> {
    let text = fs::File::open(path).and_then(|file| text::read(file, BYTES_MAX));
    let text = text.with_context(|| format!("reading http_denylist, {}", path.display()))?;
    let list = (!text.trim().is_empty()).then(|| input_rules::denylist(&text)).transpose();
    let list = list.with_context(|| format!("http_denylist, {}, can't be used", path.display()))?;
    for problem in list.iter().flat_map(|list| list.warnings(&text)) {
        warn!(path = %path.display(), problem, "http_denylist_rule_ineffective");
    }
    Ok(list)
}

/// The size limit for a denylist file: enough for over ten million rules.
const BYTES_MAX: u64 = 1 << 30;

const LOOK_INTERVAL: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests;
