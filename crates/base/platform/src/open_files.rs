//! Recognises the limit of open files.

use std::io;

use crate::Errno;

/// Whether the process, or the whole system, is at its limit of open files. The condition is temporary.
#[must_use]
pub fn are_too_many_open(error: &io::Error) -> bool {
    let code = error.raw_os_error();
    code == Some(Errno::MFILE.raw_os_error()) || code == Some(Errno::NFILE.raw_os_error())
}
