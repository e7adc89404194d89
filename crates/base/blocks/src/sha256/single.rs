//! Selects the SHA-256 implementation for a single message.

use std::sync::LazyLock;

use pulp::x86::V4;

use crate::sha256::halves;
use crate::sha256::library::{self, Digest, knows_sha256};

/// Hashes one message.
pub(crate) fn of(message: &[u8]) -> Digest {
    if message.len() >= HALVES_BYTES_MIN
        && let Some(avx512) = *HALVES
    {
        return halves::of(avx512, message);
    }
    library::of(message)
}

/// Minimum message length for the AVX-512 implementation. It computes the schedules of eight blocks at once, so a
/// shorter message would leave most lanes idle.
const HALVES_BYTES_MIN: usize = 512;

/// The AVX-512 implementation, if it is correct and the fastest on this processor. In a debug build, only `ring`'s
/// assembly code is fast.
static HALVES: LazyLock<Option<V4>> = LazyLock::new(|| {
    let is_fastest = !knows_sha256() && !cfg!(debug_assertions);
    V4::try_new().filter(|avx512| is_fastest && is_correct(|message| halves::of(*avx512, message)))
});

/// Whether `of` computes correct digests for lengths around the boundaries of one block, and of the eight blocks that
/// are scheduled together.
fn is_correct(of: impl Fn(&[u8]) -> Digest) -> bool {
    let is_right = |length| {
        let message: Vec<u8> = (0..251).cycle().take(length).collect();
        of(&message) == library::of(&message)
    };
    [512, 567, 568, 575, 951, 952, 1_015, 1_016, 1_024].into_iter().all(is_right)
}

#[cfg(test)]
mod tests {
    use super::{V4, halves, is_correct, library, of};

    #[test]
    fn every_length_gives_the_digest_of_the_library() {
        let bytes: Vec<u8> = (0..70_000_u32).map(|number| (number.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
        for length in (0..1_100).chain([65_536, 69_999]) {
            let message = &bytes[bytes.len() - length..];
            let known = library::of(message);
            assert_eq!(of(message), known, "{length}");
            if let Some(avx512) = V4::try_new() {
                assert_eq!(halves::of(avx512, message), known, "{length}");
            }
        }
    }

    #[test]
    fn code_that_is_wrong_for_one_length_is_incorrect() {
        assert!(is_correct(library::of));
        assert!(!is_correct(|message| library::of(if message.len() == 1_016 { &[] } else { message })));
    }
}
