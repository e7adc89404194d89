//! The file with the denylist of the gateway, the RPC and the swarm, which is read again when it changes.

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

/// A denylist file, and the versions of it that were seen and read.
#[derive(Debug)]
pub(crate) struct DenylistFile {
    path: PathBuf,
    /// The version that was read last, with or without success.
    read: Option<FileVersion>,
    /// The version at the last check.
    seen: Option<FileVersion>,
    /// Whether the file has been blank since the start.
    is_blank: bool,
    /// A file that tells later starts that the list wasn't always blank.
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

    /// Refuses a blank file if this node had a list before, so that a restart doesn't lift its denials.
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

    /// Makes each new list the active one, until the node ends.
    pub(crate) async fn keep(mut self, active: ActiveDenylist) {
        loop {
            sleep(LOOK_INTERVAL).await;
            // Both reading and freeing a long list take time.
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

    /// Reads a new version once it has stayed the same between two checks. A half-written list would deny too little.
    fn look(&mut self) -> Option<Result<Denylist, anyhow::Error>> {
        let version = FileVersion::of(&self.path);
        if core::mem::replace(&mut self.seen, version) != version || self.read == version {
            return None;
        }
        // A failed download leaves a blank file.
        let list = read(&self.path).and_then(|list| list.with_context(|| self.blank_message()));
        self.read = version;
        (FileVersion::of(&self.path) == version).then_some(list)
    }
}

impl FileVersion {
    /// `None` for a missing file.
    fn of(path: &Path) -> Option<Self> {
        let file = fs::metadata(path).ok()?;
        Some(Self { inode: file.ino(), bytes: file.len(), changed: (file.ctime(), file.ctime_nsec()) })
    }
}

/// `None` for a blank file.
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
