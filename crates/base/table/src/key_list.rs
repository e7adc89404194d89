//! The keys of a look-up with [`View::get_many`](crate::View::get_many), without an allocation for each key.

/// A list of table keys, stored in a single buffer.
///
/// ```
/// let mut keys = blockraft_table::key_list::KeyList::with_capacity(2);
/// keys.push(b"row/", b"one");
/// keys.push(b"", b"");
/// keys.push(b"row/", b"three");
/// assert_eq!(keys.as_slices(), [&b"row/one"[..], b"", b"row/three"]);
/// ```
#[derive(Clone, Debug)]
pub struct KeyList {
    bytes: Vec<u8>,
    lengths: Vec<usize>,
}

impl KeyList {
    /// Creates an empty list with capacity for `keys` keys of `USUAL_KEY_BYTES` bytes each.
    #[must_use]
    pub fn with_capacity(keys: usize) -> Self {
        Self { bytes: Vec::with_capacity(keys * USUAL_KEY_BYTES), lengths: Vec::with_capacity(keys) }
    }

    /// Adds the key that consists of `prefix` and `rest`.
    #[inline]
    pub fn push(&mut self, prefix: &[u8], rest: &[u8]) {
        self.bytes.extend_from_slice(prefix);
        self.bytes.extend_from_slice(rest);
        self.lengths.push(prefix.len() + rest.len());
    }

    /// The keys, in order.
    #[must_use]
    pub fn as_slices(&self) -> Vec<&[u8]> {
        let mut rest = self.bytes.as_slice();
        self.lengths.iter().map(|length| rest.split_off(..*length).unwrap_or_default()).collect()
    }
}

/// The typical length of a key, for preallocation: a short prefix and a 256-bit digest.
const USUAL_KEY_BYTES: usize = 48;
