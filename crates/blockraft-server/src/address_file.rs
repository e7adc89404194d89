//! The file `addresses.toml`, which stores member addresses that the cluster's Raft configuration doesn't have yet.
//!
//! `init` writes host names into the file, because `node.toml` holds only IP addresses. `members move` and
//! `members relocate` add new addresses. The node connects to the other members at these addresses, and reports its own
//! to the cluster. An entry is deleted once the cluster's configuration has it, and the file is deleted with its last
//! entry. Older builds, such as commit 868a06d, ignore this file and read only `node.toml`.

use core::time::Duration;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Weak;
use std::{fs, io};

use blockraft_node::{MembersError, Node};
use blockraft_transport::{PeerAddress, Transport};
use blockraft_types::{Incarnation, Membership, MembershipChange, NodeId};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::address::listening_for;
use crate::data_dir::{DataDirError, NodeFile};
use crate::durable_file;

/// The addresses of members.
pub type MemberAddresses = BTreeMap<NodeId, PeerAddress>;

/// Writes new addresses of members, including the node itself, into the data directory of a stopped node at `path`.
///
/// # Errors
/// See [`DataDirError`]. The call is safe to repeat.
pub fn tell(path: &Path, moved: &MemberAddresses) -> Result<(), DataDirError> {
    let mut file = NodeFile::read(path)?;
    let mut told = read(path)?;
    told.extend(moved.iter().map(|(node, address)| (*node, address.clone())));
    write(path, &told)?;
    for member in &mut file.members {
        if let Some(address) = moved.get(&member.node) {
            member.address = listening_for(address);
        }
    }
    if let (Some(joined), Some(address)) = (&mut file.joined, moved.get(&file.node)) {
        *joined = listening_for(address);
    }
    file.replace(path)
}

/// Reads `addresses.toml` in the data directory at `path`: the members' new addresses that the cluster's configuration
/// didn't have yet.
pub(crate) fn read(path: &Path) -> Result<MemberAddresses, DataDirError> {
    read_file(path.join(FILE))
}

/// Reads a file in the format of `addresses.toml`. A missing file is empty.
pub(crate) fn read_file(path: PathBuf) -> Result<MemberAddresses, DataDirError> {
    let text = match fs::read_to_string(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(MemberAddresses::new()),
        Err(source) => return Err(DataDirError::Io { attempt: "reading", path, source }),
    };
    let file: AddressesToml =
        toml::from_str(&text).map_err(|source| DataDirError::Malformed { path: path.clone(), source })?;
    let mut told = MemberAddresses::new();
    for MemberToml { node, address } in file.member {
        let what = "expected addresses such as node-1.example:4001, 10.0.0.1:4001 or [::1]:4001, each node once";
        let address = address.parse().ok().filter(|_| !told.contains_key(&node));
        told.insert(node, address.ok_or_else(|| DataDirError::Contradiction { path: path.clone(), what })?);
    }
    Ok(told)
}

/// The address of each member of `membership`, as far as the data directory at `path` and the configuration know them.
pub(crate) fn of_members(path: &Path, file: &NodeFile, membership: &Membership) -> MemberAddresses {
    // Ignore read errors here: an unreadable address file makes the node's startup fail, which reports it.
    of_members_with(read(path).unwrap_or_default(), file, membership)
}

/// As [`of_members`], but takes the contents of `addresses.toml` as `pending` instead of reading the file.
pub(crate) fn of_members_with(pending: MemberAddresses, file: &NodeFile, membership: &Membership) -> MemberAddresses {
    let formatted = file.members.iter().cloned().chain(file.itself());
    let formatted = formatted.filter(|member| !member.address.ip().is_unspecified());
    let mut known: MemberAddresses = formatted.map(|member| (member.node, member.address.into())).collect();
    known.extend(membership.addresses.iter().filter_map(|(node, address)| Some((*node, address.parse().ok()?))));
    known.extend(pending);
    known.retain(|node, _| membership.incarnation(*node).is_some());
    known
}

pub(crate) fn write(path: &Path, told: &MemberAddresses) -> Result<(), DataDirError> {
    write_file(path.join(FILE), told)
}

/// Replaces a file in the format of `addresses.toml`, or deletes it if there are no addresses.
pub(crate) fn write_file(path: PathBuf, told: &MemberAddresses) -> Result<(), DataDirError> {
    let member = |(node, address): (&NodeId, &PeerAddress)| MemberToml { node: *node, address: address.to_string() };
    let file = AddressesToml { member: told.iter().map(member).collect() };
    let written = match toml::to_string(&file) {
        _ if told.is_empty() => durable_file::remove(&path),
        Ok(text) => durable_file::replace(&path, text.as_bytes()),
        Err(error) => Err(io::Error::other(error)),
    };
    written.map_err(|source| DataDirError::Io { attempt: "writing", path, source })
}

/// The parts of a started node that report new addresses to its cluster.
#[derive(Debug)]
pub(crate) struct AddressReporter {
    pub(crate) path: PathBuf,
    pub(crate) node: Node,
    pub(crate) ourselves: (NodeId, Incarnation),
    pub(crate) transport: Weak<dyn Transport>,
    /// An in-memory copy of `addresses.toml`, for tasks that must not wait for the disk.
    pub(crate) pending: watch::Sender<MemberAddresses>,
}

/// Connects to members at the addresses in the file, and reports this node's address to the cluster, until the file has
/// no entries left.
pub(crate) async fn spread(reporter: AddressReporter) {
    let AddressReporter { path, node, ourselves: (ourselves, incarnation), transport, pending } = reporter;
    let memberships = node.memberships();
    let before = memberships.borrow().membership.clone();
    for round in 0_u32.. {
        let known = memberships.borrow().membership.clone();
        let file_path = path.clone();
        let earlier = before.clone();
        let now = known.clone();
        let told = match spawn_blocking(move || remove_known(&file_path, ourselves, &earlier, &now)).await {
            Ok(Ok(told)) => told,
            Ok(Err(error)) => return warn!(error = &error as &dyn std::error::Error, "addresses_not_told"),
            // The runtime is shutting down.
            Err(_) => return,
        };
        pending.send_replace(told.clone());
        let Some(transport) = transport.upgrade().filter(|_| !told.is_empty()) else { return };
        dial(&*transport, told.iter().filter(|(node, _)| **node != ourselves), &known, round);
        drop(transport);
        if let Some(address) = told.get(&ourselves).filter(|_| known.incarnation(ourselves) == Some(incarnation)) {
            let address = Some(address.to_string());
            let change = MembershipChange::AddLearner { node: ourselves, incarnation, address };
            // Ask the cluster to record this node's new address, and give up only if it refuses. After any other
            // result, the next round repeats the request, until the Raft configuration has the address.
            if let Ok(Err(MembersError::Refused(refusal))) =
                timeout(node.adaptive_timeout(ROUND, 1), node.change_members(change)).await
            {
                return warn!(%refusal, "address_refused_by_the_cluster");
            }
        }
        sleep(ROUND).await;
    }
}

/// Deletes the entries of `addresses.toml` that the cluster's configuration has made obsolete, and returns the
/// remaining ones.
fn remove_known(
    path: &Path,
    ourselves: NodeId,
    before: &Membership,
    known: &Membership,
) -> Result<MemberAddresses, DataDirError> {
    // Reread the file on every call: `members move` may have written a newer address for this node.
    let mut told = read(path)?;
    let count = told.len();
    told.retain(|node, address| {
        let said = known.addresses.get(node);
        let agrees = said.is_some_and(|said| said == address.as_str());
        // Drop another member's entry if its address in the Raft configuration has changed since this node started:
        // that address is newer than the file's. For this node's own address, the file always takes precedence.
        let is_news = *node != ourselves && said.is_some() && said != before.addresses.get(node);
        !agrees && !is_news && !known.is_removed(*node)
    });
    if told.len() < count {
        write(path, &told)?;
    }
    Ok(told)
}

/// Dials unconnected members alternately at the address in the file and at the address in the configuration, because
/// either may be newer.
fn dial<'a>(
    transport: &dyn Transport,
    told: impl Iterator<Item = (&'a NodeId, &'a PeerAddress)>,
    known: &Membership,
    round: u32,
) {
    let peers = transport.peers();
    let is_connected = |node| peers.iter().any(|peer| peer.node == node && peer.connected.is_some());
    let attempt = round
        .checked_sub(2 * ROUNDS_PER_ATTEMPT)
        .map_or(round / ROUNDS_PER_ATTEMPT, |later| later / ROUNDS_PER_LATER_ATTEMPT);
    for (node, address) in told.filter(|(node, _)| !is_connected(**node)) {
        let said = known.addresses.get(node).and_then(|said| said.parse().ok());
        let address = said.filter(|_| attempt % 2 == 1).unwrap_or_else(|| address.clone());
        transport.set_peer(*node, Some(address));
    }
}

#[derive(Serialize, Deserialize)]
struct AddressesToml {
    #[serde(default)]
    member: Vec<MemberToml>,
}

#[derive(Serialize, Deserialize)]
struct MemberToml {
    node: NodeId,
    address: String,
}

const FILE: &str = "addresses.toml";

/// The interval at which the address file is processed (one round), and the timeout of a request to the cluster.
const ROUND: Duration = Duration::from_secs(1);

/// How many rounds (`ROUND`) one of a member's two addresses is dialled before switching to the other. A long-distance
/// dial takes a while.
const ROUNDS_PER_ATTEMPT: u32 = 4;

/// How many rounds (`ROUND`) each of a member's two addresses is dialled once both have failed. More than
/// `ROUNDS_PER_ATTEMPT`, because a DNS lookup takes five seconds for each name server that is down.
const ROUNDS_PER_LATER_ATTEMPT: u32 = 12;

#[cfg(test)]
mod tests;
