//! The causes of the last failed reads, for clients that ask afterwards.
//!
//! The response to a read has no field for a cause, because clients of release 0.7.0 couldn't decode one.

use std::collections::VecDeque;

use blockraft_blocks::Multihash;
use blockraft_node::ReadError;
use parking_lot::Mutex;

/// The last failed reads, oldest first.
#[derive(Debug, Default)]
pub(crate) struct ReadFailures(Mutex<VecDeque<ReadFailure>>);

#[derive(Debug)]
struct ReadFailure {
    /// The block that couldn't be read; `None` if the whole request was refused.
    block: Option<Multihash>,
    /// The bucket's error message; `None` if the bucket wasn't the cause.
    of_bucket: Option<String>,
}

impl ReadFailures {
    /// Records that a block was reported as unreadable or, without a block, that a whole request was refused.
    pub(crate) fn note(&self, block: Option<Multihash>, error: &ReadError) {
        let of_bucket = match error {
            ReadError::Bucket { what, .. } => Some(what.clone()),
            _ => None,
        };
        let mut failures = self.0.lock();
        if failures.len() >= FAILURES_MAX {
            failures.pop_front();
        }
        failures.push_back(ReadFailure { block, of_bucket });
    }

    /// The cause of the last recorded failure for `block`, if the bucket caused it.
    pub(crate) fn of_bucket(&self, block: Option<Multihash>) -> Option<String> {
        self.0.lock().iter().rfind(|failure| failure.block == block)?.of_bucket.clone()
    }
}

/// The number of failures kept: enough for the round trip until a client asks for the cause.
const FAILURES_MAX: usize = 4_096;

#[cfg(test)]
mod tests {
    use blockraft_blocks::HashCode;

    use super::*;

    #[test]
    fn only_the_last_failure_of_the_same_block_counts() {
        let failures = ReadFailures::default();
        let multihash = Multihash::of(HashCode::Blake3, b"a");
        let bucket = ReadError::Bucket { multihash, what: "expired".to_owned() };
        failures.note(Some(multihash), &bucket);
        assert_eq!((failures.of_bucket(Some(multihash)).as_deref(), failures.of_bucket(None)), (Some("expired"), None));
        failures.note(Some(multihash), &ReadError::NoCopy { multihash });
        assert_eq!(failures.of_bucket(Some(multihash)), None);

        failures.note(Some(multihash), &bucket);
        (0..FAILURES_MAX).for_each(|_| failures.note(None, &bucket));
        assert_eq!((failures.of_bucket(Some(multihash)), failures.of_bucket(None).as_deref()), (None, Some("expired")));
    }
}
