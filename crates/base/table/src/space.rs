//! The disk space of a table.

/// The disk space figures of a table and its volume. See [`Table::space`](crate::Table::space).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TableDiskSpace {
    /// The total size, in bytes, of the disk volume that contains the table.
    pub volume_bytes: u64,
    /// The free space on the table's volume, in bytes.
    pub free_bytes: u64,
    /// A lower bound on the free space inside the table's own files, which the table can reuse without growing.
    pub reusable_bytes: u64,
    /// The size of the pages that the table copies when a batch changes them. It is zero for a table that only appends.
    pub page_bytes: u64,
}
