//! SHA-256, the hash of nearly all blocks, as fast as the processor allows.

// The vectors of other processors are too short to gain from lanes.
#[cfg(target_arch = "x86_64")]
mod groups;
#[cfg(target_arch = "x86_64")]
mod lanes;

use ring::digest::{SHA256, digest};

/// A SHA-256 digest.
pub(crate) type Digest = [u8; 32];

/// Hashes one message.
pub(crate) fn of(message: &[u8]) -> Digest {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(digest(&SHA256, message).as_ref());
    bytes
}

/// Hashes messages, and returns the digests in order.
pub(crate) fn of_many(messages: &[&[u8]]) -> Vec<Digest> {
    #[cfg(target_arch = "x86_64")]
    if 1 < messages.len()
        && let Some(digests) = groups::of_many(messages)
    {
        return digests;
    }
    messages.iter().map(|message| of(message)).collect()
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
