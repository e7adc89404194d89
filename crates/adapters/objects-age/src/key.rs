//! The secret key, and the text of its file.
//!
//! The key type is X25519, although the `age` crate recommends its post-quantum type for new keys. The `age` command,
//! which the manual uses to decrypt backups, reads post-quantum keys only from version 1.3, and Debian 12 has 1.1.
//! Release 0.7.0 couldn't read their longer headers either: it would take them for damage, and add backups under any
//! other key.

#![allow(deprecated, reason = "the `age` command reads post-quantum keys only from version 1.3")]

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use age::secrecy::ExposeSecret;
use age::x25519;

/// An X25519 identity of age, which both encrypts and decrypts.
///
/// Keep its public key secret too: whoever knows that can create objects that this key accepts.
#[derive(Clone)]
pub struct EncryptionKey {
    identity: Arc<x25519::Identity>,
    recipient: x25519::Recipient,
}

/// The text is not a key file. The error never quotes the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected one valid `AGE-SECRET-KEY-1…` line per key, without a passphrase; post-quantum keys aren't supported"
)]
#[non_exhaustive]
pub struct InvalidKey;

impl EncryptionKey {
    /// A new random key.
    #[must_use]
    pub fn generate() -> Self {
        Self::new(x25519::Identity::generate())
    }

    /// The content of a key file, including the secret. [`FromStr`] and `age --identity` read it.
    #[must_use]
    pub fn to_key_file(&self) -> String {
        format!("# public key: {}\n{}\n", self.recipient, self.identity.to_string().expose_secret())
    }

    /// Reads a key file that has one or more keys, in their order.
    ///
    /// # Errors
    /// There is no key, or a line is neither a key nor a comment.
    pub fn parse_all(text: &str) -> Result<Vec<Self>, InvalidKey> {
        let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
        let keys: Option<Vec<Self>> = lines.map(|line| line.parse().ok().map(Self::new)).collect();
        keys.filter(|keys| !keys.is_empty()).ok_or(InvalidKey)
    }

    fn new(identity: x25519::Identity) -> Self {
        Self { recipient: identity.to_public(), identity: Arc::new(identity) }
    }

    pub(crate) fn identity(&self) -> &dyn age::Identity {
        &*self.identity
    }

    pub(crate) fn recipient(&self) -> &dyn age::Recipient {
        &self.recipient
    }
}

impl FromStr for EncryptionKey {
    type Err = InvalidKey;

    /// Reads a key file with exactly one key, such as one from `age-keygen`.
    fn from_str(text: &str) -> Result<Self, InvalidKey> {
        match &Self::parse_all(text)?[..] {
            [key] => Ok(key.clone()),
            _ => Err(InvalidKey),
        }
    }
}

impl fmt::Debug for EncryptionKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EncryptionKey").finish_non_exhaustive()
    }
}
