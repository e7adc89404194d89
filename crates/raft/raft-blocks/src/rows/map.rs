//! The key-value maps in the block list's table, each of which occupies its own key range.

/// One key-value map in the block list's table, identified by a key prefix.
#[derive(Clone, Copy)]
pub(crate) enum RowRange {
    /// The request records of `Deduplicated`, by number.
    Requests,
    /// The bytes of blocks that are committed but not in the store yet. Only a flush writes to this map.
    PendingWrites,
    /// The encoded `ListRules`, as a single entry with an empty key.
    Rules,
    /// The application's own state.
    Entries,
    /// The old values of the application's entries that have changed since the snapshot with this view number was
    /// taken.
    Replaced(u64),
    /// The records of who holds each listed block, where that differs from the default.
    Holds,
    /// The old values of the `Holds` records that have changed since the snapshot with this view number was taken.
    ReplacedHolds(u64),
}

impl RowRange {
    pub(crate) fn row(self, key: &[u8]) -> Vec<u8> {
        match self {
            Self::Requests => [&[4], key].concat(),
            Self::PendingWrites => [&[5], key].concat(),
            Self::Rules => [&[6], key].concat(),
            Self::Entries => [&[7], key].concat(),
            Self::Holds => [&[8], key].concat(),
            Self::ReplacedHolds(view) => [&[TEMPORARY, 4][..], &view.to_be_bytes(), &[0], key].concat(),
            Self::Replaced(view) => [&[TEMPORARY, 3][..], &view.to_be_bytes(), &[0], key].concat(),
        }
    }

    /// The exclusive end of this map's key range. Incrementing the prefix's last byte can't overflow, since no prefix
    /// ends with `0xff`.
    pub(crate) fn end(self) -> Vec<u8> {
        let mut end = self.row(&[]);
        end.last_mut().into_iter().for_each(|last| *last += 1);
        end
    }
}

/// The first key byte of temporary rows, which are deleted at the next start.
pub(crate) const TEMPORARY: u8 = 0xf0;
