//! The name in a certificate: one URI, compared exactly.

use core::fmt;
use std::str::FromStr;

use blockraft_types::{ClusterId, Incarnation, NodeId};
use rustls_pki_types::CertificateDer;
use thiserror::Error;
use webpki::EndEntityCert;

/// The identity of a node or client, stored as the only name in its certificate.
///
/// The form is `blockraft://<cluster>/node/<id>/<incarnation>` or `blockraft://<cluster>/client/<name>`. The name
/// includes the role: a client certificate is refused on peer connections, and a node certificate on client
/// connections.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subject {
    /// A member, tied to one data directory.
    Node {
        /// The member's cluster.
        cluster: ClusterId,
        /// The member's id.
        node: NodeId,
        /// Identifies the member's data directory.
        incarnation: Incarnation,
    },
    /// A user of the cluster.
    Client {
        /// The cluster that the client may use.
        cluster: ClusterId,
        /// The client's name.
        name: ClientName,
    },
}

/// A client's name: 1 to 64 of `a-z A-Z 0-9 - _ .`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClientName(String);

/// Why a certificate or a text doesn't contain a valid [`Subject`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum SubjectError {
    /// The certificate can't be parsed.
    #[error("the certificate is malformed")]
    Malformed,
    /// The certificate doesn't have exactly one name, or has a name that isn't a URI.
    #[error("the certificate doesn't have exactly one URI name")]
    NotOneName,
    /// The name isn't in the form of a [`Subject`].
    #[error("the name {name:?} is not a blockraft name")]
    NotAName {
        /// The name, cut to 200 characters.
        name: String,
    },
}

impl Subject {
    /// Reads the subject from a certificate.
    ///
    /// This doesn't verify the certificate: trust the result only if its chain has already been verified.
    ///
    /// # Errors
    ///
    /// [`SubjectError`]: the certificate doesn't belong to a cluster.
    pub fn of_certificate(certificate: &CertificateDer<'_>) -> Result<Self, SubjectError> {
        let certificate = EndEntityCert::try_from(certificate).map_err(|_| SubjectError::Malformed)?;
        if certificate.valid_dns_names().next().is_some() {
            return Err(SubjectError::NotOneName);
        }
        let mut names = certificate.valid_uri_names();
        match (names.next(), names.next()) {
            (Some(name), None) => name.parse(),
            _ => Err(SubjectError::NotOneName),
        }
    }

    /// The cluster to which the node or client belongs.
    #[must_use]
    pub const fn cluster(&self) -> ClusterId {
        match self {
            Self::Node { cluster, .. } | Self::Client { cluster, .. } => *cluster,
        }
    }
}

impl FromStr for Subject {
    type Err = SubjectError;

    fn from_str(text: &str) -> Result<Self, SubjectError> {
        let parsed = parse(text).filter(|subject| subject.to_string() == text);
        parsed.ok_or_else(|| SubjectError::NotAName { name: text.chars().take(200).collect() })
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node { cluster, node, incarnation } => write!(f, "{SCHEME}{cluster}/node/{node}/{incarnation}"),
            Self::Client { cluster, name } => write!(f, "{SCHEME}{cluster}/client/{name}"),
        }
    }
}

impl ClientName {
    /// The name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for ClientName {
    type Err = SubjectError;

    fn from_str(text: &str) -> Result<Self, SubjectError> {
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        if !(1..=64).contains(&text.len()) || !text.bytes().all(allowed) {
            return Err(SubjectError::NotAName { name: text.chars().take(200).collect() });
        }
        Ok(Self(text.into()))
    }
}

impl fmt::Display for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

fn parse(text: &str) -> Option<Subject> {
    let mut parts = text.strip_prefix(SCHEME)?.split('/');
    let cluster = parts.next()?.parse().ok()?;
    let subject = match parts.next()? {
        "node" => {
            let node = NodeId(parts.next()?.parse().ok()?);
            let incarnation = parts.next()?.parse().ok()?;
            Subject::Node { cluster, node, incarnation }
        }
        "client" => Subject::Client { cluster, name: parts.next()?.parse().ok()? },
        _ => return None,
    };
    parts.next().is_none().then_some(subject)
}

const SCHEME: &str = "blockraft://";

#[cfg(test)]
mod tests;
