//! A token with which one new node joins a cluster.
//!
//! The token holds the node's identity, the cluster, and an expiry time. Its holder can act as the node, so the token
//! is a file that only the owner can read. A token is single-use: its node id belongs permanently to the data directory
//! that was formatted with it.

use core::time::Duration;
use std::net::SocketAddr;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use blockraft_transport_quic::pki::authority::IssueCertificateError;
use blockraft_transport_quic::pki::files::{ReadSecretError, read_secret};
use blockraft_transport_quic::{Authority, Credentials, Subject};
use blockraft_types::{ClusterId, Incarnation, NodeId};
use rand::random;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::bootstrap_record::BootstrapRecord;
use crate::data_dir::{DataDir, DataDirError, FORMAT, MemberEntry, NodeFile, hex};
use crate::init::draw_reset_key;

/// The identity and the cluster of a node that is to join.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JoinToken {
    /// The version of the token format.
    format: u32,
    #[serde(with = "hex")]
    cluster: ClusterId,
    /// The node id.
    pub node: NodeId,
    /// The incarnation of the data directory to be formatted.
    #[serde(with = "hex")]
    pub incarnation: Incarnation,
    /// The node's future listen address.
    pub address: SocketAddr,
    /// When the token expires, in seconds since 1970.
    expires: u64,
    certificate: String,
    key: String,
    authority: String,
    /// The members with which the cluster was bootstrapped.
    #[serde(rename = "member")]
    members: Vec<MemberEntry>,
}

/// Why a node can't join with a token.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum JoinError {
    /// The token can't be read, or other users may read the file.
    #[error("reading the token")]
    Read(#[from] ReadSecretError),
    /// The text is not a token.
    #[error("this is not a join token")]
    Malformed(#[source] Box<toml::de::Error>),
    /// A newer release wrote the token.
    #[error("the token has format {found}, this release reads format {FORMAT}: use a newer release")]
    Newer {
        /// The format version of the token.
        found: u32,
    },
    /// The token has expired.
    #[error("the token expired {ago:?} ago; remove node {node} and invite another one")]
    Expired {
        /// The node id in the token.
        node: NodeId,
        /// How long ago the token expired.
        ago: Duration,
    },
    /// The directory couldn't be formatted.
    #[error(transparent)]
    Format(#[from] DataDirError),
}

impl JoinToken {
    /// Makes an identity for `node` and a token for it, valid for `lifetime`.
    ///
    /// The caller must make sure that the id is never given to another node.
    ///
    /// # Errors
    /// The CA can't issue the certificate.
    pub fn issue(
        authority: &Authority,
        bootstrap_record: &BootstrapRecord,
        node: NodeId,
        address: SocketAddr,
        lifetime: Duration,
    ) -> Result<Self, IssueCertificateError> {
        let cluster = bootstrap_record.cluster;
        let incarnation = Incarnation::from_bytes(random());
        let credentials = authority.issue(&Subject::Node { cluster, node, incarnation })?;
        let expires = since_1970(SystemTime::now()).saturating_add(lifetime).as_secs();
        let Credentials { certificate_pem: certificate, key_pem: key, authority_pem: authority } = credentials;
        let members = bootstrap_record.members.clone();
        Ok(Self { format: FORMAT, cluster, node, incarnation, address, expires, certificate, key, authority, members })
    }

    /// The text of the token.
    ///
    /// # Panics
    /// Never: numbers, strings and lists always serialize to TOML.
    #[must_use]
    pub fn to_text(&self) -> String {
        toml::to_string(self).expect("numbers, strings and lists always serialize to TOML")
    }

    /// Reads the token in a file.
    ///
    /// # Errors
    /// See [`JoinError`].
    pub fn read(path: &Path) -> Result<Self, JoinError> {
        // Report this advice instead of the TOML parser's error, which may quote the private key.
        let advice = || serde::de::Error::custom("copy the whole token file from `blockraft members invite` again");
        let token: Self = toml::from_str(&read_secret(path)?).map_err(|_| JoinError::Malformed(Box::new(advice())))?;
        if token.format > FORMAT {
            return Err(JoinError::Newer { found: token.format });
        }
        Ok(token)
    }

    /// Formats the data directory of the token's node.
    ///
    /// # Errors
    /// See [`JoinError`]; an existing directory is never touched.
    pub fn join(&self, data_dir: &Path) -> Result<(), JoinError> {
        let late = since_1970(SystemTime::now()).saturating_sub(Duration::from_secs(self.expires));
        if !late.is_zero() {
            return Err(JoinError::Expired { node: self.node, ago: Duration::from_secs(late.as_secs()) });
        }
        let identity = NodeFile {
            format: FORMAT,
            cluster: self.cluster,
            node: self.node,
            incarnation: self.incarnation,
            joined: Some(self.address),
            members: self.members.clone(),
        };
        let credentials = Credentials {
            certificate_pem: self.certificate.clone(),
            key_pem: self.key.clone(),
            authority_pem: self.authority.clone(),
        };
        Ok(DataDir::format(data_dir, &identity, &credentials, &draw_reset_key())?)
    }
}

impl core::fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.debug_struct("JoinToken").field("node", &self.node).field("address", &self.address).finish_non_exhaustive()
    }
}

pub(crate) fn since_1970(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}

#[cfg(test)]
mod tests;
