//! Tokens for clients on other machines.
//!
//! A token is a named reference of the catalog. The token's record is embedded in the reference's CID, so every replica
//! has all tokens, and tokens need no log command of their own. Of the secret, only the hash is stored.
//!
//! Tokens are replicated, so a replica can lack both a new token and a revocation. Only a `Linearizable` read can
//! reject a well-formed token, because clients don't retry after a 401. A `Local` read can accept one during a short
//! lease.

use core::fmt;
use core::str::FromStr;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_catalog::{Label, Owner, ReferenceTarget, ReservedReferenceKind, UnrecognizedRecordError};
use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};
use subtle::ConstantTimeEq;
use thiserror::Error;

/// The permissions of a token. Each scope includes the scopes listed before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum TokenScope {
    /// Allows reading and listing blocks, files and pins.
    Read,
    /// Allows storing blocks and files, and pinning them in the same call.
    Write,
    /// Allows setting and removing any pin.
    Pin,
    /// Allows everything, including deleting blocks.
    Admin,
}

/// The error for a string that isn't the name of a token scope.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{text:?} is not a scope: use read, write, pin or admin")]
pub struct ParseScopeError {
    /// The string that couldn't be parsed.
    pub text: String,
}

/// The name of a token: 1 to 64 ASCII letters, digits, dots and hyphens.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TokenName(String);

/// The error for a string that isn't a valid token name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("a token's name must have 1 to {NAME_BYTES_MAX} letters, digits, dots and hyphens")]
pub struct BadTokenName;

/// The stored record of an access token.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Token {
    /// SHA-256 of the secret.
    hash: [u8; 32],
    /// The permissions that the token grants.
    pub scope: TokenScope,
    /// The limit on the total bytes stored with the token, if any.
    pub quota: Option<u64>,
    /// When the token expires, in seconds since 1970, if ever.
    pub end: Option<u64>,
    /// The owner for which the token acts, if any. It is encoded after the fields that earlier releases know, so those
    /// releases refuse the token.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    owner: Option<Owner>,
}

/// The number of bytes stored with a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TokenUsage {
    /// A prefix of the token's hash. It ties the usage to this token, so that a later token with the same name starts
    /// with 0 bytes used.
    of: [u8; 8],
    /// The number of bytes stored with the token.
    pub bytes: u64,
}

impl TokenName {
    /// The name of the reference that stores the token's record.
    #[must_use]
    pub fn token_label(&self) -> Label {
        self.label(TOKENS)
    }

    /// The name of the reference that stores the token's [`TokenUsage`].
    #[must_use]
    pub fn usage_label(&self) -> Label {
        self.label(USAGES)
    }

    fn label(&self, prefix: &str) -> Label {
        Label::new(format!("{prefix}{}", self.0)).expect("names and prefixes are much shorter than a label may be")
    }
}

impl FromStr for TokenName {
    type Err = BadTokenName;

    fn from_str(text: &str) -> Result<Self, BadTokenName> {
        let is_valid = text.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-'));
        if is_valid && (1..=NAME_BYTES_MAX).contains(&text.len()) {
            Ok(Self(text.to_owned()))
        } else {
            Err(BadTokenName)
        }
    }
}

impl fmt::Display for TokenName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl Token {
    /// Creates a token's record, and the token string to show to the user once. `secret` has to come from a
    /// cryptographically secure random source.
    #[must_use]
    pub fn issue(
        name: &TokenName,
        secret: [u8; 32],
        scope: TokenScope,
        quota: Option<u64>,
        end: Option<u64>,
    ) -> (Self, String) {
        let secret = digits(secret);
        let text = format!("{TEXT_PREFIX}{name}_{secret}");
        (Self { hash: hash(&secret), scope, quota, end, owner: None }, text)
    }

    /// Creates a token that acts for an owner; otherwise as [`issue`](Self::issue). For such a token,
    /// [`TokenScope::Admin`] grants no more than [`TokenScope::Pin`].
    #[must_use]
    pub fn issue_for(
        owner: Owner,
        name: &TokenName,
        secret: [u8; 32],
        scope: TokenScope,
        end: Option<u64>,
    ) -> (Self, String) {
        let secret = format!("{OWNED}{}", digits(secret));
        let text = format!("{TEXT_PREFIX}{name}_{secret}");
        (Self { hash: hash(&secret), scope, quota: None, end, owner: Some(owner) }, text)
    }

    /// The owner for which the token acts.
    #[must_use]
    pub const fn owner(&self) -> Option<&Owner> {
        self.owner.as_ref()
    }

    /// Whether `secret` belongs to this token, compared in constant time.
    #[must_use]
    pub fn is_proven_by(&self, secret: &str) -> bool {
        self.hash.ct_eq(&hash(secret)).into()
    }

    /// Whether the token has expired at `now`, in seconds since 1970.
    #[must_use]
    pub fn has_ended(&self, now: u64) -> bool {
        self.end.is_some_and(|end| end <= now)
    }

    /// Encodes the token as a reference target.
    #[must_use]
    pub fn to_target(&self) -> ReferenceTarget {
        ReferenceTarget::of_record(self).expect("a hash and some numbers fit into a record")
    }

    /// Decodes a token from a reference target.
    ///
    /// # Errors
    ///
    /// [`UnrecognizedRecordError`] for a record of another kind or release.
    pub fn from_target(target: &ReferenceTarget) -> Result<Self, UnrecognizedRecordError> {
        target
            .record()
            .or_else(|_| target.record::<(Self, Option<Owner>)>().map(|(token, owner)| Self { owner, ..token }))
    }

    /// A usage record that says that `bytes` were stored with this token.
    #[must_use]
    pub fn usage(&self, bytes: u64) -> TokenUsage {
        let mut of = [0; 8];
        of.iter_mut().zip(self.hash).for_each(|(slot, byte)| *slot = byte);
        TokenUsage { of, bytes }
    }

    /// Returns the number of bytes stored with this token. `usage` is the target of the reference that records the
    /// token's usage.
    ///
    /// # Errors
    ///
    /// [`UnrecognizedRecordError`] for a record of another kind or release.
    pub fn used(&self, usage: Option<&ReferenceTarget>) -> Result<u64, UnrecognizedRecordError> {
        let usage: Option<TokenUsage> = usage.map(ReferenceTarget::record).transpose()?;
        Ok(usage.filter(|usage| usage.of == self.usage(0).of).map_or(0, |usage| usage.bytes))
    }
}

/// Omits the secret's hash, which has no use in logs.
impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { hash: _, scope, quota, end, owner } = self;
        f.debug_struct("Token")
            .field("scope", scope)
            .field("quota", quota)
            .field("end", end)
            .field("owner", owner)
            .finish_non_exhaustive()
    }
}

impl TokenUsage {
    /// Encodes the usage as a reference target.
    #[must_use]
    pub fn to_target(&self) -> ReferenceTarget {
        ReferenceTarget::of_record(self).expect("a hash and some numbers fit into a record")
    }
}

/// Splits the text of a token into its name and secret.
#[must_use]
pub fn parse(text: &str) -> Option<(TokenName, &str)> {
    let (name, secret) = text.strip_prefix(TEXT_PREFIX)?.split_once('_')?;
    Some((name.parse().ok()?, secret))
}

/// Whether the text has the format of an owner's token. This can be determined even after the token was removed.
#[must_use]
pub fn is_owned(text: &str) -> bool {
    parse(text).is_some_and(|(_, secret)| secret.starts_with(OWNED))
}

fn digits(secret: [u8; 32]) -> String {
    HEXLOWER.encode(&secret)
}

fn hash(secret: &str) -> [u8; 32] {
    let multihash = Multihash::of(HashCode::Sha2_256, secret.as_bytes());
    multihash.digest().try_into().expect("SHA-256 has 32 bytes")
}

impl FromStr for TokenScope {
    type Err = ParseScopeError;

    fn from_str(text: &str) -> Result<Self, ParseScopeError> {
        let scopes = [Self::Read, Self::Write, Self::Pin, Self::Admin];
        let found = scopes.into_iter().find(|scope| scope.to_string() == text);
        found.ok_or_else(|| ParseScopeError { text: text.to_owned() })
    }
}

impl fmt::Display for TokenScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Pin => "pin",
            Self::Admin => "admin",
        })
    }
}

/// The name prefix of the references that store tokens.
pub const TOKENS: &str = ReservedReferenceKind::Token.prefix();

/// The name prefix of the references that store each token's usage.
pub const USAGES: &str = ReservedReferenceKind::TokenUsage.prefix();

/// The prefix of a token's text. Scanners for secrets can find tokens in published files by the prefix.
pub(crate) const TEXT_PREFIX: &str = "blockraft_";

/// The prefix of the secret of an owner's token.
const OWNED: &str = "owned_";

const NAME_BYTES_MAX: usize = 64;

#[cfg(test)]
mod tests;
