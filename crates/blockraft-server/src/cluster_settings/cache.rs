//! A member's copy of the cluster's settings in its data directory.
//!
//! A long denylist has a file of its own. Its text then needs no memory, and other changes don't rewrite it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, BufReader, Cursor, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use anyhow::Context;
use blockraft_http::Denylist;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::durable_file;
use crate::settings::shared::{ClusterValues, DENYLIST, is_denylist};

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct SettingsCache {
    /// The log index of the last change to the cluster's settings.
    pub(super) changed: u64,
    /// The settings' values by key. A long denylist is represented by [`PLACEHOLDER`] followed by the hash of its
    /// value.
    pub(super) values: ClusterValues,
}

/// A long denylist that has been parsed, and copied to a staging file.
pub(super) struct LongDenylist {
    pub(super) rules: Denylist,
    /// The staging file with the list's text, which [`SettingsCache::write`] moves into place. The parsed rules apply
    /// even if writing it failed, as on a full disk.
    pub(super) staged: io::Result<File>,
}

/// Reads a sequence of pages as one continuous text.
struct PageReader<I>(Cursor<Vec<u8>>, I);

impl SettingsCache {
    /// Reads the cache file. If it is unreadable, the cache is empty and only the catalog's values apply.
    pub(super) fn read(data_dir: &Path) -> Self {
        let path = data_dir.join(SETTINGS_FILE);
        let kept = match fs::read_to_string(&path) {
            Ok(text) => toml::from_str(&text).map_err(|error| error.message().to_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error.to_string()),
        };
        kept.inspect_err(|error| warn!(path = %path.display(), error, "cluster_settings_not_kept")).unwrap_or_default()
    }

    /// Saves the cache to the data directory. The denylist files are written first, so that after a crash they are at
    /// least as recent as the other values.
    pub(super) fn write(
        &self,
        data_dir: &Path,
        before: &Self,
        staged: BTreeMap<String, io::Result<File>>,
    ) -> Result<(), anyhow::Error> {
        for (key, staged) in staged {
            let from = data_dir.join(staged_name(&key));
            let path = data_dir.join(file_name(&key));
            let renamed = staged.and_then(|file| file.sync_data()).and_then(|()| durable_file::rename(&from, &path));
            durable_file::remove(&from)?;
            renamed.with_context(|| format!("writing {}", path.display()))?;
        }
        durable_file::replace_toml(&data_dir.join(SETTINGS_FILE), self)?;
        for key in before.values.keys().filter(|key| before.is_long(key) && !self.is_long(key)) {
            let path = data_dir.join(file_name(key));
            durable_file::remove(&path).with_context(|| format!("removing {}", path.display()))?;
        }
        Ok(())
    }

    /// Parses the cached denylist `key`, or returns an error message.
    pub(super) fn denylist(&self, data_dir: &Path, key: &str) -> Result<Denylist, String> {
        if self.is_long(key) {
            let name = file_name(key);
            let read = File::open(data_dir.join(&name)).map(BufReader::new).and_then(Denylist::from_reader);
            return read.map_err(|error| format!("can't be read from the file {name}: {error}"));
        }
        let value = self.values.get(key).map_or("", String::as_str);
        value.parse().map_err(|_| "has a line that is not a valid rule in this release".to_owned())
    }

    fn is_long(&self, key: &str) -> bool {
        is_denylist(key) && self.values.get(key).is_some_and(|value| value.starts_with(PLACEHOLDER))
    }
}

impl LongDenylist {
    /// Parses a denylist page by page, while copying its text to a staging file. Returns `None` if the text isn't a
    /// valid list.
    pub(super) fn read(data_dir: &Path, key: &str, pages: impl Iterator<Item = Vec<u8>>) -> Option<Self> {
        let path = data_dir.join(staged_name(key));
        let mut staged = File::options().write(true).create(true).truncate(true).mode(0o600).open(path);
        let pages = pages.inspect(|page| {
            if let Ok(file) = &mut staged
                && let Err(error) = file.write_all(page)
            {
                staged = Err(error);
            }
        });
        let rules = Denylist::from_reader(BufReader::new(PageReader(Cursor::default(), pages))).ok()?;
        Some(Self { rules, staged })
    }

    /// Deletes the staging file of a denylist that was parsed but not moved into place.
    pub(super) fn discard(data_dir: &Path, key: &str) -> io::Result<()> {
        fs::remove_file(data_dir.join(staged_name(key)))
    }
}

impl<I: Iterator<Item = Vec<u8>>> Read for PageReader<I> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.0.position() == self.0.get_ref().len() as u64
            && let Some(page) = self.1.next()
        {
            self.0 = Cursor::new(page);
        }
        self.0.read(buffer)
    }
}

fn file_name(key: &str) -> String {
    format!("{DENYLIST_FILE}{}", key.strip_prefix(DENYLIST).unwrap_or_default().replace('.', "-"))
}

fn staged_name(key: &str) -> String {
    file_name(key) + ".new"
}

const SETTINGS_FILE: &str = "cluster-settings";

const DENYLIST_FILE: &str = "cluster-denylist";

/// The prefix of the value that stands in for a long denylist in the cache. It looks like a rule but isn't one, so no
/// valid list can begin with it, even one with a header.
pub(super) const PLACEHOLDER: &str = "//see-cluster-denylist:";

#[cfg(test)]
mod tests {
    use super::{DENYLIST, DENYLIST_FILE, LongDenylist, PLACEHOLDER, SettingsCache};

    #[test]
    fn a_long_denylist_has_its_own_file_until_it_is_unset() {
        let directory = tempfile::tempdir().unwrap();
        let dir = directory.path();
        let list = "name: ééé\n---\n/ipns/a.test\n/ipns/b.test";
        let long =
            LongDenylist::read(dir, DENYLIST, list.as_bytes().chunks(3).flat_map(|page| [page.to_vec(), Vec::new()]))
                .unwrap();
        let kept = SettingsCache { changed: 9, values: [(DENYLIST.to_owned(), PLACEHOLDER.to_owned())].into() };
        kept.write(dir, &kept, [(DENYLIST.to_owned(), long.staged)].into()).unwrap();
        kept.write(dir, &kept, [].into()).unwrap();
        assert_eq!([long.rules.len(), SettingsCache::read(dir).denylist(dir, DENYLIST).unwrap().len()], [2, 2]);
        SettingsCache::default().write(dir, &kept, [].into()).unwrap();
        assert!(kept.denylist(dir, DENYLIST).unwrap_err().contains(DENYLIST_FILE));
    }
}
