//! The file `custom-parts`, which records the custom stores of a data directory's first start, so that later starts
//! must use the same ones.
//!
//! If an empty store took the place of the one used before, a member would forget its votes or its blocks.

use std::collections::BTreeSet;
use std::{fs, io};

use anyhow::{Context, anyhow};
use blockraft_log::LogStore;
use blockraft_log_rocksdb::RocksLog;
use blockraft_types::GroupId;
use serde::{Deserialize, Serialize};

use crate::data_dir::DataDir;
use crate::durable_file;
use crate::error::{ErrorKind, ResultErrorKindExt, ServerError};
use crate::file_access::is_absent;

/// The contents of the file `custom-parts`, which exists only if a custom store is used.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct CustomStoresRecord {
    format: u32,
    /// The stores that are custom, each identified by the directory name of the default store that it replaces.
    custom: BTreeSet<String>,
    /// Whether a node has successfully started with these stores.
    pub(crate) used: bool,
}

impl CustomStoresRecord {
    /// Checks that `custom` is the same set of custom stores as in earlier starts, or records it on the first start.
    pub(crate) fn settle(directory: &DataDir, custom: BTreeSet<String>) -> Result<Option<Self>, ServerError> {
        let record = match Self::read(directory).or_kind(ErrorKind::Storage)? {
            Some(record) if record.custom == custom => record,
            Some(record) => return Err(mismatch(&record.custom, &custom)),
            None if custom.is_empty() => return Ok(None),
            None if has_run(directory).or_kind(ErrorKind::Storage)? => return Err(mismatch(&BTreeSet::new(), &custom)),
            None => Self { format: FORMAT, custom, used: false },
        };
        if !record.used {
            record.write(directory)?;
            // Delete the default stores that the custom ones replace. Earlier releases and `blockraft recover` would
            // open those empty stores; without them, they refuse this directory.
            for unused in record.custom.iter().map(|name| directory.path().join(name)).filter(|path| !is_absent(path)) {
                let removed = fs::remove_dir_all(&unused).with_context(|| format!("removing {}", unused.display()));
                removed.or_kind(ErrorKind::Storage)?;
            }
        }
        Ok(Some(record))
    }

    /// Records in the file `custom-parts` that a node has successfully started with these custom stores.
    pub(crate) fn mark_used(self, directory: &DataDir) -> Result<(), ServerError> {
        if self.used { Ok(()) } else { Self { used: true, ..self }.write(directory) }
    }

    fn read(directory: &DataDir) -> Result<Option<Self>, anyhow::Error> {
        let path = directory.path().join(FILE);
        let attempt = || format!("reading {}", path.display());
        let record: Self = match fs::read_to_string(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            text => toml::from_str(&text.with_context(attempt)?).with_context(attempt)?,
        };
        anyhow::ensure!(
            record.format == FORMAT,
            "{} has format {}: use a newer release",
            path.display(),
            record.format
        );
        Ok(Some(record))
    }

    fn write(&self, directory: &DataDir) -> Result<(), ServerError> {
        durable_file::replace_toml(&directory.path().join(FILE), self).or_kind(ErrorKind::Storage)
    }
}

fn has_run(directory: &DataDir) -> Result<bool, anyhow::Error> {
    Ok(RocksLog::open(directory.log()).context("opening the log")?.load(GroupId(0))?.is_some())
}

fn mismatch(before: &BTreeSet<String>, now: &BTreeSet<String>) -> ServerError {
    let [before, now] = [before, now].map(|names| match names.is_empty() {
        true => "the default stores".to_owned(),
        false => format!("custom stores for {}", Vec::from_iter(names.iter().map(String::as_str)).join(" and ")),
    });
    ErrorKind::Configuration.because(anyhow!(
        "the data directory was first started with {before}, and now with {now}: use the original stores, or replace the member"
    ))
}

const FILE: &str = "custom-parts";
const FORMAT: u32 = 1;
