//! A client's credentials directory: `client.toml` with the cluster and its members, `ca.pem`, `client.pem` and
//! `client.key`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use blockraft_input::text;
use blockraft_platform::durable_file;
use blockraft_transport::PeerAddress;
use blockraft_transport::address::ParseAddressError;
use blockraft_transport_quic::pki::files::{ReadSecretError, read_credentials, write_secret};
use blockraft_types::id::ParseIdError;
use blockraft_types::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::config::{ClientConfig, MemberAddress};

/// Why a credentials directory can't be used.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LoadCredentialsError {
    /// The directory has no `client.toml`, so it isn't a credentials directory.
    #[error("{} is not a client credentials directory: it has no {FILE}", dir.display())]
    NotACredentialsDirectory {
        /// The directory.
        dir: PathBuf,
    },
    /// A file can't be read.
    #[error("reading {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The private key can't be read, or other users have access to its file.
    #[error("can't load the client key")]
    Key(#[from] ReadSecretError),
    /// The file isn't TOML of the expected form.
    #[error("{} is not a client's configuration", path.display())]
    Toml {
        /// The file.
        path: PathBuf,
        /// The parse error.
        source: Box<toml::de::Error>,
    },
    /// The file has an unsupported format version.
    #[error("{} has format {found}, this release reads format {FORMAT}", path.display())]
    Format {
        /// The file.
        path: PathBuf,
        /// The format number in the file.
        found: u64,
    },
    /// The cluster's id is invalid.
    #[error("invalid cluster id in {}", path.display())]
    Cluster {
        /// The file.
        path: PathBuf,
        /// The parse error.
        source: ParseIdError,
    },
    /// The address of a member is invalid.
    #[error("invalid address of node {node} in {}", path.display())]
    Address {
        /// The file.
        path: PathBuf,
        /// The member.
        node: NodeId,
        /// The parse error.
        source: ParseAddressError,
    },
    /// The file's member list is empty, contains node id 0, or lists a node twice.
    #[error("{} must list at least one member, without duplicates or node id 0", path.display())]
    Members {
        /// The file.
        path: PathBuf,
    },
}

/// Why a credentials directory couldn't be written.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SaveCredentialsError {
    /// A file can't be written.
    #[error("writing {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The configuration can't be written as TOML.
    #[error("the client's configuration")]
    Toml(#[from] toml::ser::Error),
}

impl ClientConfig {
    /// Reads a credentials directory.
    ///
    /// # Errors
    ///
    /// [`LoadCredentialsError`], which names the file.
    pub fn load(dir: &Path) -> Result<Self, LoadCredentialsError> {
        let path = dir.join(FILE);
        let text = match fs::File::open(&path).and_then(|file| text::read(file, text::BYTES_MAX)) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(LoadCredentialsError::NotACredentialsDirectory { dir: dir.to_owned() });
            }
            Err(source) => return Err(LoadCredentialsError::Io { path, source }),
        };
        let (cluster, members) = parse(&path, &text)?;
        let key = dir.join(KEY);
        let credentials =
            read_credentials(&dir.join(CERTIFICATE), &key, &dir.join(AUTHORITY)).map_err(|error| match error {
                ReadSecretError::Io { path, source } if path != key => LoadCredentialsError::Io { path, source },
                error => error.into(),
            })?;
        Ok(Self::new(cluster, members, credentials))
    }

    /// Replaces the members in the `client.toml` of an existing directory, atomically.
    ///
    /// # Errors
    ///
    /// [`SaveCredentialsError`], which names the file.
    pub fn save_members(&self, dir: &Path, members: &[MemberAddress]) -> Result<(), SaveCredentialsError> {
        let text = client_toml(self.cluster, members)?;
        let path = dir.join(FILE);
        // Lock the directory, because a member and a command may update it at the same time. Locking errors are
        // ignored, since some network file systems can't lock directories.
        let _lock = fs::File::open(dir).and_then(|dir_handle| dir_handle.lock().map(|()| dir_handle));
        durable_file::replace_with(&path, text.as_bytes(), &dir.join(FILE_BESIDE), fs::File::create)
            .map_err(|source| SaveCredentialsError::Io { path, source })
    }

    /// Writes a credentials directory.
    ///
    /// The directory may exist, but must not contain any of the files yet. Only the owner can read the key. Options and
    /// the preferred member are not saved.
    ///
    /// # Errors
    ///
    /// [`SaveCredentialsError`], which names the file.
    pub fn save(&self, dir: &Path) -> Result<(), SaveCredentialsError> {
        let text = client_toml(self.cluster, &self.members)?;
        let failed = |path: &Path| {
            let path = path.to_owned();
            move |source| SaveCredentialsError::Io { path, source }
        };
        fs::create_dir_all(dir).map_err(failed(dir))?;
        write_secret(&dir.join(KEY), self.credentials.key_pem.as_bytes()).map_err(failed(&dir.join(KEY)))?;
        let public = [
            (CERTIFICATE, &self.credentials.certificate_pem),
            (AUTHORITY, &self.credentials.authority_pem),
            (FILE, &text),
        ];
        for (name, text) in public {
            let path = dir.join(name);
            let written = fs::File::create_new(&path).and_then(|mut file| {
                io::Write::write_all(&mut file, text.as_bytes())?;
                file.sync_all()
            });
            written.map_err(failed(&path))?;
        }
        fs::File::open(dir).and_then(|dir| dir.sync_all()).map_err(failed(dir))
    }
}

fn client_toml(cluster: ClusterId, members: &[MemberAddress]) -> Result<String, toml::ser::Error> {
    let member = |member: &MemberAddress| MemberToml { node: member.node.0, address: member.address.to_string() };
    let cluster = cluster.to_string();
    let member = members.iter().map(member).collect();
    toml::to_string(&ClientToml { format: FORMAT, cluster, member })
}

fn parse(path: &Path, text: &str) -> Result<(ClusterId, Vec<MemberAddress>), LoadCredentialsError> {
    let not_toml = |source| LoadCredentialsError::Toml { path: path.to_owned(), source: Box::new(source) };
    // Parse and check the format version on its own first, since a file in a later format may have other fields.
    let FormatVersion { format } = toml::from_str(text).map_err(not_toml)?;
    if format != FORMAT {
        return Err(LoadCredentialsError::Format { path: path.to_owned(), found: format });
    }
    let file: ClientToml = toml::from_str(text).map_err(not_toml)?;
    let cluster =
        file.cluster.parse().map_err(|source| LoadCredentialsError::Cluster { path: path.to_owned(), source })?;
    let distinct: BTreeSet<_> = file.member.iter().map(|member| member.node).collect();
    if distinct.is_empty() || distinct.contains(&0) || distinct.len() < file.member.len() {
        return Err(LoadCredentialsError::Members { path: path.to_owned() });
    }
    let member = |MemberToml { node, address }| -> Result<MemberAddress, LoadCredentialsError> {
        let node = NodeId(node);
        let address: Result<PeerAddress, _> = address.parse();
        let address =
            address.map_err(|source| LoadCredentialsError::Address { path: path.to_owned(), node, source })?;
        Ok(MemberAddress { node, address })
    };
    Ok((cluster, file.member.into_iter().map(member).collect::<Result<_, LoadCredentialsError>>()?))
}

#[derive(Deserialize)]
struct FormatVersion {
    format: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct ClientToml {
    format: u64,
    cluster: String,
    #[serde(default)]
    member: Vec<MemberToml>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct MemberToml {
    node: u64,
    address: String,
}

const FORMAT: u64 = 1;
const FILE: &str = "client.toml";
const FILE_BESIDE: &str = "client.toml.new";
const AUTHORITY: &str = "ca.pem";
const CERTIFICATE: &str = "client.pem";
const KEY: &str = "client.key";

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use blockraft_test_inputs::check_parser;

    use super::{FILE, client_toml, parse};

    #[test]
    fn mutated_client_files_name_each_member_once_and_survive_saving() {
        let sample = "format = 1\ncluster = \"07070707070707070707070707070707\"\n\
            [[member]]\nnode = 1\naddress = \"[::1]:4001\"\n[[member]]\nnode = 2\naddress = \"node-2.test:4001\"\n";
        check_parser(&[sample], |bytes| {
            let Ok((cluster, members)) = parse(Path::new(FILE), &String::from_utf8_lossy(bytes)) else { return false };
            let ids = BTreeSet::from_iter(members.iter().map(|member| member.node.0));
            assert!(ids.len() == members.len() && ids.first().is_some_and(|id| *id != 0));
            assert_eq!(parse(Path::new(FILE), &client_toml(cluster, &members).unwrap()).unwrap(), (cluster, members));
            true
        });
    }
}
