//! Tracks the bucket prefix that a restore fills, across its attempts.
//!
//! One local file stores the prefix's address, and another lists the packs that were uploaded and verified. A marker
//! object in the prefix shows that no attempt has finished. It is needed because the local directory may be a copy,
//! whose original has completed the restore and now runs on the prefix. No attempt removes a prefix.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, ensure};
use blockraft_node_core::tiering::BucketPrefix;
use blockraft_objects::ObjectStore;
use blockraft_types::ClusterId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::durable_file;

pub(super) struct UnfinishedRestore {
    /// The random id of the new cluster's attachment to the bucket. It is the last part of the prefix's name.
    pub(super) id: u64,
    pub(super) prefix: BucketPrefix,
    /// The keys of the packs that earlier attempts have uploaded and verified.
    pub(super) packs: BTreeSet<String>,
    name: String,
    journal: PathBuf,
}

#[derive(Serialize, Deserialize)]
struct RestoreNote {
    folder: String,
}

impl UnfinishedRestore {
    /// Reuses the prefix of the last attempt in `dir`, if that prefix is in this bucket and unfinished. Otherwise
    /// creates a new prefix.
    pub(super) async fn open(
        dir: &Path,
        cluster: ClusterId,
        store: &Arc<dyn ObjectStore>,
        address_of: impl Fn(&str) -> String,
    ) -> Result<Self, anyhow::Error> {
        let last = last_prefix(dir)?.unwrap_or_default();
        let journal = dir.join(JOURNAL);
        if let Some(id) = last.rsplit('-').next().and_then(|digits| u64::from_str_radix(digits, 16).ok()) {
            let name = BucketPrefix::name(cluster, id);
            let prefix = BucketPrefix::new(Arc::clone(store), name.clone(), None);
            if address_of(&name) == last && prefix.read(FLAG, 0..1).await?.is_some() {
                // The journal lists the packs that earlier attempts uploaded. Ignore read errors: a pack that is
                // missing from it is simply uploaded again.
                let lines = fs::read(&journal).unwrap_or_default();
                let packs = String::from_utf8_lossy(&lines).lines().map(str::to_owned).collect();
                return Ok(Self { id, prefix, packs, name, journal });
            }
        }
        let id = rand::random();
        let name = BucketPrefix::name(cluster, id);
        let prefix = BucketPrefix::create(Arc::clone(store), name.clone()).await?;
        durable_file::replace_toml(&dir.join(NOTE), &RestoreNote { folder: address_of(&name) })?;
        store.put(&format!("{name}/{FLAG}"), Bytes::from_static(b"\n")).await?;
        Ok(Self { id, prefix, packs: BTreeSet::new(), name, journal })
    }

    /// Opens the journal for appending. It has one line with the key of each pack that was uploaded and verified.
    pub(super) fn journal(&self) -> Result<File, anyhow::Error> {
        let opened = File::options().create(true).append(true).open(&self.journal);
        opened.with_context(|| format!("opening {}", self.journal.display()))
    }

    /// Marks the prefix as finished, so that no later attempt uses it.
    pub(super) async fn end(&self, store: &Arc<dyn ObjectStore>) -> Result<(), anyhow::Error> {
        ensure!(self.prefix.read(FLAG, 0..1).await?.is_some(), "a copy of this directory has completed the restore");
        Ok(store.delete(&format!("{}/{FLAG}", self.name)).await?)
    }
}

/// The address of the prefix that an interrupted restore into `dir` has left in a bucket.
pub(super) fn last_prefix(dir: &Path) -> Result<Option<String>, anyhow::Error> {
    let file = dir.join(NOTE);
    let attempt = || format!("reading {}", file.display());
    match fs::read_to_string(&file) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        text => Ok(Some(toml::from_str::<RestoreNote>(&text.with_context(attempt)?).with_context(attempt)?.folder)),
    }
}

/// Removes the local files that track an unfinished restore: the prefix's address and the pack journal.
pub(super) fn forget(dir: &Path) -> io::Result<()> {
    [JOURNAL, NOTE].iter().try_for_each(|name| durable_file::remove(&dir.join(name)))
}

const NOTE: &str = "restoring-bucket.toml";

const JOURNAL: &str = "restoring-packs";

const FLAG: &str = "probes/restoring";
