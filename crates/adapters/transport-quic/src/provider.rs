//! The cryptography provider selected by the crate's features. If both features are enabled, `ring` is used, as in
//! quinn.

use std::sync::Arc;

#[cfg(all(feature = "aws-lc-rs", not(feature = "ring")))]
pub(crate) use aws_lc_rs::{digest, hkdf, hmac};
#[cfg(feature = "ring")]
pub(crate) use ring::{digest, hkdf, hmac};
use rustls::crypto::CryptoProvider;
#[cfg(all(feature = "aws-lc-rs", not(feature = "ring")))]
use rustls::crypto::aws_lc_rs as library;
#[cfg(feature = "ring")]
use rustls::crypto::ring as library;

#[cfg(not(any(feature = "ring", feature = "aws-lc-rs")))]
compile_error!("blockraft-transport-quic needs one of its features `ring` and `aws-lc-rs`");

/// Returns the provider with rustls's default cipher suites, key exchanges and signature schemes.
///
/// Keep their order: a client sends a key share for its first key exchange group, and if the server prefers another
/// group, the handshake takes an extra round trip.
#[cfg_attr(feature = "ring", expect(deprecated, reason = "ring has no post-quantum key exchange"))]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(library::default_provider())
}
