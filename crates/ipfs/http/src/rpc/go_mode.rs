//! File modes in the RPC's format: the bits of Go's `FileMode`.

/// The lower nine bits are as in POSIX. The type, setuid, setgid and sticky bits have other positions. 0 means no mode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct GoFileMode(pub(crate) u32);

impl GoFileMode {
    pub(crate) const FILE: Self = Self(0);
    pub(crate) const DIRECTORY: Self = Self(1 << 31);
    pub(crate) const SYMLINK: Self = Self(1 << 27);

    /// Combines the file type bits of `self` with the permission bits of a POSIX mode. Returns 0 (no mode) if no
    /// permission bit is set.
    pub(crate) const fn with_posix(self, mode: u32) -> Self {
        match ((mode & 0o6000) << 12) | ((mode & 0o1000) << 11) | (mode & 0o777) {
            0 => Self(0),
            permissions => Self(self.0 | permissions),
        }
    }

    /// Returns the permission bits in their POSIX positions.
    pub(crate) fn posix(self) -> Option<u32> {
        let Self(mode) = self;
        (mode != 0).then_some(((mode >> 12) & 0o6000) | ((mode >> 11) & 0o1000) | (mode & 0o777))
    }
}
