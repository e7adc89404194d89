//! The secret that all members of a cluster share: the cluster's id and its certificate authority.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::Arc;

use blockraft_input::text;
use blockraft_transport_quic::pki::authority::IssueCertificateError;
use blockraft_transport_quic::{Authority, Credentials, Subject};
use blockraft_types::ClusterId;
use rand::random;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::certificates::CaDirectory;
use crate::data_dir::hex;
use crate::input_rules::refuse_secret;

/// The secret of a cluster. Its holder can act as any member or client.
#[derive(Clone, Debug)]
pub struct ClusterSecret {
    cluster: ClusterId,
    pub(crate) authority: Arc<Authority>,
}

/// Why a cluster secret can't be generated or read.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SecretError {
    /// The file can't be read.
    #[error("reading {}", path.display())]
    #[non_exhaustive]
    Io {
        /// The path of the secret's file.
        path: PathBuf,
        /// The file system error.
        source: io::Error,
    },
    /// The text isn't a valid cluster secret. The error quotes nothing, since the text may hold a key.
    #[error("expected the whole output of `blockraft secret`")]
    Malformed,
    /// A newer release made the secret.
    #[error("the secret was created by a newer release: use that release")]
    Newer,
    /// The CA key or certificate couldn't be generated.
    #[error("can't create the certificate authority")]
    Issue(#[from] IssueCertificateError),
    /// The secret's text was given instead of a path.
    #[error("expected the name of the secret's file, not its text")]
    NoPath,
}

#[derive(Serialize, Deserialize)]
struct SecretFile {
    format: u32,
    #[serde(with = "hex")]
    cluster: ClusterId,
    certificate: String,
    key: String,
}

impl ClusterSecret {
    /// Makes the secret of a new cluster.
    ///
    /// # Errors
    /// [`SecretError::Issue`].
    pub fn generate() -> Result<Self, SecretError> {
        let cluster = ClusterId::from_bytes(random());
        Ok(Self { cluster, authority: Arc::new(Authority::generate(cluster)?) })
    }

    /// Builds the secret of an existing cluster from its CA directory.
    #[must_use]
    pub fn of(dir: CaDirectory) -> Self {
        Self { cluster: dir.bootstrap_record.cluster, authority: Arc::new(dir.into_authority()) }
    }

    /// Reads the secret in a file. Any permissions are accepted, since container engines choose those of mounted files.
    ///
    /// # Errors
    /// See [`SecretError`].
    pub fn read(path: impl AsRef<Path>) -> Result<Self, SecretError> {
        let path = path.as_ref();
        match File::open(path).and_then(|file| text::read(file, BYTES_MAX)) {
            Ok(text) => text.parse(),
            Err(_) if refuse_secret(&path.to_string_lossy()).is_err() => Err(SecretError::NoPath),
            Err(source) => Err(SecretError::Io { path: path.to_owned(), source }),
        }
    }

    /// The cluster's id.
    #[must_use]
    pub const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The contents of the secret's file.
    ///
    /// # Panics
    /// Never: a number and strings always serialize to TOML.
    #[must_use]
    pub fn to_text(&self) -> String {
        let certificate = self.authority.certificate_pem().to_owned();
        let key = self.authority.key_pem();
        let file = SecretFile { format: FORMAT, cluster: self.cluster, certificate, key };
        FIRST_LINE.to_owned() + &toml::to_string(&file).expect("a number and strings always serialize to TOML")
    }

    /// Issues new credentials for the `admin` client, which may change the membership.
    pub(crate) fn admin(&self) -> Result<Credentials, anyhow::Error> {
        Ok(self.authority.issue(&Subject::Client { cluster: self.cluster, name: "admin".parse()? })?)
    }
}

impl FromStr for ClusterSecret {
    type Err = SecretError;

    fn from_str(text: &str) -> Result<Self, SecretError> {
        let lines: Vec<&str> = text.split(['\r', '\n']).map(str::trim).filter(|line| !line.is_empty()).collect();
        let SecretFile { format, cluster, certificate, key } =
            toml::from_str(&lines.join("\n")).map_err(|_| SecretError::Malformed)?;
        if FORMAT < format {
            return Err(SecretError::Newer);
        }
        let authority = Authority::from_pem(cluster, &certificate, &key).ok().filter(Authority::has_certificate);
        Ok(Self { cluster, authority: Arc::new(authority.ok_or(SecretError::Malformed)?) })
    }
}

const FIRST_LINE: &str = "# The secret of a blockraft cluster. Its holder can read, change and delete all data.\n";
const FORMAT: u32 = 1;

/// The size limit for a secret's file: many times the size of a real secret.
const BYTES_MAX: u64 = 64 << 10;
