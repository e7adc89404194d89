//! The file `cluster.toml`, which records the cluster's id and initial members.
//!
//! It is stored next to the CA key, and is needed to invite further members later.

use std::path::{Path, PathBuf};
use std::{fs, io};

use blockraft_types::ClusterId;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::data_dir::{MemberEntry, hex};
use crate::file_access::with_owner;

/// The cluster's id and members at the time of its bootstrap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BootstrapRecord {
    /// The version of the file format.
    pub format: u32,
    /// The cluster id, in hexadecimal digits.
    #[serde(with = "hex")]
    pub cluster: ClusterId,
    /// The cluster's initial members.
    ///
    /// If some have host names, `addresses.toml` in the same directory holds all addresses.
    #[serde(rename = "member")]
    pub members: Vec<MemberEntry>,
}

/// Why `cluster.toml` can't be read.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BootstrapRecordError {
    /// Reading the file failed.
    #[error("reading {}", path.display())]
    Io {
        /// The path of `cluster.toml`.
        path: PathBuf,
        /// The file system error.
        source: io::Error,
    },
    /// The file can't be parsed.
    #[error("{} can't be read", path.display())]
    Malformed {
        /// The path of `cluster.toml`.
        path: PathBuf,
        /// The parser's error.
        source: Box<toml::de::Error>,
    },
}

impl BootstrapRecord {
    /// Reads `cluster.toml` in the directory that `init` made.
    ///
    /// # Errors
    /// See [`BootstrapRecordError`].
    pub fn read(dir: &Path) -> Result<Self, BootstrapRecordError> {
        let path = dir.join("cluster.toml");
        let text = fs::read_to_string(&path)
            .map_err(|source| BootstrapRecordError::Io { path: path.clone(), source: with_owner(&path, source) })?;
        toml::from_str(&text).map_err(|source| BootstrapRecordError::Malformed { path, source: Box::new(source) })
    }

    pub(crate) fn to_text(&self) -> String {
        toml::to_string(self).expect("numbers, strings and lists always serialize to TOML")
    }
}
