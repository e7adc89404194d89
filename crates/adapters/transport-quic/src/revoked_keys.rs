//! Revoked keys, which a node refuses although their certificates are valid, because somebody else may hold a copy.

use core::fmt;
use core::str::FromStr;
use std::collections::BTreeSet;
use std::sync::Arc;

use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use rustls_pki_types::CertificateDer;
use thiserror::Error;
use tokio::sync::watch;
use x509_parser::parse_x509_certificate;

use crate::provider::digest::{SHA256, digest};
use crate::refusal::ConnectionCloseReason;
use crate::subject::SubjectError;

/// The fingerprint of a public key: SHA-256 of the key as it stands in certificates (SubjectPublicKeyInfo, DER).
///
/// All certificates of one key have the same fingerprint, and a renewal changes the fingerprint because it creates a
/// new key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct KeyFingerprint([u8; 32]);

/// Text that isn't a fingerprint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a key fingerprint must have 64 hexadecimal digits")]
pub struct ParseFingerprintError;

impl KeyFingerprint {
    /// Makes a fingerprint of its bytes.
    #[must_use]
    pub const fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// The bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    /// The fingerprint of a certificate's key.
    ///
    /// # Errors
    ///
    /// [`SubjectError::Malformed`]: the bytes are no certificate.
    pub fn of_certificate(shown: &CertificateDer<'_>) -> Result<Self, SubjectError> {
        let (_, parsed) = parse_x509_certificate(shown).map_err(|_| SubjectError::Malformed)?;
        Ok(Self::of_public_key(parsed.tbs_certificate.subject_pki.raw))
    }

    /// The fingerprint of a DER-encoded `SubjectPublicKeyInfo`.
    pub(crate) fn of_public_key(der: &[u8]) -> Self {
        Self(digest(&SHA256, der).as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }
}

impl fmt::Display for KeyFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&HEXLOWER.encode(&self.0))
    }
}

impl fmt::Debug for KeyFingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for KeyFingerprint {
    type Err = ParseFingerprintError;

    fn from_str(text: &str) -> Result<Self, ParseFingerprintError> {
        let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).ok();
        bytes.and_then(|bytes| bytes.try_into().ok()).map(Self).ok_or(ParseFingerprintError)
    }
}

/// The set of revoked keys, shared by all connections of a node.
#[derive(Clone, Debug)]
pub(crate) struct RevokedKeys {
    keys: Arc<watch::Sender<BTreeSet<KeyFingerprint>>>,
}

impl RevokedKeys {
    pub(crate) fn new() -> Self {
        Self { keys: Arc::new(watch::Sender::default()) }
    }

    /// Replaces the set of revoked keys. Open connections that use one of them are closed.
    pub(crate) fn replace(&self, keys: BTreeSet<KeyFingerprint>) {
        self.keys.send_if_modified(|known| {
            let differs = *known != keys;
            *known = keys;
            differs
        });
    }

    /// Fails if `key` is revoked.
    pub(crate) fn check(&self, key: &KeyFingerprint) -> Result<(), ConnectionCloseReason> {
        if self.keys.borrow().contains(key) { Err(ConnectionCloseReason::LostKey) } else { Ok(()) }
    }

    /// Resolves once `key` is revoked.
    pub(crate) async fn until_listed(&self, key: &KeyFingerprint) -> ConnectionCloseReason {
        let mut keys = self.keys.subscribe();
        // The wait can't fail, because `self` keeps the sender alive. It returns only once the key is revoked.
        let _listed = keys.wait_for(|keys| keys.contains(key)).await;
        ConnectionCloseReason::LostKey
    }
}
