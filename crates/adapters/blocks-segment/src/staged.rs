//! Appended bytes that wait for their write to the file.

use bytes::Bytes;

/// A run of bytes. Short pieces are copied; long pieces stay in their owners' memory.
#[derive(Debug, Default)]
pub(crate) struct StagedBytes {
    copied: Vec<u8>,
    /// Each long piece, with its position in `copied`.
    shared: Vec<(usize, Bytes)>,
    shared_bytes: usize,
}

impl StagedBytes {
    pub(crate) fn len(&self) -> usize {
        self.copied.len() + self.shared_bytes
    }

    /// Appends the bytes that `encode` adds to a buffer.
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

    /// Appends zeros up to `length`.
    pub(crate) fn pad_to(&mut self, length: usize) {
        self.copied.resize(self.copied.len() + length.saturating_sub(self.len()), 0);
    }

    /// All bytes in order, without empty parts.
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

/// The longest piece that is copied.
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
