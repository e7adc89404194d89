//! SHA-256 of one message using `ring`, which uses the processor's SHA instructions if it has them.

use ring::digest::{SHA256, digest};

/// A SHA-256 digest.
pub(crate) type Digest = [u8; 32];

/// Hashes one message.
pub(crate) fn of(message: &[u8]) -> Digest {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(digest(&SHA256, message).as_ref());
    bytes
}

#[cfg(target_arch = "x86_64")]
pub(crate) fn knows_sha256() -> bool {
    std::arch::is_x86_feature_detected!("sha")
}

#[cfg(target_arch = "aarch64")]
pub(crate) fn knows_sha256() -> bool {
    std::arch::is_aarch64_feature_detected!("sha2")
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
pub(crate) const fn knows_sha256() -> bool {
    false
}
