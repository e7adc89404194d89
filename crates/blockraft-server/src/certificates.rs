//! Issues and renews certificates of nodes and clients, and replaces their certificate authority (CA).
//!
//! Renewal needs the directory with the CA key, but no running cluster, so expired certificates can be renewed too. A
//! running node presents its new certificate within seconds.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::{fs, io};

use blockraft_client::{ClientConfig, LoadCredentialsError, MemberAddress, SaveCredentialsError};
use blockraft_input::text;
use blockraft_transport_quic::pki::authority::{CertificateValidity, IssueCertificateError};
use blockraft_transport_quic::pki::credentials::CredentialsError;
use blockraft_transport_quic::pki::files::{ReadSecretError, read_secret};
use blockraft_transport_quic::{Authority, ClientName, Credentials, KeyFingerprint, Subject, held_certificates};
use blockraft_types::{ClusterId, NodeId};
use thiserror::Error;

use crate::bootstrap_record::{BootstrapRecord, BootstrapRecordError};
use crate::client_records::record::{COPY, CopiedClientRecord, IssuedKeyRecord, decode_copy};
use crate::data_dir::{DataDirError, NODE_CERTIFICATE, NODE_KEY, NodeFile};
use crate::{address_file, durable_file, file_access};

/// The directory created by `blockraft init`, which contains the key of the cluster's certificate authority (CA).
#[derive(Debug)]
pub struct CaDirectory {
    path: PathBuf,
    authority: Authority,
    /// The cluster's id and members at the time of its bootstrap.
    pub bootstrap_record: BootstrapRecord,
}

/// A client to which a certificate has been issued.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuedClient {
    /// The client's name.
    pub name: ClientName,
    /// The validity period of the client's newest certificate.
    pub validity: CertificateValidity,
    /// Which CA signed the client's newest certificate.
    pub signer: SigningAuthority,
}

/// Which CA signed a certificate: the current one, or the one that it replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SigningAuthority {
    /// The current CA.
    Authority,
    /// The previous CA. The certificate stays valid until that CA is dropped.
    Predecessor,
}

/// Why a command about certificates failed.
///
/// If a file couldn't be written, the new certificate may be in place all the same.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum CertificateError {
    /// The directory was not made by `init`.
    #[error("finding the certificate authority")]
    BootstrapRecord(#[from] BootstrapRecordError),
    /// The CA certificate or key can't be read.
    #[error("reading the certificate authority")]
    Authority(#[from] ReadSecretError),
    /// No certificate could be made.
    #[error("making a certificate")]
    Issue(#[from] IssueCertificateError),
    /// The data directory can't be read.
    #[error("reading the node's identity")]
    Node(#[from] DataDirError),
    /// The client's credentials directory can't be read.
    #[error("reading the client's identity")]
    Client(#[from] LoadCredentialsError),
    /// A certificate is damaged or has no subject.
    #[error("reading a certificate")]
    Credentials(#[from] CredentialsError),
    /// The client's credentials directory can't be written.
    #[error("writing the client credentials")]
    Save(#[from] SaveCredentialsError),
    /// The CA belongs to a different cluster than the node or client.
    #[error("{} belongs to cluster {found}, and the CA to cluster {authority}", path.display())]
    OtherCluster {
        /// The node's data directory, or the client's credentials directory.
        path: PathBuf,
        /// The cluster that the directory belongs to.
        found: ClusterId,
        /// The cluster that the CA belongs to.
        authority: ClusterId,
    },
    /// The certificate in the directory is not a client certificate.
    #[error("{} is not a client credentials directory", path.display())]
    NotAClient {
        /// The directory that was given as client credentials.
        path: PathBuf,
    },
    /// The client name is taken.
    #[error("there is a client called {name} already")]
    NameTaken {
        /// The requested client name.
        name: ClientName,
    },
    /// The CA key doesn't match the CA certificate, as after only one of the two was restored from a backup.
    #[error("ca.key in {} belongs to none of the certificates in ca.pem: take both from the same backup", path.display())]
    OtherKey {
        /// The CA directory.
        path: PathBuf,
    },
    /// There is no previous CA to drop.
    #[error("there is no previous certificate authority to drop: only the current one is trusted")]
    NoPredecessor,
    /// Dropping the previous CA would lock out clients that still use its certificates.
    #[error("these clients have a certificate from the old CA: {}", names(clients))]
    StillInUse {
        /// The clients whose certificate is from the previous CA.
        clients: Vec<ClientName>,
    },
    /// A file system operation failed.
    #[error("{attempt} {}", path.display())]
    Io {
        /// The attempted operation.
        attempt: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The file system error.
        source: io::Error,
    },
}

impl CaDirectory {
    /// Opens the CA directory that `init` created.
    ///
    /// # Errors
    /// `init` didn't make the directory, or the CA key can't be read.
    pub fn open(path: &Path) -> Result<Self, CertificateError> {
        let bootstrap_record = BootstrapRecord::read(path)?;
        let certificate_path = path.join(AUTHORITY_CERTIFICATE);
        let certificate = read_text(&certificate_path);
        let certificate = certificate.map_err(|source| ReadSecretError::Io { path: certificate_path, source })?;
        let key = read_secret(&path.join(AUTHORITY_KEY))?;
        let authority = Authority::from_pem(bootstrap_record.cluster, &certificate, &key)?;
        if !authority.has_certificate() {
            return Err(CertificateError::OtherKey { path: path.to_owned() });
        }
        Ok(Self { path: path.to_owned(), authority, bootstrap_record })
    }

    /// The cluster's certificate authority.
    #[must_use]
    pub const fn authority(&self) -> &Authority {
        &self.authority
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn into_authority(self) -> Authority {
        self.authority
    }

    /// Rotates the CA: a new CA signs all certificates from now on.
    ///
    /// Holders of a new certificate trust both CAs. Holders of an old certificate accept the new CA's certificates,
    /// because the old CA vouches for the new one.
    ///
    /// # Errors
    /// See [`CertificateError`].
    pub fn renew_authority(&mut self) -> Result<CertificateValidity, CertificateError> {
        let _lock = self.lock()?;
        self.authority = self.authority.succeed()?;
        self.write_authority()?;
        self.authority_validity()
    }

    /// The validity period of the CA certificate.
    ///
    /// # Errors
    /// The certificate can't be read.
    pub fn authority_validity(&self) -> Result<CertificateValidity, CertificateError> {
        let authority_pem = self.authority.certificate_pem().to_owned();
        let trusted = Credentials { certificate_pem: String::new(), key_pem: String::new(), authority_pem };
        Ok(trusted.authority_validity()?)
    }

    /// Drops the previous CA, so that holders of certificates issued from now on trust only the current one.
    ///
    /// The caller must have made sure that all members present certificates from the current CA.
    ///
    /// # Errors
    /// See [`CertificateError`]; nothing is changed while a known client has a certificate from the previous CA.
    pub fn drop_predecessor(&mut self) -> Result<(), CertificateError> {
        let _lock = self.lock()?;
        self.check_unused()?;
        self.authority.drop_predecessor();
        self.write_authority()
    }

    /// Checks that no known client needs the previous CA any more.
    ///
    /// # Errors
    /// [`CertificateError::NoPredecessor`], [`CertificateError::StillInUse`], or the copies of the client certificates
    /// can't be read.
    pub fn check_unused(&self) -> Result<(), CertificateError> {
        if !self.authority.has_predecessor() {
            return Err(CertificateError::NoPredecessor);
        }
        let still =
            |client: &IssuedClient| client.signer == SigningAuthority::Predecessor && client.validity.days_left() >= 0;
        let clients: Vec<_> = self.unrevoked_clients()?.into_iter().filter(still).map(|client| client.name).collect();
        if clients.is_empty() { Ok(()) } else { Err(CertificateError::StillInUse { clients }) }
    }

    /// Locks the directory until the returned file is closed, and reloads the CA: another process may have replaced it.
    fn lock(&mut self) -> Result<File, CertificateError> {
        let path = self.path.join(BOOTSTRAP_RECORD_FILE);
        let lock = File::options().append(true).open(&path).and_then(|file| file.lock().map(|()| file));
        let lock = lock.map_err(|source| CertificateError::Io { attempt: "locking", path, source })?;
        *self = Self::open(&self.path)?;
        Ok(lock)
    }

    /// Writes the CA certificates and then the CA key. In this order, a failure in between leaves only an extra
    /// certificate without a key, which is harmless.
    fn write_authority(&self) -> Result<(), CertificateError> {
        let certificate = self.authority.certificate_pem();
        let key = self.authority.key_pem();
        replace(&self.path, [(AUTHORITY_CERTIFICATE, certificate), (AUTHORITY_KEY, &key)])
    }

    /// Gives the node whose data directory is at `path` a new certificate and key for the same identity.
    ///
    /// Of the directory, only `node.toml` is needed.
    ///
    /// # Errors
    /// See [`CertificateError`].
    pub fn renew_node(&self, path: &Path) -> Result<(NodeId, CertificateValidity), CertificateError> {
        let NodeFile { cluster, node, incarnation, .. } = NodeFile::read(path)?;
        self.check_cluster(path, cluster)?;
        let credentials = self.authority.issue(&Subject::Node { cluster, node, incarnation })?;
        replace_credentials(path, (NODE_KEY, NODE_CERTIFICATE), &credentials)?;
        Ok((node, credentials.validity()?))
    }

    /// Gives the client whose credentials directory is at `path` a new certificate and key under the same name.
    ///
    /// # Errors
    /// See [`CertificateError`].
    pub fn renew_client(&self, path: &Path) -> Result<IssuedClient, CertificateError> {
        let config = ClientConfig::load(path)?;
        self.check_cluster(path, config.cluster)?;
        let subject = config.credentials.subject()?;
        let Subject::Client { name, .. } = &subject else {
            return Err(CertificateError::NotAClient { path: path.to_owned() });
        };
        let credentials = self.authority.issue(&subject)?;
        self.note(name, &credentials, &config.credentials.certificate_pem)?;
        replace_credentials(path, (CLIENT_KEY, CLIENT_CERTIFICATE), &credentials)?;
        Ok(IssuedClient { name: name.clone(), validity: credentials.validity()?, signer: SigningAuthority::Authority })
    }

    /// Creates the credentials directory of a new client at `path`.
    ///
    /// Its member addresses are copied from the `admin` client's credentials if those are in the CA directory, and
    /// otherwise from `cluster.toml`.
    ///
    /// # Errors
    /// See [`CertificateError`].
    pub fn issue_client(&self, name: &ClientName, path: &Path) -> Result<IssuedClient, CertificateError> {
        if self.unrevoked_clients()?.iter().any(|client| client.name == *name) {
            return Err(CertificateError::NameTaken { name: name.clone() });
        }
        let cluster = self.bootstrap_record.cluster;
        let named = address_file::read(&self.path)?;
        let born = || {
            self.bootstrap_record.members.iter().map(|member| {
                let address = named.get(&member.node).cloned().unwrap_or_else(|| member.address.into());
                MemberAddress { node: member.node, address }
            })
        };
        let members = match ClientConfig::load(&self.path.join(ADMIN_DIR)) {
            Ok(admin) if admin.cluster == cluster => admin.members,
            Ok(_) | Err(_) => born().collect(),
        };
        let credentials = self.authority.issue(&Subject::Client { cluster, name: name.clone() })?;
        self.note(name, &credentials, "")?;
        if let Err(error) = ClientConfig::new(cluster, members, credentials.clone()).save(path) {
            let _nobody_has_it = fs::remove_file(self.noted(name));
            return Err(error.into());
        }
        Ok(IssuedClient { name: name.clone(), validity: credentials.validity()?, signer: SigningAuthority::Authority })
    }

    /// All clients with a certificate, sorted by name.
    ///
    /// On a member's volume, this includes the clients issued on other members, as of the last time this member ran.
    ///
    /// # Errors
    /// The copies of the client certificates can't be read.
    pub fn clients(&self) -> Result<Vec<IssuedClient>, CertificateError> {
        self.clients_by(self.copied_records()?.into_iter().map(|copied| copied.record), &BTreeSet::new())
    }

    /// The clients that have revoked keys and no usable one. Revocations are recorded only on a member's volume, so the
    /// result is empty elsewhere.
    ///
    /// # Errors
    /// The copies of the client certificates can't be read.
    #[doc(hidden)]
    pub fn revoked_clients(&self) -> Result<BTreeSet<ClientName>, CertificateError> {
        let revoked = self.copied_records()?.into_iter().filter(|it| it.is_revoked);
        let mut names: BTreeSet<_> = revoked.map(|it| it.record.name).collect();
        for client in self.unrevoked_clients()? {
            names.remove(&client.name);
        }
        Ok(names)
    }

    /// Lists the clients, ignoring keys that are known to be revoked.
    fn unrevoked_clients(&self) -> Result<Vec<IssuedClient>, CertificateError> {
        let copied = self.copied_records()?;
        let revoked = copied.iter().filter(|it| it.is_revoked).map(|it| it.record.key).collect();
        // Ignore expired keys. Revoking a name skips them, so their records would otherwise reserve the name forever.
        let unexpired = copied.into_iter().map(|copied| copied.record).filter(|it| it.validity.days_left() >= 0);
        self.clients_by(unexpired, &revoked)
    }

    /// Lists each client with its newest key that isn't in `ignored`. The keys come from this directory's certificates
    /// and from `copied`, the records replicated from the cluster.
    fn clients_by(
        &self,
        copied: impl Iterator<Item = IssuedKeyRecord>,
        ignored: &BTreeSet<KeyFingerprint>,
    ) -> Result<Vec<IssuedClient>, CertificateError> {
        let mut records = Vec::new();
        for path in self.certificate_files()? {
            let Some(certificate_pem) = read_optional(&path)? else { continue };
            let shown = Credentials { certificate_pem, key_pem: String::new(), authority_pem: String::new() };
            // Parse the subject to report a damaged file, which `records_in` would silently skip.
            shown.subject()?;
            records.extend(self.records_in(&shown.certificate_pem).map(|(_, record)| record).take(1));
        }
        let mut newest = BTreeMap::<ClientName, IssuedClient>::new();
        let current = self.authority.key_fingerprint();
        for IssuedKeyRecord { name, key, validity, issuer } in records.into_iter().chain(copied) {
            let signer =
                if issuer == Some(current) { SigningAuthority::Authority } else { SigningAuthority::Predecessor };
            let rank = |client: &IssuedClient| (client.validity.until, client.signer == SigningAuthority::Authority);
            let found = IssuedClient { name: name.clone(), validity, signer };
            if !ignored.contains(&key) && newest.get(&name).is_none_or(|kept| rank(kept) < rank(&found)) {
                newest.insert(name, found);
            }
        }
        Ok(newest.into_values().collect())
    }

    /// Returns a record for each client key issued from this directory for its cluster, and the fingerprint of its
    /// current `admin` key.
    pub(crate) fn key_records(&self) -> Result<(Vec<IssuedKeyRecord>, Option<KeyFingerprint>), CertificateError> {
        let mut records = Vec::new();
        let mut admin = None;
        for path in self.certificate_files()? {
            let text = read_if_present(&path)?;
            let ours = self.records_in(&text).filter(|(cluster, _)| *cluster == self.bootstrap_record.cluster);
            let ours: Vec<_> = ours.map(|(_, record)| record).collect();
            // Overwrite `admin` for each file. The `admin` client's certificate is the last file, so its key is the one
            // that remains.
            admin = ours.first().map(|record| record.key);
            records.extend(ours);
        }
        Ok((records, admin))
    }

    /// The paths of the certificates in `issued/`, followed by that of the `admin` client's certificate.
    fn certificate_files(&self) -> Result<impl Iterator<Item = PathBuf>, CertificateError> {
        let noted = self.path.join(ISSUED);
        let failed = |source| CertificateError::Io { attempt: "reading", path: noted.clone(), source };
        let files = match fs::read_dir(&noted) {
            Ok(entries) => entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>().map_err(failed)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            Err(error) => return Err(failed(error)),
        };
        let certificates = files.into_iter().filter(|path| path.extension().is_some_and(|ending| ending == "pem"));
        Ok(certificates.chain([self.path.join(ADMIN_DIR).join(CLIENT_CERTIFICATE)]))
    }

    /// The client certificates in a PEM text, each with its cluster.
    fn records_in(&self, pem: &str) -> impl Iterator<Item = (ClusterId, IssuedKeyRecord)> {
        held_certificates(pem).into_iter().filter_map(|held| {
            let Subject::Client { cluster, name } = held.subject else { return None };
            let shown = Credentials { certificate_pem: held.pem, key_pem: String::new(), authority_pem: String::new() };
            let issuer = self.authority.has_issued(&shown).then(|| self.authority.key_fingerprint());
            Some((cluster, IssuedKeyRecord { name, key: held.key, validity: held.validity, issuer }))
        })
    }

    /// Reads this volume's local copy of the cluster-wide client key records, as its member last wrote it.
    pub(crate) fn copied_records(&self) -> Result<Vec<CopiedClientRecord>, CertificateError> {
        Ok(decode_copy(&read_if_present(&self.path.join(ISSUED).join(COPY))?))
    }

    fn check_cluster(&self, path: &Path, found: ClusterId) -> Result<(), CertificateError> {
        let authority = self.bootstrap_record.cluster;
        if found == authority {
            return Ok(());
        }
        Err(CertificateError::OtherCluster { path: path.to_owned(), found, authority })
    }

    fn noted(&self, name: &ClientName) -> PathBuf {
        self.path.join(ISSUED).join(format!("{name}.pem"))
    }

    /// The keys of all certificates that a client got from this directory and that haven't expired, newest first.
    ///
    /// Earlier releases kept a copy of the newest certificate only.
    ///
    /// # Errors
    /// The copies of the client certificates can't be read.
    pub fn keys_of(&self, name: &ClientName) -> Result<Vec<KeyFingerprint>, CertificateError> {
        let admin = self.path.join(ADMIN_DIR).join(CLIENT_CERTIFICATE);
        let text = read_if_present(&self.noted(name))? + &read_if_present(&admin)?;
        let mut keys = Vec::new();
        for held in held_certificates(&text) {
            let is_theirs = matches!(&held.subject, Subject::Client { name: holder, .. } if holder == name);
            if is_theirs && held.validity.days_left() >= 0 && !keys.contains(&held.key) {
                keys.push(held.key);
            }
        }
        Ok(keys)
    }

    /// Stores a copy of a client's certificate in `issued/`, from where a member replicates its key record to the
    /// cluster.
    ///
    /// The newest certificate comes first in the file. Older ones, including `replaced`, are kept until they expire,
    /// because somebody may still have their keys.
    fn note(&self, name: &ClientName, credentials: &Credentials, replaced: &str) -> Result<(), CertificateError> {
        let path = self.noted(name);
        let mut text = credentials.certificate_pem.trim_end().to_owned() + "\n";
        for held in held_certificates(&(read_if_present(&path)? + replaced)) {
            if held.validity.days_left() >= 0 && !text.contains(&held.pem) {
                text += &held.pem;
            }
        }
        file_access::create_subdirectory(&self.path, ISSUED)
            .and_then(|()| durable_file::replace(&path, text.as_bytes()))
            .map_err(|source| CertificateError::Io { attempt: "writing", path, source })
    }
}

/// Whether switching the credentials `shown` to the CA certificates `authority_pem` would revert to an older CA, which
/// other members may have dropped.
pub(crate) fn leads_back(shown: &Credentials, authority_pem: &str) -> Result<bool, CredentialsError> {
    let offered = Credentials { authority_pem: authority_pem.to_owned(), ..shown.clone() };
    let there = offered.authority_validity()?.until;
    let here = shown.authority_validity()?.until;
    Ok(there < here || there == here && !shown.trusts_all(authority_pem))
}

fn read_text(path: &Path) -> io::Result<String> {
    text::read(File::open(path)?, text::BYTES_MAX)
}

/// Reads a text file. A missing file counts as empty.
fn read_if_present(path: &Path) -> Result<String, CertificateError> {
    read_optional(path).map(Option::unwrap_or_default)
}

fn read_optional(path: &Path) -> Result<Option<String>, CertificateError> {
    match read_text(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(CertificateError::Io { attempt: "reading", path: path.to_owned(), source }),
    }
}

/// Replaces a key, its certificate and the trusted CA certificates.
///
/// The key file holds the new certificate too, so that key and certificate match after a power cut.
pub(crate) fn replace_credentials(
    dir: &Path,
    (key, certificate): (&str, &str),
    credentials: &Credentials,
) -> Result<(), CertificateError> {
    let Credentials { certificate_pem, authority_pem, .. } = credentials;
    let key_pem = credentials.key_and_certificate_pem();
    replace(dir, [(AUTHORITY_CERTIFICATE, authority_pem), (key, &key_pem), (certificate, certificate_pem)])
}

/// Replaces the given files of a directory, one after the other.
fn replace<const N: usize>(dir: &Path, files: [(&str, &str); N]) -> Result<(), CertificateError> {
    for (name, text) in files {
        let path = dir.join(name);
        durable_file::replace(&path, text.as_bytes()).map_err(|source| CertificateError::Io {
            attempt: "writing",
            path,
            source,
        })?;
    }
    Ok(())
}

fn names(clients: &[ClientName]) -> String {
    clients.iter().map(ClientName::as_str).collect::<Vec<_>>().join(", ")
}

/// The number of days before a certificate's expiry at which nodes and `blockraft status` begin to warn.
pub const WARNING_DAYS: i64 = 90;

/// The subdirectory of the CA directory that has copies of the issued client certificates.
pub(crate) const ISSUED: &str = "issued";

/// The credentials directory of the client that `init` creates.
pub(crate) const ADMIN_DIR: &str = "client";

/// The file with the trusted CA certificates. It exists in the CA directory, and in the directory of each member and
/// client.
pub(crate) const AUTHORITY_CERTIFICATE: &str = "ca.pem";
pub(crate) const AUTHORITY_KEY: &str = "ca.key";

/// The bootstrap record in the CA directory. This file is never replaced, so it also serves as the directory's lock.
pub(crate) const BOOTSTRAP_RECORD_FILE: &str = "cluster.toml";

const CLIENT_CERTIFICATE: &str = "client.pem";
const CLIENT_KEY: &str = "client.key";

#[cfg(test)]
mod tests;
