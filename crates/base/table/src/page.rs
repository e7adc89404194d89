//! The limits of one page of a scan.

/// Ends a page at a number of pairs, or with the pair that reaches a number of bytes.
///
/// A page exceeds `bytes` by less than one pair, so a scan gets past a value of any size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageLimit {
    /// The maximum number of pairs.
    pub pairs: usize,
    /// The bytes of keys and values after which no further pair is read.
    pub bytes: usize,
}

/// A key and its value.
type Pair = (Vec<u8>, Vec<u8>);

impl PageLimit {
    /// Whether a page with this many pairs and bytes has reached the limit. If so, more pairs may follow the page.
    #[must_use]
    pub const fn is_reached(self, pairs: usize, bytes: usize) -> bool {
        pairs >= self.pairs || bytes >= self.bytes
    }

    /// Collects one page, and takes no further pair from `pairs`.
    ///
    /// # Errors
    /// The first error that `pairs` yields.
    pub fn collect<E>(self, mut pairs: impl Iterator<Item = Result<Pair, E>>) -> Result<Vec<Pair>, E> {
        let mut page = Vec::new();
        let mut bytes = 0;
        while !self.is_reached(page.len(), bytes)
            && let Some((key, value)) = pairs.next().transpose()?
        {
            bytes += key.len() + value.len();
            page.push((key, value));
        }
        Ok(page)
    }
}
