//! Sorts messages into groups that are hashed together, one message per SIMD lane.

use std::sync::LazyLock;

use crate::sha256::lanes::{ScalarHasher, SimdSupport};
use crate::sha256::library::{self, Digest, knows_sha256};
use crate::sha256::single;

/// The digests of the messages, in order; `None` if this processor hashes messages one at a time.
pub(super) fn of_many(messages: &[&[u8]]) -> Option<Vec<Digest>> {
    let scalar = if knows_sha256() { ScalarHasher::InHardware } else { ScalarHasher::InSoftware };
    LANES.map(|lanes| in_lanes(lanes, scalar, messages))
}

fn in_lanes(lanes: SimdSupport, scalar: ScalarHasher, messages: &[&[u8]]) -> Vec<Digest> {
    // Sort by length, because a group takes as long to hash as its longest message.
    let mut sorted: Vec<(usize, &[u8])> = messages.iter().copied().enumerate().collect();
    sorted.sort_by_key(|(_, message)| message.len());
    let mut digests = vec![[0; 32]; messages.len()];
    for group in sorted.chunks(lanes.count()) {
        let group_messages: Vec<&[u8]> = group.iter().map(|(_, message)| *message).collect();
        for ((index, _), found) in group.iter().zip(of_group(lanes, scalar, &group_messages)) {
            if let Some(digest) = digests.get_mut(*index) {
                *digest = found;
            }
        }
    }
    digests
}

/// Hashes a group of at most one message per SIMD lane, in parallel if that is faster than one at a time.
fn of_group(lanes: SimdSupport, scalar: ScalarHasher, messages: &[&[u8]]) -> Vec<Digest> {
    if lanes.pays(messages, scalar) {
        lanes.of_group(messages)
    } else {
        messages.iter().map(|message| single::of(message)).collect()
    }
}

/// The fastest SIMD implementation that computes correct digests; `None` if none beats the processor's SHA
/// instructions.
static LANES: LazyLock<Option<SimdSupport>> = LazyLock::new(|| {
    // Decide whether hashing in SIMD lanes beats the processor's SHA instructions. It does on Intel's server processors
    // since Sapphire Rapids, which `avx512fp16` identifies: sixteen lanes take half the time. Earlier processors with
    // both AVX-512 and SHA instructions may split each wide operation in two. In a debug build, the SIMD code is never
    // faster.
    let beat_hardware = std::arch::is_x86_feature_detected!("avx512fp16") && !cfg!(debug_assertions);
    let may_pay = !knows_sha256() || beat_hardware;
    SimdSupport::available().find(|lanes| may_pay && are_correct(lanes.count(), |group| lanes.of_group(group)))
});

/// Whether `of_group` computes correct digests for message lengths around SHA-256's block boundaries. Tests both full
/// and half-full groups, and also groups of long messages only, since each may take a different code path.
fn are_correct(lanes: usize, of_group: impl Fn(&[&[u8]]) -> Vec<Digest>) -> bool {
    let bytes: Vec<u8> = (0..=u8::MAX).collect();
    let lengths = [0, 1, 55, 56, 63, 64, 65, 119, 120, 127, 128, 129, 183, 184, 192, 200];
    let messages: Vec<&[u8]> =
        (0..lengths.len()).filter_map(|from| bytes.get(from..from + lengths.get(from)?)).collect();
    let long: Vec<&[u8]> = (0..lanes).filter_map(|from| bytes.get(from..)).collect();
    let is_correct = |group: &[&[u8]]| group.iter().map(|message| library::of(message)).eq(of_group(group));
    messages.len() == lengths.len()
        && [messages, long].iter().all(|all| all.chunks(lanes).chain(all.chunks(lanes / 2)).all(is_correct))
}

#[cfg(test)]
mod tests;
