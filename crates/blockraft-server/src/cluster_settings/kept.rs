//! A member's copy of the cluster's settings in its data directory.
//!
//! A long denylist has a file of its own. Its text then needs no memory, and other changes don't rewrite it.

use std::path::Path;
use std::{fs, io};

use anyhow::Context;
use blockraft_blocks::{HashCode, Multihash};
use blockraft_http::Denylist;
use blockraft_member::settings_records::SHORT_VALUE_BYTES_MAX;
use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::durable_file;
use crate::settings::shared::{DENYLIST, Values};

#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Kept {
    /// The index of the last change.
    pub(super) changed: u64,
    /// A long denylist appears as [`PLACEHOLDER`] and its hash.
    pub(super) values: Values,
}

impl Kept {
    /// Without a readable file, the catalog alone counts.
    pub(super) fn read(data_dir: &Path) -> Self {
        let path = data_dir.join(SETTINGS_FILE);
        let kept = match fs::read_to_string(&path) {
            Ok(text) => toml::from_str(&text).map_err(|error| error.message().to_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error.to_string()),
        };
        kept.inspect_err(|error| warn!(path = %path.display(), error, "cluster_settings_not_kept")).unwrap_or_default()
    }

    /// Replaces a long denylist with its placeholder, and returns the text.
    pub(super) fn take_long_denylist(&mut self) -> Option<String> {
        let text = self.values.get_mut(DENYLIST).filter(|text| SHORT_VALUE_BYTES_MAX < text.len())?;
        let placeholder = format!("{PLACEHOLDER}{}", Multihash::of(HashCode::Sha2_256, text.as_bytes()));
        Some(core::mem::replace(text, placeholder))
    }

    /// Writes the list first, so that after a crash it is at least as recent as the other values.
    pub(super) fn write(&self, data_dir: &Path, long_denylist: Option<&str>) -> Result<(), anyhow::Error> {
        let path = data_dir.join(DENYLIST_FILE);
        if let Some(text) = long_denylist {
            durable_file::replace(&path, text.as_bytes()).with_context(|| format!("writing {}", path.display()))?;
        }
        durable_file::replace_toml(&data_dir.join(SETTINGS_FILE), self)?;
        if !self.denylist_value().starts_with(PLACEHOLDER) {
            durable_file::remove(&path).with_context(|| format!("removing {}", path.display()))?;
        }
        Ok(())
    }

    /// The rules, or the problem with them. Reads a long list from its file unless the text is given.
    pub(super) fn denylist(&self, data_dir: &Path, long_denylist: Option<&str>) -> Result<Denylist, String> {
        let text = long_denylist.unwrap_or_else(|| self.denylist_value());
        let parsed = if text.starts_with(PLACEHOLDER) {
            let read = fs::read_to_string(data_dir.join(DENYLIST_FILE));
            read.map_err(|error| format!("can't be read from the file {DENYLIST_FILE}: {error}"))?.parse::<Denylist>()
        } else {
            text.parse()
        };
        parsed.map_err(|_| "has a line that is no rule for this release".to_owned())
    }

    fn denylist_value(&self) -> &str {
        self.values.get(DENYLIST).map_or("", String::as_str)
    }
}

const SETTINGS_FILE: &str = "cluster-settings";

const DENYLIST_FILE: &str = "cluster-denylist";

/// No valid list begins like this, not even with a header: it looks like a rule, but isn't one.
const PLACEHOLDER: &str = "//see-cluster-denylist:";

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{DENYLIST, DENYLIST_FILE, Kept, SETTINGS_FILE, SHORT_VALUE_BYTES_MAX};

    #[test]
    fn a_long_denylist_has_its_own_file_until_it_is_unset() {
        let folder = tempfile::tempdir().unwrap();
        let (dir, list) = (folder.path(), format!("/ipns/a.test\n{}", "#".repeat(SHORT_VALUE_BYTES_MAX)));
        let mut kept = Kept { changed: 9, values: [(DENYLIST.to_owned(), list)].into() };
        let long = kept.take_long_denylist();
        kept.write(dir, long.as_deref()).unwrap();
        kept.write(dir, None).unwrap();
        assert!(fs::metadata(dir.join(SETTINGS_FILE)).unwrap().len() < 1_000);
        assert_eq!(Kept::read(dir).denylist(dir, None).unwrap().len(), 1);
        Kept::default().write(dir, None).unwrap();
        assert!(kept.denylist(dir, None).unwrap_err().contains(DENYLIST_FILE));
    }
}
