//! A node's data directory: identity, credentials, log, catalog and blocks.
//!
//! ```text
//! node-1/
//!   node.toml       cluster, node, incarnation, and the cluster's initial members
//!   addresses.toml  where members listen, as long as the cluster doesn't know it; mostly there is no such file
//!   blockraft.toml  settings (optional)
//!   bucket.env      the server and the keys of a bucket (optional)
//!   ca.pem node.pem node.key reset.key        a renewal writes the new certificate into node.key too, and that copy is used
//!   scrub           the position of the scrub, and the blocks that wait for a repair
//!   witness         what the node has seen of the others; made by the first process that serves it
//!   membership      a copy of the configuration in force, for a start without the catalog
//!   catalog.damaged asks for a rebuild of the catalog; the old files wait in catalog/damaged/ meanwhile
//!   cluster-settings  the settings of the cluster, as the node last obeyed them; only if the cluster has any
//!   lost-keys       the keys that the node refuses, as its catalog last listed them; mostly there is no such file
//!   rolled-back     why the directory isn't served any more, if others know more of its past than it holds
//!   fenced          the voter that reported this node as removed; the node acknowledges nothing while the file exists
//!   undone-recoveries  the voters whose fences the operator has lifted, and whose reports are ignored
//!   former-members.toml  the addresses of the members that a forced recovery of this node has removed
//!   rehearsal       marks a copy that only reads the bucket, has no swarm and connects to no member
//!   custom-parts    the stores that an embedding program has replaced, each with a directory such as log.custom/
//!   newcomer        the incarnation that a member drew on an empty volume, until the member votes
//!   cluster-exists  only in the unfinished `node.new/`: unlisted members have dialled this one, so it never bootstraps
//!   LOCK            held while a process serves the directory
//!   log/ catalog/ blocks/
//!   swarm/          private keys and remembered peers for the IPFS network; encrypted backups hold the keys
//!   log.damaged-1/ a damaged log that `blockraft recover` replaced; it can be deleted
//! ```
//!
//! A directory is formatted once, under a new incarnation. Serving never formats a directory: a node whose directory
//! was wiped is an unknown peer to its cluster, and must not vote after losing the record of its earlier votes.
//!
//! # If a file is lost
//!
//! Each file is *replicated* to all members, can be *derived* again, is the operator's *configuration*, or is part of
//! the member's *identity*. Add new files here too.
//!
//! In the data directory:
//!
//! | state | kind | if it is lost |
//! |---|---|---|
//! | `log/` | replicated | The leader sends the entries or a snapshot. |
//! | `catalog/`: the list of stored blocks, pins and pin requests, open uploads, tenants and their usage, references, MFS, tokens, revoked keys, issued clients, members' names and addresses, cluster settings, IPNS names and their sequence numbers, the names and removals of IPNS keys, fetch jobs, the bucket's address and packs, the catalog alarm, the mark of a replaced cluster | replicated | It is rebuilt. |
//! | `blocks/` | replicated | Blocks are fetched from members or the bucket, and the index is rebuilt from the segments. |
//! | IPNS keys in `swarm/keys/` | replicated, outside the log | Other members send them. |
//! | `membership`, `lost-keys`, `cluster-settings`, `cluster-denylist` | derived | They are written again from the log and the catalog. |
//! | `witness` | derived | Peers send their high-water marks again. Until then, only other members detect a rollback. |
//! | `fenced`, `rolled-back` | derived | The member that reported the removal or rollback reports it again. The files cover the time while it is down, and an empty disk can't vote. |
//! | `undone-recoveries` | derived | The recovered node can fence this one again, and the operator lifts the fence again. |
//! | `former-members.toml` | derived | The node looks for an undone recovery at the first and the listed addresses. |
//! | `scrub`, `catalog.damaged` | derived | A new pass or scan finds the damage again. |
//! | `swarm/peers`, `swarm/announced`, `swarm/receipts` | derived | The node bootstraps, and announces everything again. |
//! | `custom-parts`, `had-denylist` | derived | They record the configuration of earlier starts, to refuse a mistaken change. |
//! | `LOCK`, `newcomer`, `cluster-exists`, `*.new`, `node.toml.restoring`, `restoring-*`, `log.salvaging/`, `log.recovered/`, `log.damaged-N/`, `catalog/damaged/` | derived | They belong to a running process, or to a join, restore, recovery or rebuild that you can repeat. |
//! | `blockraft.toml`, `bucket.env`, `addresses.toml` | configuration | Keep settings outside the volume. Addresses stay here only until the log has them. |
//! | `node.toml`, `node.pem`, `node.key`, `ca.pem`, `reset.key`, the term and vote in `log/` | identity | Replace the member. |
//! | `swarm/keys/self` | identity | The replacement has a new peer ID, unless you restore the key. Once a name is published with this key, the other members have a copy. |
//!
//! Beside the data directory:
//!
//! | state | kind | if it is lost |
//! |---|---|---|
//! | `ca.key`, `ca.pem`, `cluster.toml`, `client/`, `plan.toml`, `restore-begun` | derived | They come from the secret and the member list, or from a repeated restore. With `init`, the first three are configuration. |
//! | `member-of-CLUSTER` in the host state | derived | The next start with the volume writes it. |
//! | `issued/` | replicated | The catalog has the records. |
//! | the secret, settings, denylist files, HTTPS keys, the private network's key, bucket credentials, the backup key | configuration | Keep your own copies. |

use std::fs::{self, File, TryLockError};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};

use blockraft_blocks_segment::{OpenFileLimits as StoreFiles, Options as SegmentOptions};
use blockraft_catalog_rocksdb::{RocksTable, RocksTableOptions};
use blockraft_log_rocksdb::RocksLog;
use blockraft_transport_quic::pki::files::{self, ReadSecretError, read_secret, write_secret};
use blockraft_transport_quic::{Credentials, ResetKey};
use blockraft_types::{ClusterId, Incarnation, Membership, NodeId};
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::durable_file;
use crate::file_access::{check_owner, is_absent, with_owner};
use crate::parts::segments::{MissingSegments, open_segments};

/// An opened data directory, locked until the value is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    /// The node's identity.
    pub identity: NodeFile,
    /// The node's certificate and key, and the trusted CA certificates.
    pub credentials: Credentials,
    /// The key for QUIC stateless resets, which let peers notice a restart at once.
    pub reset_key: ResetKey,
    lock: File,
}

impl Drop for DataDir {
    fn drop(&mut self) {
        // Unlock explicitly, because closing the lock file isn't enough: a child process that is just being started
        // holds a copy of the descriptor, and thereby the lock, until it runs its own program. If unlocking fails,
        // closing the file still releases the lock later.
        let _ = self.lock.unlock();
    }
}

/// The contents of `node.toml`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeFile {
    /// The format version of the data directory.
    pub format: u32,
    /// The cluster id, in hexadecimal digits.
    #[serde(with = "hex")]
    pub cluster: ClusterId,
    /// The node id.
    pub node: NodeId,
    /// The incarnation of the directory, in hexadecimal digits.
    #[serde(with = "hex")]
    pub incarnation: Incarnation,
    /// The address on which the node listens, if the node joined after the cluster's bootstrap.
    ///
    /// 0.0.0.0 stands for all addresses of the machine: other members reach the node by a host name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joined: Option<SocketAddr>,
    /// The cluster's initial members, including the node itself unless it joined later.
    #[serde(rename = "member")]
    pub members: Vec<MemberEntry>,
}

/// One of the cluster's initial members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MemberEntry {
    /// The node id.
    pub node: NodeId,
    /// The incarnation of the member's data directory, in hexadecimal digits.
    #[serde(with = "hex")]
    pub incarnation: Incarnation,
    /// The address on which the member listens.
    ///
    /// 0.0.0.0 stands for all addresses of the machine: other members reach the node by a host name.
    pub address: SocketAddr,
}

/// Why a data directory can't be formatted or opened.
///
/// Nothing in the directory was changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DataDirError {
    /// The path is not a data directory.
    #[error(
        "{} is not a data directory: there is no node.toml in it; `blockraft init` makes data directories, and a node \
         that lost its own must not come back under its old id", path.display()
    )]
    Missing {
        /// The path that has no `node.toml`.
        path: PathBuf,
    },
    /// The path exists already.
    #[error("{} exists already; nothing was changed", path.display())]
    Exists {
        /// The path that already exists.
        path: PathBuf,
    },
    /// Another process serves the directory.
    #[error("{} is in use by another process", path.display())]
    Locked {
        /// The locked data directory.
        path: PathBuf,
    },
    /// A newer release formatted the directory.
    #[error("{} has format {found}, this release reads format {FORMAT}: use a newer release", path.display())]
    Newer {
        /// The path of `node.toml`.
        path: PathBuf,
        /// The format version of the file.
        found: u32,
    },
    /// `node.toml` can't be parsed.
    #[error("{} can't be read", path.display())]
    Malformed {
        /// The path of `node.toml`.
        path: PathBuf,
        /// The parser's error.
        #[source]
        source: toml::de::Error,
    },
    /// `node.toml` contradicts itself.
    #[error("{}: {what}", path.display())]
    Contradiction {
        /// The path of the invalid file.
        path: PathBuf,
        /// What is wrong with the file's contents.
        what: &'static str,
    },
    /// A key file can't be read, or other users may read a key file.
    #[error("can't load a key in the data directory")]
    Secret(#[from] ReadSecretError),
    /// The log, the catalog, the block store or `node.toml` couldn't be created.
    #[error("formatting {}", path.display())]
    Format {
        /// The store or file that couldn't be created.
        path: PathBuf,
        /// The underlying error.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// A file system operation failed.
    #[error("{attempt} {}", path.display())]
    Io {
        /// The attempted operation.
        attempt: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The file system error.
        #[source]
        source: io::Error,
    },
}

impl DataDir {
    /// Formats a new directory at `path`.
    ///
    /// `node.toml` is written last: after an interrupted format the file is missing, and the directory is never served.
    ///
    /// # Errors
    /// See [`DataDirError`].
    pub fn format(
        path: &Path,
        identity: &NodeFile,
        credentials: &Credentials,
        reset_key: &[u8; 64],
    ) -> Result<(), DataDirError> {
        make_new(path)?;
        Self::fill(path, identity, credentials, reset_key)
    }

    /// Writes the files of a new data directory into the existing directory `path`.
    pub(crate) fn fill(
        path: &Path,
        identity: &NodeFile,
        credentials: &Credentials,
        reset_key: &[u8; 64],
    ) -> Result<(), DataDirError> {
        let secret = |name: &str, bytes: &[u8]| {
            let path = path.join(name);
            write_secret(&path, bytes).map_err(|source| DataDirError::Io { attempt: "writing", path, source })
        };
        secret("ca.pem", credentials.authority_pem.as_bytes())?;
        secret(NODE_CERTIFICATE, credentials.certificate_pem.as_bytes())?;
        secret(NODE_KEY, credentials.key_pem.as_bytes())?;
        secret("reset.key", HEXLOWER.encode(reset_key).as_bytes())?;
        secret("LOCK", b"")?;
        let log = path.join("log");
        RocksLog::format(&log).map_err(|source| DataDirError::Format { path: log, source: Box::new(source) })?;
        let catalog = path.join("catalog");
        RocksTable::create(&catalog, &RocksTableOptions::default())
            .map_err(|source| DataDirError::Format { path: catalog, source: Box::new(source) })?;
        let blocks = path.join("blocks");
        open_segments(&blocks, SegmentOptions::default(), StoreFiles::default(), MissingSegments::Create)
            .map_err(|source| DataDirError::Format { path: blocks, source: Box::new(source) })?;
        let text = toml::to_string(identity)
            .map_err(|source| DataDirError::Format { path: path.join("node.toml"), source: Box::new(source) })?;
        // Write `node.toml` under a temporary name, and then rename it. If it were written directly and its sync
        // failed, it would still be readable until the next reboot, and the node would start from it.
        secret("node.toml.new", text.as_bytes())?;
        let finished = path.join("node.toml");
        durable_file::rename(&path.join("node.toml.new"), &finished).map_err(|source| DataDirError::Io {
            attempt: "writing",
            path: finished,
            source,
        })
    }

    /// Opens a directory and takes its lock.
    ///
    /// # Errors
    /// See [`DataDirError`].
    pub fn open(path: &Path) -> Result<Self, DataDirError> {
        let identity = read_identity(path)?;
        let lock_path = path.join("LOCK");
        let failed = |source| DataDirError::Io {
            attempt: "locking",
            path: lock_path.clone(),
            source: with_owner(&lock_path, source),
        };
        // Open the lock file for writing too, because network file systems can't lock it otherwise.
        let lock = File::options().read(true).write(true).open(&lock_path).map_err(failed)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => DataDirError::Locked { path: path.to_owned() },
            TryLockError::Error(source) => failed(source),
        })?;
        // Sync the directory first: a killed process may have left a rename or a removal that a power cut would still
        // undo.
        File::open(path).and_then(|directory| directory.sync_all()).map_err(|source| DataDirError::Io {
            attempt: "syncing",
            path: path.to_owned(),
            source,
        })?;
        let credentials = read_credentials(path)?;
        let reset_path = path.join("reset.key");
        let reset_key = parse_reset_key(&read_secret(&reset_path)?)
            .ok_or(DataDirError::Contradiction { path: reset_path, what: "expected 128 hexadecimal digits" })?;
        Ok(Self { path: path.to_owned(), identity, credentials, reset_key, lock })
    }

    /// As [`open`](Self::open), but refuses to run as root on another user's directory. For commands that open the
    /// stores of a stopped node, since that creates files.
    pub(crate) fn open_as_owner(path: &Path) -> Result<Self, DataDirError> {
        let directory = Self::open(path)?;
        check_owner(path).map_err(|source| DataDirError::Io { attempt: "opening", path: path.to_owned(), source })?;
        Ok(directory)
    }

    /// Whether a formatted directory is at `path`. An unreadable directory counts as formatted, and
    /// [`open`](Self::open) reports the error.
    #[must_use]
    pub fn exists(path: &Path) -> bool {
        !is_absent(&path.join("node.toml"))
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The directory of the log.
    #[must_use]
    pub fn log(&self) -> PathBuf {
        self.path.join("log")
    }

    /// The directory of the catalog.
    #[must_use]
    pub fn catalog(&self) -> PathBuf {
        self.path.join("catalog")
    }

    /// The directory of the blocks.
    #[must_use]
    pub fn blocks(&self) -> PathBuf {
        self.path.join("blocks")
    }

    /// The file in which the node records how far it has seen each other member progress, to detect a rolled-back data
    /// directory.
    #[must_use]
    pub fn witness(&self) -> PathBuf {
        self.path.join("witness")
    }

    /// The file with the revoked keys.
    #[must_use]
    pub fn lost_keys(&self) -> PathBuf {
        self.path.join("lost-keys")
    }

    /// The file that marks the directory as rolled back, so that no process serves the directory again.
    #[must_use]
    pub fn rollback_verdict(&self) -> PathBuf {
        self.path.join(ROLLBACK_VERDICT)
    }

    /// The settings file that is read unless another one is named.
    #[must_use]
    pub fn settings(&self) -> PathBuf {
        self.path.join("blockraft.toml")
    }
}

impl NodeFile {
    /// Reads the identity of the node whose data directory is at `path`, whether or not the node runs.
    ///
    /// # Errors
    /// See [`DataDirError`].
    pub fn read(path: &Path) -> Result<Self, DataDirError> {
        read_identity(path)
    }

    /// Replaces `node.toml` in the data directory at `path`.
    pub(crate) fn replace(&self, path: &Path) -> Result<(), DataDirError> {
        let path = path.join("node.toml");
        let text = toml::to_string(self)
            .map_err(|source| DataDirError::Format { path: path.clone(), source: Box::new(source) })?;
        durable_file::replace(&path, text.as_bytes()).map_err(|source| DataDirError::Io {
            attempt: "writing",
            path,
            source,
        })
    }

    /// The cluster's initial Raft membership.
    #[must_use]
    pub fn genesis(&self) -> Membership {
        Membership::of_voters(self.members.iter().map(|member| (member.node, member.incarnation)))
    }

    /// This node's own id, incarnation and address: from `joined` if it joined later, or else from the list of initial
    /// members.
    #[must_use]
    pub fn itself(&self) -> Option<MemberEntry> {
        match self.joined {
            Some(address) => Some(MemberEntry { node: self.node, incarnation: self.incarnation, address }),
            None => self.members.iter().find(|member| member.node == self.node).cloned(),
        }
    }
}

/// Makes a new directory that only the owner can read, and missing parent directories. An empty directory is reused.
///
/// # Errors
/// The directory has contents, or can't be made.
pub(crate) fn make_new(path: &Path) -> Result<(), DataDirError> {
    let failed =
        |source| DataDirError::Io { attempt: "making", path: path.to_owned(), source: with_owner(path, source) };
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let changed = directories_with_new_names(path);
    fs::create_dir_all(parent).map_err(failed)?;
    match fs::DirBuilder::new().mode(0o700).create(path) {
        Ok(()) => {}
        Err(source) if source.kind() != io::ErrorKind::AlreadyExists => return Err(failed(source)),
        Err(_) if holds_only(path, &NO_CONTENTS).map_err(failed)? => {
            let mode = fs::metadata(path).map_err(failed)?.permissions().mode();
            // Ignore a failure to restrict the permissions: a mount point may belong to another user, and the key files
            // have their own permissions.
            let _if_ours = fs::set_permissions(path, fs::Permissions::from_mode(mode & !0o077));
            // Sync only the directory itself, because the parent of a mount point may be read-only or unreadable.
            return File::open(path).and_then(|dir| dir.sync_all()).map_err(failed);
        }
        Err(_) => return Err(DataDirError::Exists { path: path.to_owned() }),
    }
    // Sync the directories that were changed. Some file systems reorder writes, so a power cut could otherwise lose the
    // new directory and all files later written into it.
    changed.iter().try_for_each(|dir| File::open(dir)?.sync_all()).map_err(failed)
}

/// Whether `path` is a directory that holds nothing but `lost+found`, `blockraft.toml` and `bucket.env`.
#[must_use]
pub fn is_empty_directory(path: &Path) -> bool {
    holds_only(path, &NO_CONTENTS).unwrap_or(false)
}

/// Whether `path` is a directory whose entries are all in `names`.
pub(crate) fn holds_only(path: &Path, names: &[&str]) -> io::Result<bool> {
    let entries = match fs::read_dir(path) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(false);
        }
        entries => entries?,
    };
    for entry in entries {
        let found = entry?.file_name();
        if !names.iter().any(|name| found == *name) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The directories that get a new entry when `path` is created: its missing parents, and the nearest existing
/// directory.
fn directories_with_new_names(path: &Path) -> Vec<PathBuf> {
    let mut changed = Vec::new();
    for dir in path.ancestors().skip(1) {
        let dir = if dir.as_os_str().is_empty() { Path::new(".") } else { dir };
        changed.push(dir.to_owned());
        if !is_absent(dir) {
            break;
        }
    }
    changed
}

fn read_identity(path: &Path) -> Result<NodeFile, DataDirError> {
    let file = path.join("node.toml");
    let text = match fs::read_to_string(&file) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(DataDirError::Missing { path: path.to_owned() });
        }
        Err(source) => {
            return Err(DataDirError::Io { attempt: "reading", source: with_owner(&file, source), path: file });
        }
    };
    // The format version is checked first: this release may be unable to parse the other fields of a newer format.
    let version: FormatHeader =
        toml::from_str(&text).map_err(|source| DataDirError::Malformed { path: file.clone(), source })?;
    if version.format > FORMAT {
        return Err(DataDirError::Newer { path: file, found: version.format });
    }
    let identity: NodeFile =
        toml::from_str(&text).map_err(|source| DataDirError::Malformed { path: file.clone(), source })?;
    let contradiction = |what| Err(DataDirError::Contradiction { path: file.clone(), what });
    match identity.itself() {
        _ if identity.format != FORMAT => contradiction("unknown format"),
        _ if identity.members.iter().any(|member| member.node == NodeId(0)) => {
            contradiction("0 is not a valid member id")
        }
        _ if identity.genesis().voters.len() != identity.members.len() => contradiction("a member is listed twice"),
        None => contradiction("the node is missing from its own member list"),
        Some(_) if identity.joined.is_some() && identity.genesis().incarnation(identity.node).is_some() => {
            contradiction("a node that joined isn't among the cluster's initial members")
        }
        Some(itself) if itself.incarnation != identity.incarnation => {
            contradiction("the member list has a different incarnation of this node")
        }
        Some(_) => Ok(identity),
    }
}

/// The credentials of the node whose data directory is at `path`.
pub(crate) fn read_credentials(path: &Path) -> Result<Credentials, DataDirError> {
    Ok(files::read_credentials(&path.join(NODE_CERTIFICATE), &path.join(NODE_KEY), &path.join("ca.pem"))?)
}

#[derive(Deserialize)]
struct FormatHeader {
    format: u32,
}

fn parse_reset_key(text: &str) -> Option<ResetKey> {
    HEXLOWER_PERMISSIVE.decode(text.trim().as_bytes()).ok()?.try_into().ok().map(ResetKey::from_bytes)
}

/// Serializes ids as hexadecimal digits.
pub(crate) mod hex {
    use core::fmt::Display;
    use core::str::FromStr;

    use serde::de::Error as _;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(crate) fn serialize<T: Display, S: Serializer>(id: &T, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(id)
    }

    pub(crate) fn deserialize<'de, T: FromStr<Err: Display>, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<T, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(D::Error::custom)
    }
}

/// The data directory format of this release.
pub const FORMAT: u32 = 1;

/// The entries that a directory may have and still count as empty: the directory that `mkfs` creates, and the settings
/// and keys for the first start.
pub(crate) const NO_CONTENTS: [&str; 3] = ["lost+found", "blockraft.toml", "bucket.env"];

/// The file with the node's certificate.
pub(crate) const NODE_CERTIFICATE: &str = "node.pem";

/// The file with the node's private key. After a renewal the file also holds the new certificate.
pub(crate) const NODE_KEY: &str = "node.key";

/// The name that `node.toml` has until a restore has finished.
pub(crate) const UNFINISHED_RESTORE: &str = "node.toml.restoring";

/// A marker file in the parent of the data directory. It exists from the start of a restore until the restore has
/// created the node's files.
pub(crate) const UNFORMED_RESTORE: &str = "restore-begun";

/// The directory inside of `catalog` that keeps the old files during a rebuild.
pub(crate) const DAMAGED_CATALOG: &str = "damaged";

/// The subdirectory with the state and keys of the libp2p swarm.
pub(crate) const SWARM_DIR: &str = "swarm";

/// The file that marks a directory as rolled back.
pub(crate) const ROLLBACK_VERDICT: &str = "rolled-back";

#[cfg(test)]
mod tests;
