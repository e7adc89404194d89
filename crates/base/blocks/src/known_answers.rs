//! Checks SHA-256 and CRC32C against known test vectors.
//!
//! Both select an implementation by the processor's features and by the message length, so tests on another machine
//! don't cover them.

use thiserror::Error;

use crate::sha256::{self, Digest};

/// A hash or checksum gives wrong results on this machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{function} self-test on {bytes} bytes failed: test this machine's CPU and memory, or use another machine")]
pub struct HashSelfTestError {
    function: &'static str,
    bytes: usize,
}

/// Checks the implementations selected for this processor against known test vectors, for single blocks and for
/// batches.
///
/// Takes about a millisecond. Call it before a process accepts blocks.
///
/// # Errors
///
/// [`HashSelfTestError`] names the function and the length.
pub fn check() -> Result<(), HashSelfTestError> {
    compare(crc_fast::crc32_iscsi, sha256::of_many)
}

fn compare(checksum: fn(&[u8]) -> u32, hash: fn(&[&[u8]]) -> Vec<Digest>) -> Result<(), HashSelfTestError> {
    for (bytes, known_checksum, known_digest) in ANSWERS {
        let message: Vec<u8> = (0..251).cycle().take(bytes).collect();
        if checksum(&message) != known_checksum {
            return Err(HashSelfTestError { function: "CRC32C", bytes });
        }
        let is_known = |digest: &Digest| multibase::Base::Base16Lower.encode(digest) == known_digest;
        if ![1, GROUP / 2, GROUP].into_iter().all(|count| hash(&vec![message.as_slice(); count]).iter().all(is_known)) {
            return Err(HashSelfTestError { function: "SHA-256", bytes });
        }
    }
    Ok(())
}

/// Length, CRC32C and SHA-256 of messages that repeat the bytes 0 to 250, computed by other implementations.
const ANSWERS: [(usize, u32, &str); 3] = [
    (3, 0x92fd_4bfa, "ae4b3280e56e2faf83f414a6e3dabe9d5fbe18976544c05fed121accb85b53fc"),
    (100, 0xc1ca_ebe5, "bce0aff19cf5aa6a7469a30d61d04e4376e4bbf6381052ee9e7f33925c954d52"),
    (5_000, 0x83f6_8e3a, "69dbee893909fa17d1be397e0c07691336fe42049c29d403467d3d4a1fc3b5a1"),
];

/// The largest batch in the self-test: enough messages to fill all SIMD lanes of the widest vectors.
const GROUP: usize = 16;

#[cfg(test)]
mod tests {
    use super::{GROUP, HashSelfTestError, check, compare, sha256};

    #[test]
    fn this_machine_knows_the_answers() {
        assert_eq!(check(), Ok(()));
    }

    #[test]
    fn a_wrong_checksum_of_long_messages_and_a_wrong_lane_are_noticed() {
        let checksum = |bytes: &[u8]| crc_fast::crc32_iscsi(bytes) ^ u32::from(bytes.len() > 256);
        assert_eq!(compare(checksum, sha256::of_many), Err(HashSelfTestError { function: "CRC32C", bytes: 5_000 }));
        let hash = |messages: &[&[u8]]| {
            let mut digests = sha256::of_many(messages);
            digests.iter_mut().skip(GROUP - 1).for_each(|digest| digest[0] ^= 1);
            digests
        };
        assert_eq!(compare(crc_fast::crc32_iscsi, hash), Err(HashSelfTestError { function: "SHA-256", bytes: 3 }));
    }
}
