//! The limits of one page of a scan.

/// The size limit of one page of a scan. A page ends when it has `pairs` key-value pairs, or when their total size
/// reaches `bytes`.
///
/// The last pair may take the page over `bytes`, so a scan makes progress even if one value exceeds the limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PageLimit {
    /// The maximum number of pairs.
    pub pairs: usize,
    /// The page ends once its keys and values total at least this many bytes.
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

    /// Collects one page from `pairs`, without advancing the iterator beyond the page's last pair.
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
