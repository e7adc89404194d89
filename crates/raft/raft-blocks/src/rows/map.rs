//! The ranges of rows that have values.

/// A range of rows.
#[derive(Clone, Copy)]
pub(crate) enum RowRange {
    /// The request records of `Deduplicated`, by number.
    Requests,
    /// The bytes of pending blocks. Only a flush writes them.
    PendingWrites,
    /// One row without a key.
    Rules,
    /// The application's own state.
    Entries,
    /// The entries that have changed since a snapshot was taken, as they were.
    Replaced(u64),
    /// The holds on listed keys, where they differ from the default.
    Holds,
    /// As `Replaced`, for the holds.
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

    /// The first row after the range. No prefix ends with `0xff`.
    pub(crate) fn end(self) -> Vec<u8> {
        let mut end = self.row(&[]);
        end.last_mut().into_iter().for_each(|last| *last += 1);
        end
    }
}

/// The first tag of the rows that belong to one process.
pub(crate) const TEMPORARY: u8 = 0xf0;
