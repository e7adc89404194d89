//! SHA-256, the hash of nearly all blocks, as fast as the processor allows.

// The SIMD code is for x86-64 only. On other architectures, the vectors are too short to gain from hashing several
// messages at once.
#[cfg(target_arch = "x86_64")]
mod groups;
#[cfg(target_arch = "x86_64")]
mod halves;
#[cfg(target_arch = "x86_64")]
mod lanes;
mod library;
#[cfg(target_arch = "x86_64")]
mod single;
#[cfg(target_arch = "x86_64")]
mod standard;

#[cfg(not(target_arch = "x86_64"))]
pub(crate) use crate::sha256::library::of;
pub(crate) use crate::sha256::library::{Digest, knows_sha256};
#[cfg(target_arch = "x86_64")]
pub(crate) use crate::sha256::single::of;

/// Hashes messages, and returns the digests in order.
pub(crate) fn of_many(messages: &[&[u8]]) -> Vec<Digest> {
    #[cfg(target_arch = "x86_64")]
    if messages.len() > 1
        && let Some(digests) = groups::of_many(messages)
    {
        return digests;
    }
    messages.iter().map(|message| of(message)).collect()
}
