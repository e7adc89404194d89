//! SHA-256, the hash of nearly all blocks, as fast as the processor allows.

mod lanes;

use std::sync::LazyLock;

use ring::digest::{SHA256, digest};

pub(crate) use crate::sha256::lanes::Digest;

/// Hashes one message.
pub(crate) fn of(message: &[u8]) -> Digest {
    let mut bytes = [0; 32];
    bytes.copy_from_slice(digest(&SHA256, message).as_ref());
    bytes
}

/// Hashes messages, and returns the digests in order.
pub(crate) fn of_many(messages: &[&[u8]]) -> Vec<Digest> {
    let lanes = if messages.len() < 2 { 1 } else { *LANES };
    if lanes < 2 {
        return messages.iter().map(|message| of(message)).collect();
    }
    // A group takes as long as its longest message.
    let mut sorted: Vec<(usize, &[u8])> = messages.iter().copied().enumerate().collect();
    sorted.sort_by_key(|(_, message)| message.len());
    let mut digests = vec![[0; 32]; messages.len()];
    for group in sorted.chunks(lanes) {
        let group_messages: Vec<&[u8]> = group.iter().map(|(_, message)| *message).collect();
        for ((place, _), found) in group.iter().zip(of_group(&group_messages)) {
            if let Some(digest) = digests.get_mut(*place) {
                *digest = found;
            }
        }
    }
    digests
}

/// Hashes at most as many messages as the processor has lanes, with the longest message last.
fn of_group(messages: &[&[u8]]) -> Vec<Digest> {
    let longest = messages.last().map_or(0, |message| message.len());
    let bytes: usize = messages.iter().map(|message| message.len()).sum();
    if bytes < LANES_WORTH * longest {
        return messages.iter().map(|message| of(message)).collect();
    }
    lanes::of_group(messages)
}

/// How many messages to hash at once: one if the processor has SHA-256 instructions or only short vectors. Before use,
/// the lanes must compute correct digests.
static LANES: LazyLock<usize> = LazyLock::new(|| {
    let lanes = lanes::count();
    let is_worth_it = LANES_MIN <= lanes && !knows_sha256();
    if is_worth_it && are_sound(lanes, lanes::of_group) { lanes } else { 1 }
});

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

/// Whether `of_group` computes correct digests for messages with lengths around the borders of SHA-256's blocks.
fn are_sound(lanes: usize, of_group: impl Fn(&[&[u8]]) -> Vec<Digest>) -> bool {
    let bytes: Vec<u8> = (0..=u8::MAX).collect();
    let lengths = [0, 1, 55, 56, 63, 64, 65, 119, 120, 127, 128, 200];
    let messages: Vec<&[u8]> =
        (0..lengths.len()).filter_map(|from| bytes.get(from..from + lengths.get(from)?)).collect();
    let is_sound = |group: &[&[u8]]| group.iter().map(|message| of(message)).eq(of_group(group));
    messages.len() == lengths.len() && messages.chunks(lanes).all(is_sound)
}

/// With fewer lanes one message after the other is as fast.
const LANES_MIN: usize = 8;

/// A lane is slower than the ordinary way, so a group needs so many times the bytes of its longest message.
const LANES_WORTH: usize = 3;

#[cfg(test)]
mod tests;
