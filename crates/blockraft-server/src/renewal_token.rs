//! A token that carries a new certificate and key to a member on a machine without the CA key.
//!
//! Its holder can act as the node, also after the token's expiry, so the token is a file that only the owner can read.

use core::fmt;
use core::time::Duration;
use std::path::Path;
use std::time::SystemTime;

use blockraft_transport_quic::pki::authority::CertificateValidity;
use blockraft_transport_quic::pki::credentials::CredentialsError;
use blockraft_transport_quic::pki::files::{ReadSecretError, read_secret};
use blockraft_transport_quic::{Credentials, Subject};
use blockraft_types::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::certificates::{CaDirectory, CertificateError, leads_back, replace_credentials};
use crate::data_dir::{NODE_CERTIFICATE, NODE_KEY, NodeFile, read_credentials};
use crate::token::since_1970;

/// New credentials for one member. The certificate identifies the cluster, the node and its incarnation.
#[derive(Clone, Serialize, Deserialize)]
pub struct RenewalToken {
    /// The version of the token format. A join token doesn't have this field, so it can't be mistaken for a renewal
    /// token.
    renewal_format: u32,
    /// When the token expires, in seconds since 1970.
    expires: u64,
    certificate: String,
    key: String,
    authority: String,
}

/// Why a member can't be renewed with a token.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RenewalError {
    /// The token can't be read, or other users may read the file.
    #[error("reading the token")]
    Read(#[from] ReadSecretError),
    /// The text is not a renewal token. The parser's error is left out, since it may quote the key.
    #[error("this is not a token from `blockraft members renew`, or it is truncated")]
    Malformed,
    /// A newer release wrote the token.
    #[error("the token has format {found}, this release reads format {FORMAT}: use a newer release")]
    Newer {
        /// The format version of the token.
        found: u32,
    },
    /// The token has expired.
    #[error("the token expired {ago:?} ago; make a new one, or set this machine's clock")]
    Expired {
        /// How long ago the token expired.
        ago: Duration,
    },
    /// The token is for another cluster, node or incarnation, is damaged, or its certificate isn't valid now.
    #[error("this node can't use the renewal token")]
    Unfit(#[from] CredentialsError),
    /// The token was issued before a CA rotation that the node has already applied.
    #[error("the token is older than the last CA rotation; make a new one")]
    Outdated,
    /// The data directory can't be read or written.
    #[error(transparent)]
    Directory(#[from] CertificateError),
}

impl RenewalToken {
    /// Makes a token that is accepted for `lifetime`, and returns the validity of its certificate.
    ///
    /// # Errors
    /// The CA can't issue the certificate.
    pub fn issue(
        dir: &CaDirectory,
        node: NodeId,
        incarnation: Incarnation,
        lifetime: Duration,
    ) -> Result<(Self, CertificateValidity), CertificateError> {
        let credentials =
            dir.authority().issue(&Subject::Node { cluster: dir.bootstrap_record.cluster, node, incarnation })?;
        let validity = credentials.validity()?;
        let expires = since_1970(SystemTime::now()).saturating_add(lifetime).as_secs().min(i64::MAX.unsigned_abs());
        let Credentials { certificate_pem: certificate, key_pem: key, authority_pem: authority } = credentials;
        Ok((Self { renewal_format: FORMAT, expires, certificate, key, authority }, validity))
    }

    /// The text of the token.
    ///
    /// # Panics
    /// Never: numbers and strings always serialize to TOML.
    #[must_use]
    pub fn to_text(&self) -> String {
        toml::to_string(self).expect("numbers and strings always serialize to TOML")
    }

    /// Reads a token from a file. A byte order mark and Windows line endings are accepted.
    ///
    /// # Errors
    /// See [`RenewalError`].
    pub fn read(path: &Path) -> Result<Self, RenewalError> {
        let text = read_secret(path)?;
        let token: Self = toml::from_str(&text).map_err(|_| RenewalError::Malformed)?;
        if token.renewal_format > FORMAT {
            return Err(RenewalError::Newer { found: token.renewal_format });
        }
        Ok(token)
    }

    /// Writes the credentials into a data directory, which may be in use. Safe to repeat.
    ///
    /// # Errors
    /// See [`RenewalError`]; a refused token changes nothing.
    pub fn renew(&self, data_dir: &Path) -> Result<(NodeId, CertificateValidity), RenewalError> {
        let NodeFile { cluster, node, incarnation, .. } = NodeFile::read(data_dir).map_err(CertificateError::Node)?;
        let credentials = Credentials {
            certificate_pem: self.certificate.clone(),
            key_pem: self.key.clone(),
            authority_pem: self.authority.clone(),
        };
        credentials.check_for_node(Subject::Node { cluster, node, incarnation })?;
        let late = since_1970(SystemTime::now()).as_secs().saturating_sub(self.expires);
        if late > 0 {
            return Err(RenewalError::Expired { ago: Duration::from_secs(late) });
        }
        // Refuse a token that would undo a CA rotation. Skip this check if the current credentials are missing or
        // damaged, since a renewal is what repairs them.
        if read_credentials(data_dir).is_ok_and(|shown| leads_back(&shown, &self.authority).unwrap_or(false)) {
            return Err(RenewalError::Outdated);
        }
        replace_credentials(data_dir, (NODE_KEY, NODE_CERTIFICATE), &credentials)?;
        Ok((node, credentials.validity()?))
    }
}

impl fmt::Debug for RenewalToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RenewalToken").field("expires", &self.expires).finish_non_exhaustive()
    }
}

const FORMAT: u32 = 1;

#[cfg(test)]
mod tests;
