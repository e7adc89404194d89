//! The error codes of Windows, under the names of their Unix counterparts.

use std::io;

/// An error code of the operating system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Errno(i32);

impl Errno {
    /// `ERROR_ACCESS_DENIED`.
    pub const ACCESS: Self = Self(5);
    /// `ERROR_CRC`.
    pub const BADMSG: Self = Self(23);
    /// `ERROR_DISK_QUOTA_EXCEEDED`.
    pub const DQUOT: Self = Self(1295);
    /// `ERROR_IO_DEVICE`.
    pub const IO: Self = Self(1117);
    /// `ERROR_TOO_MANY_OPEN_FILES`.
    pub const MFILE: Self = Self(4);
    /// `ERROR_NO_SYSTEM_RESOURCES`.
    pub const NFILE: Self = Self(1450);
    /// `ERROR_FILE_NOT_FOUND`.
    pub const NOENT: Self = Self(2);
    /// `ERROR_NOT_ENOUGH_MEMORY`.
    pub const NOMEM: Self = Self(8);

    /// The number, as in [`io::Error::raw_os_error`].
    #[must_use]
    pub const fn raw_os_error(self) -> i32 {
        self.0
    }
}

impl From<Errno> for io::Error {
    fn from(errno: Errno) -> Self {
        Self::from_raw_os_error(errno.0)
    }
}
