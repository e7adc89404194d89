//! Bootstraps a cluster.
//!
//! Creates the cluster id, the CA, a data directory for each initial member, and a client credentials directory.

use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use blockraft_transport::PeerAddress;
use blockraft_transport_quic::pki::authority::{CertificateValidity, IssueCertificateError, SUBJECT_DAYS};
use blockraft_transport_quic::pki::files::write_secret;
use blockraft_transport_quic::{Authority, ClientName, Subject};
use blockraft_types::{ClusterId, Incarnation, NodeId};
use rand::random;
use thiserror::Error;

use crate::address::{ip_of, is_one_host, listening_for};
use crate::address_file::{self, MemberAddresses};
use crate::bootstrap_record::BootstrapRecord;
use crate::data_dir::{DataDir, DataDirError, FORMAT, MemberEntry, NodeFile, make_new};
use crate::file_access::is_present;

/// The options of `init`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitOptions {
    /// The directory for all files of the cluster.
    ///
    /// The directory must be empty, or not exist yet.
    pub dir: PathBuf,
    /// The listen address of each member, for members and clients alike; the first address belongs to node 1.
    pub addresses: Vec<SocketAddr>,
}

/// The cluster that `init` created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitializedCluster {
    /// The id of the new cluster.
    pub cluster: ClusterId,
    /// The cluster's initial members.
    pub members: Vec<InitializedMember>,
    /// The client credentials directory.
    pub client_dir: PathBuf,
}

/// A member that `init` made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitializedMember {
    /// The node id.
    pub node: NodeId,
    /// The listen address.
    pub address: SocketAddr,
    /// The data directory, for `serve --data`.
    pub data_dir: PathBuf,
}

/// Why no cluster was created.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum InitError {
    /// A cluster has 1, 3, 5 or 7 members.
    #[error("a cluster has 1, 3, 5 or 7 members, not {members}")]
    Size {
        /// The requested number of members.
        members: usize,
    },
    /// Two members would listen on the same address.
    #[error("two members can't listen on {address}")]
    SharedAddress {
        /// The duplicate address.
        address: SocketAddr,
    },
    /// Two members would have the same host name and port.
    #[error("two members can't listen on {address}")]
    SharedName {
        /// The duplicate host name and port.
        address: PeerAddress,
    },
    /// An address has port 0, but members must know each other's ports in advance.
    #[error("{address} doesn't specify a port")]
    NoPort {
        /// The address without a port.
        address: SocketAddr,
    },
    /// An address doesn't identify a single host. It must lead to the same member from every machine.
    #[error("{address} isn't the address of a single host")]
    NotOneHost {
        /// The rejected address.
        address: SocketAddr,
    },
    /// A certificate couldn't be issued.
    #[error("issuing certificates")]
    Issue(#[from] IssueCertificateError),
    /// A directory couldn't be made.
    #[error(transparent)]
    Directory(#[from] DataDirError),
}

/// Bootstraps a cluster.
///
/// After an interruption the directory may be removed and the cluster created again: no node has run yet.
///
/// # Errors
/// See [`InitError`].
pub fn run(options: InitOptions) -> Result<InitializedCluster, InitError> {
    let InitOptions { dir, addresses } = options;
    form(dir, &addresses.into_iter().map(PeerAddress::from).collect::<Vec<_>>())
}

/// Bootstraps a cluster like [`run`], for members with host names or IP addresses.
///
/// A member with a host name listens on all addresses of its machine; [`InitializedMember::address`] is then 0.0.0.0.
///
/// # Errors
/// See [`InitError`].
///
/// # Panics
/// Never: the name of the first client is valid.
pub fn form(dir: PathBuf, addresses: &[PeerAddress]) -> Result<InitializedCluster, InitError> {
    form_with(dir, addresses, make_new)
}

/// As [`form`], but calls `prepare` instead of creating the directory.
pub(crate) fn form_with(
    dir: PathBuf,
    addresses: &[PeerAddress],
    prepare: impl FnOnce(&Path) -> Result<(), DataDirError>,
) -> Result<InitializedCluster, InitError> {
    check(addresses)?;
    let told: MemberAddresses = (1..).map(NodeId).zip(addresses.iter().cloned()).collect();
    let has_names = addresses.iter().any(|address| ip_of(address).is_none());
    let cluster = ClusterId::from_bytes(random());
    let numbered = addresses.iter().zip(1..);
    let members: Vec<MemberEntry> = numbered
        .map(|(address, id)| MemberEntry {
            node: NodeId(id),
            incarnation: Incarnation::from_bytes(random()),
            address: listening_for(address),
        })
        .collect();

    let unreadable = |source| DataDirError::Io { attempt: "reading", path: dir.clone(), source };
    if members.len() > 1 && is_present(&dir.join("blockraft.toml")).map_err(unreadable)? {
        // Refuse a settings file that would be ignored: only a single node reads one from the parent of its data
        // directory.
        return Err(DataDirError::Exists { path: dir.join("blockraft.toml") }.into());
    }
    prepare(&dir)?;
    let authority = Authority::generate(cluster)?;
    let secret = |path: PathBuf, bytes: &[u8]| {
        write_secret(&path, bytes).map_err(|source| DataDirError::Io { attempt: "writing", path, source })
    };
    secret(dir.join("ca.pem"), authority.certificate_pem().as_bytes())?;
    secret(dir.join("ca.key"), authority.key_pem().as_bytes())?;

    let bootstrap_record = BootstrapRecord { format: FORMAT, cluster, members: members.clone() };
    secret(dir.join("cluster.toml"), bootstrap_record.to_text().as_bytes())?;
    if has_names {
        address_file::write(&dir, &told)?;
    }

    let mut formed = Vec::with_capacity(members.len());
    for member in &members {
        let MemberEntry { node, incarnation, address } = *member;
        let identity = NodeFile { format: FORMAT, cluster, node, incarnation, joined: None, members: members.clone() };
        let credentials = authority.issue_for(&Subject::Node { cluster, node, incarnation }, first_validity(node))?;
        let data_dir = dir.join(format!("node-{node}"));
        DataDir::format(&data_dir, &identity, &credentials, &draw_reset_key())?;
        if has_names {
            address_file::write(&data_dir, &told)?;
        }
        formed.push(InitializedMember { node, address, data_dir });
    }

    let client_dir = dir.join("client");
    make_new(&client_dir)?;
    let name: ClientName = "admin".parse().expect("a short lower-case word is a valid client name");
    let credentials = authority.issue(&Subject::Client { cluster, name })?;
    secret(client_dir.join("ca.pem"), credentials.authority_pem.as_bytes())?;
    secret(client_dir.join("client.pem"), credentials.certificate_pem.as_bytes())?;
    secret(client_dir.join("client.key"), credentials.key_pem.as_bytes())?;
    secret(client_dir.join("client.toml"), client_file(cluster, &told).as_bytes())?;
    Ok(InitializedCluster { cluster, members: formed, client_dir })
}

/// The validity of a member's first certificate. The members' expiry dates are 30 days apart, so that a missed renewal
/// stops a single node, and not the cluster.
pub(crate) fn first_validity(node: NodeId) -> CertificateValidity {
    let earlier = u32::try_from(node.0).unwrap_or(0).saturating_mul(DAYS_BETWEEN_ENDS);
    CertificateValidity::starting_now(SUBJECT_DAYS.saturating_sub(earlier))
}

/// Generates a random key for QUIC stateless resets.
pub(crate) fn draw_reset_key() -> [u8; 64] {
    core::array::from_fn(|_| random())
}

/// The data directory of a single node, inside the directory that `serve` makes.
#[must_use]
pub fn single_node_data_dir(dir: &Path) -> PathBuf {
    dir.join("node-1")
}

fn check(addresses: &[PeerAddress]) -> Result<(), InitError> {
    if !matches!(addresses.len(), 1 | 3 | 5 | 7) {
        return Err(InitError::Size { members: addresses.len() });
    }
    for (index, named) in addresses.iter().enumerate() {
        let is_shared = addresses.iter().skip(index + 1).any(|other| other == named);
        let Some(address) = ip_of(named) else {
            if is_shared {
                return Err(InitError::SharedName { address: named.clone() });
            }
            continue;
        };
        if address.port() == 0 {
            return Err(InitError::NoPort { address });
        }
        if !is_one_host(address.ip()) {
            return Err(InitError::NotOneHost { address });
        }
        if is_shared {
            return Err(InitError::SharedAddress { address });
        }
    }
    Ok(())
}

/// The contents of `client.toml`, as read by `ClientConfig::load` of `blockraft-client`.
fn client_file(cluster: ClusterId, members: &MemberAddresses) -> String {
    let mut text = format!("format = 1\ncluster = \"{cluster}\"\n");
    for (node, address) in members {
        write!(text, "\n[[member]]\nnode = {node}\naddress = \"{address}\"\n").expect("writing to a String can't fail");
    }
    text
}

const DAYS_BETWEEN_ENDS: u32 = 30;

#[cfg(test)]
mod tests;
