//! The revoked keys, which every node of the cluster refuses.
//!
//! Each revoked key is stored as a named reference in the catalog, so the log replicates it to all nodes. A node also
//! saves the list in its data directory, so that it can refuse the keys at startup, before its catalog is open.

use core::fmt::Write;
use core::time::Duration;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Weak;
use std::{fs, io};

use blockraft_catalog::ReservedReferenceKind;
use blockraft_input::text;
use blockraft_node::{Consistency, Node, ReadError};
use blockraft_transport_quic::{KeyFingerprint, QuicTransport, Subject};
use serde::{Deserialize, Serialize};
use tokio::task::spawn_blocking;
use tokio::time::{MissedTickBehavior, interval, timeout};
use tracing::{info, warn};

use crate::durable_file;

/// The record of a revoked key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RevokedKeyRecord {
    /// The holder, such as `client laptop` or `node 3`; empty if only the fingerprint was known.
    pub holder: String,
    /// When the key was revoked, in seconds since 1970.
    pub since: u64,
}

/// Returns the name of the catalog reference that records `key` as revoked.
#[must_use]
pub fn reference_name(key: &KeyFingerprint) -> String {
    format!("{REVOKED_KEYS_PREFIX}{key}")
}

/// Parses the revoked key's fingerprint from a reference name; `None` for any other reference.
#[must_use]
pub fn key_of(reference_name: &str) -> Option<KeyFingerprint> {
    reference_name.strip_prefix(REVOKED_KEYS_PREFIX)?.parse().ok()
}

/// Describes the holder of a certificate, such as `node 3` or `client laptop`.
#[must_use]
pub fn holder(subject: &Subject) -> String {
    match subject {
        Subject::Node { node, .. } => format!("node {node}"),
        Subject::Client { name, .. } => format!("client {name}"),
    }
}

/// Reads the revoked keys saved in the file at `path`. An invalid line is skipped, with a warning.
pub(crate) fn read(path: &Path) -> BTreeSet<KeyFingerprint> {
    let text = match fs::File::open(path).and_then(|file| text::read(file, text::BYTES_MAX)) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return BTreeSet::new(),
        Err(error) => {
            warn!(path = %path.display(), error = &error as &dyn std::error::Error, "lost_keys_unreadable");
            return BTreeSet::new();
        }
    };
    let (keys, damaged): (Vec<_>, Vec<_>) =
        text.lines().filter(|line| *line != FIRST_LINE).map(str::parse::<KeyFingerprint>).partition(Result::is_ok);
    if !damaged.is_empty() {
        warn!(path = %path.display(), lines = damaged.len(), "lost_keys_damaged");
    }
    keys.into_iter().flatten().collect()
}

/// Polls the catalog for revoked keys until the node stops. Makes the transport refuse them, and saves the list to
/// `path`.
pub(crate) async fn follow(
    node: Node,
    transport: Weak<QuicTransport>,
    path: PathBuf,
    mut known: BTreeSet<KeyFingerprint>,
) {
    let mut kept = known.clone();
    let mut is_caught_up = false;
    let mut looks = interval(LOOK_INTERVAL);
    looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        looks.tick().await;
        // After a restart, the catalog may be older than the saved list. Until a linearizable read shows that the
        // catalog has caught up, keys are only added to the list, never removed.
        if !is_caught_up {
            let time_max = node.adaptive_timeout(LOOK_INTERVAL, 1);
            is_caught_up = matches!(timeout(time_max, listed(&node, Consistency::Linearizable)).await, Ok(Ok(_)));
        }
        // Try again at the next tick. The read fails only if the node is stopping or its disk is failing, which is
        // reported elsewhere.
        let Ok(mut listed) = listed(&node, Consistency::Local).await else { continue };
        if !is_caught_up {
            listed.extend(&known);
        }
        let Some(transport) = transport.upgrade() else { return };
        if listed != known {
            info!(keys = listed.len(), "lost_keys_changed");
            transport.refuse_keys(listed.clone());
            known = listed;
        }
        drop(transport);
        if known != kept {
            let path = path.clone();
            let text = text_of(&known);
            match spawn_blocking(move || durable_file::replace(&path, text.as_bytes())).await {
                Ok(Ok(())) => kept.clone_from(&known),
                Ok(Err(error)) => warn!(error = &error as &dyn std::error::Error, "lost_keys_not_kept"),
                // The blocking task was cancelled because the runtime is shutting down, so stop.
                Err(_) => return,
            }
        }
    }
}

async fn listed(node: &Node, consistency: Consistency) -> Result<BTreeSet<KeyFingerprint>, ReadError> {
    let mut keys = BTreeSet::new();
    let mut after = None;
    loop {
        let page = node.references(REVOKED_KEYS_PREFIX.to_owned(), after, PAGE, consistency).await?.value;
        keys.extend(page.references.iter().filter_map(|(name, _)| key_of(name.as_str())));
        after = page.next;
        if after.is_none() || keys.len() >= REVOKED_KEYS_MAX {
            return Ok(keys);
        }
    }
}

fn text_of(keys: &BTreeSet<KeyFingerprint>) -> String {
    let mut text = format!("{FIRST_LINE}\n");
    for key in keys {
        writeln!(text, "{key}").expect("writing to a String can't fail");
    }
    text
}

/// The prefix of the references for revoked keys.
pub const REVOKED_KEYS_PREFIX: &str = ReservedReferenceKind::RevokedKey.prefix();

/// The maximum number of revoked keys in a cluster. `blockraft lost-key add` refuses more.
pub const REVOKED_KEYS_MAX: usize = 10_000;

/// The header line of the file that stores the revoked keys.
const FIRST_LINE: &str = "# blockraft lost keys 1";

/// How often a node checks its catalog for revoked keys.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The maximum number of references per page when listing the revoked keys.
const PAGE: usize = 1_000;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use blockraft_transport_quic::KeyFingerprint;

    use super::{key_of, read, reference_name, text_of};

    #[test]
    fn the_list_survives_its_file_and_a_damaged_line_costs_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lost-keys");
        assert_eq!(read(&path), BTreeSet::new());
        let keys: BTreeSet<_> = [1, 2].map(|byte| KeyFingerprint::from_bytes([byte; 32])).into();
        fs::write(&path, text_of(&keys)).unwrap();
        assert_eq!(read(&path), keys);
        fs::write(&path, text_of(&keys) + "01010").unwrap();
        assert_eq!(read(&path), keys);
        fs::write(&path, b"\xff").unwrap();
        assert_eq!(read(&path), BTreeSet::new());
    }

    #[test]
    fn a_reference_names_its_key() {
        let key = KeyFingerprint::from_bytes([0xab; 32]);
        assert_eq!(key_of(&reference_name(&key)), Some(key));
        assert_eq!(key_of("blockraft/lost-key/"), None);
        assert_eq!(key_of("blockraft/token/ci"), None);
    }
}
