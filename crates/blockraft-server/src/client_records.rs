//! Replicates the records of issued client keys, so that any member can list a client and revoke it by name.
//!
//! Commands write certificates to `issued/` on a volume, without the cluster. The volume's member creates a reference
//! for each of their keys, and keeps a copy of all members' records in `issued/` for those commands.
//!
//! ```text
//! blockraft/client/key/NAME/FINGERPRINT    the key's validity and issuer
//! blockraft/client/member/ID               the fingerprint of the `admin` key that the member's volume holds now
//! ```
//!
//! A restore drops these references, since it creates a new CA.

pub(crate) mod record;
pub(crate) mod replicate;

use core::time::Duration;
use std::collections::BTreeSet;
use std::thread;
use std::time::Instant;

use blockraft_client::status::furthest;
use blockraft_client::{Client, Consistency, DagError};
use blockraft_transport_quic::{ClientName, KeyFingerprint};
use blockraft_types::NodeId;

use crate::bootstrap::volume::MemberVolume;
use crate::certificates::CaDirectory;
use crate::client_records::record::{ADMIN, IN_USE, IssuedKeyRecord, KEYS};
use crate::own_references::list_through;

/// The unexpired keys that any member has issued under `name`, except the `admin` keys that members' volumes hold now.
///
/// # Errors
/// The cluster has no quorum, or can't be reached.
pub async fn keys_to_revoke(client: &Client, name: &ClientName) -> Result<Vec<KeyFingerprint>, DagError> {
    let listing = list_through(client, &format!("{KEYS}{name}/"), Consistency::Linearizable).await?;
    // Read the marks that say which `admin` keys are in use only after the key records. A member writes its mark before
    // its key's record, so a key in use is never seen without its mark.
    let in_use = list_through(client, IN_USE, Consistency::Linearizable).await?;
    let in_use: BTreeSet<_> =
        in_use.values().filter_map(|it| it.record().ok().map(KeyFingerprint::from_bytes)).collect();
    let records =
        listing.iter().filter_map(|(key, target)| IssuedKeyRecord::of_reference(&format!("{name}/{key}"), target));
    Ok(records.filter(|it| it.validity.days_left() >= 0 && !in_use.contains(&it.key)).map(|it| it.key).collect())
}

/// The members whose keys [`keys_to_revoke`] may miss, because they haven't replicated their records.
///
/// Empty if no member replicates records, as in a cluster created by `init`.
///
/// # Errors
/// The cluster has no quorum, or can't be reached.
pub async fn members_without_records(client: &Client) -> Result<Vec<NodeId>, DagError> {
    let in_use = list_through(client, IN_USE, Consistency::Linearizable).await?;
    if in_use.is_empty() {
        return Ok(Vec::new());
    }
    let nodes = client.status_all().await;
    let members = furthest(&nodes).into_iter().flat_map(|status| &status.groups).flat_map(|group| &group.members);
    Ok(members.map(|member| member.node).filter(|node| !in_use.contains_key(&node.to_string())).collect())
}

/// Blocks for up to a few seconds, until the cluster has recorded the newest key that `dir` has issued to the client
/// `name`.
///
/// Returns false if that is still pending. There is nothing to wait for unless `dir` is a member's volume.
#[must_use]
pub fn await_replication(dir: &CaDirectory, name: &ClientName) -> bool {
    if name.as_str() == ADMIN || !MemberVolume::at(dir.path()).has_plan() {
        return true;
    }
    let newest = dir.keys_of(name).ok().and_then(|keys| keys.first().copied());
    let begun = Instant::now();
    while !dir.copied_records().is_ok_and(|copied| copied.iter().any(|it| Some(it.record.key) == newest)) {
        if begun.elapsed() >= REPLICATION_TIMEOUT {
            return false;
        }
        #[expect(
            clippy::disallowed_methods,
            reason = "another process writes the file, and the caller has no runtime"
        )]
        thread::sleep(POLL_INTERVAL);
    }
    true
}

const REPLICATION_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[cfg(test)]
mod tests;
