//! The write buffer of the active segment: bytes that were appended but not yet written to the file.

use bytes::Bytes;

/// A write buffer. Short pieces are copied into it; long pieces are referenced without copying.
#[derive(Debug, Default)]
pub(crate) struct StagedBytes {
    copied: Vec<u8>,
    /// The long pieces, which aren't copied, each with the offset in `copied` at which it belongs.
    shared: Vec<(usize, Bytes)>,
    shared_bytes: usize,
}

impl StagedBytes {
    pub(crate) fn len(&self) -> usize {
        self.copied.len() + self.shared_bytes
    }

    /// Calls `encode` to append bytes directly to the write buffer.
    pub(crate) fn encode(&mut self, encode: impl FnOnce(&mut Vec<u8>)) {
        encode(&mut self.copied);
    }

    pub(crate) fn push(&mut self, bytes: &Bytes) {
        if bytes.len() <= COPIED_BYTES_MAX {
            self.copied.extend_from_slice(bytes);
        } else {
            self.shared.push((self.copied.len(), bytes.clone()));
            self.shared_bytes += bytes.len();
        }
    }

    /// Appends zeros until the buffer is `length` bytes long.
    pub(crate) fn pad_to(&mut self, length: usize) {
        self.copied.resize(self.copied.len() + length.saturating_sub(self.len()), 0);
    }

    /// Returns the buffer's contents in order, as non-empty slices for a vectored write.
    pub(crate) fn parts(&self) -> Vec<&[u8]> {
        let mut parts = Vec::with_capacity(2 * self.shared.len() + 1);
        let mut rest = self.copied.as_slice();
        for (behind, bytes) in self.shared.iter().rev() {
            let (before, after) = rest.split_at(*behind);
            parts.extend([after, bytes]);
            rest = before;
        }
        parts.push(rest);
        parts.retain(|part| !part.is_empty());
        parts.reverse();
        parts
    }

    pub(crate) fn clear(&mut self) {
        self.copied.clear();
        self.shared.clear();
        self.shared_bytes = 0;
    }
}

/// The maximum size of a piece that is copied into the write buffer. Longer pieces are only referenced.
const COPIED_BYTES_MAX: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use super::{Bytes, COPIED_BYTES_MAX, StagedBytes};

    #[test]
    fn short_and_long_pieces_keep_their_order() {
        let mut staged = StagedBytes::default();
        let mut expected = Vec::new();
        let long = COPIED_BYTES_MAX + 1;
        for (byte, length) in (1..).zip([long, long, 0, 5, COPIED_BYTES_MAX, long, 3, long]) {
            staged.push(&Bytes::from(vec![byte; length]));
            expected.resize(expected.len() + length, byte);
            assert_eq!(staged.parts().concat(), expected);
        }
        assert_eq!(staged.parts().len(), 6);
        staged.pad_to(expected.len() + 2);
        assert_eq!(staged.parts().concat(), [&expected[..], &[0, 0]].concat());
        staged.clear();
        assert_eq!((staged.len(), staged.parts().len()), (0, 0));
    }
}
