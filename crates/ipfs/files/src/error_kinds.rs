//! Maps this crate's errors to an `ErrorKind`.

use std::error::Error;

use blockraft_blocks::error_kind::ErrorKind::{
    self, Access, Conflict, Failed, Forbidden, Invalid, MissingBlock, NotFound, StorageFull,
};
use blockraft_blocks::internal::causes;
use blockraft_blocks::{ReadError, WriteError, error_kinds};

use crate::access::{BlockAccessError, DamagedBlock};
use crate::add::AddError;
use crate::cat::CatError;
use crate::dag::path::ResolveError;
use crate::export::ExportError;
use crate::fetch::{AbsentBlock, FetchError};
use crate::import::ImportError;
use crate::list::ListError;
use crate::mfs::error::MfsError;
use crate::mfs::path::ParseMfsPathError;
use crate::missing::MissingBlockSearchError;
use crate::resolve::{OpenRootError, ResolvePathError};
use crate::tree::outline::TreeError;
use crate::walk::DagVisitError;

/// Returns the kind of `error` if it is an error type of this crate or of a block store. Doesn't search the source
/// chain of other errors.
pub fn known_kind(error: &(dyn Error + 'static)) -> Option<ErrorKind> {
    if let Some(error) = error.downcast_ref() {
        return Some(match error {
            WriteError::Full { .. } => StorageFull,
            WriteError::TooLarge(_) | WriteError::Mismatch(_) => Invalid,
            _ => Failed,
        });
    }
    #[cfg(unix)]
    if let Some(kind) = disk::known_kind(error) {
        return Some(kind);
    }
    if error.is::<ReadError>() || error.is::<DamagedBlock>() { Some(Failed) } else { listed_kind(error) }
}

fn kind_of_cause(cause: &(dyn Error + 'static)) -> ErrorKind {
    causes(cause).find_map(known_kind).unwrap_or(Access)
}

error_kinds! {
    BlockAccessError {
        Self { source, .. } => kind_of_cause(source),
    }
    AbsentBlock {
        Self { .. } => MissingBlock,
    }
    AddError {
        Self::Read(_) => Failed,
        Self::Access(error) => error.kind(),
    }
    CatError {
        Self::Fetch(error) => error.kind(),
        Self::File(_) => Invalid,
    }
    ExportError {
        Self::Absent(_) => MissingBlock,
        Self::Visit(error) => error.kind(),
        Self::Write(_) | Self::Record(_) => Failed,
    }
    FetchError {
        Self::Absent(_) => MissingBlock,
        Self::Access(error) => error.kind(),
    }
    MfsError {
        Self::Absent => NotFound,
        Self::Taken | Self::Exists | Self::Overtaken => Conflict,
        Self::NoDirectory(_) | Self::NoFile(_) | Self::IsDirectory | Self::IntoItself(_) | Self::Hole { .. } => Invalid,
        Self::Root | Self::UnfitRoot | Self::RootRemoval => Invalid,
        Self::Node(_) | Self::File(_) | Self::Directory(_) | Self::Edit(_) => Invalid,
        Self::Protected(_) => Forbidden,
        Self::Input(_) => Failed,
        Self::Fetch(error) => error.kind(),
        Self::Access(error) => error.kind(),
    }
    ImportError {
        Self::Read(_) => Failed,
        Self::Car(_) | Self::Verify(_) => Invalid,
        Self::Access(error) => error.kind(),
    }
    ListError {
        Self::Fetch(error) => error.kind(),
        Self::Directory(_) => Invalid,
    }
    MissingBlockSearchError {
        Self::Access(error) => error.kind(),
        Self::Links { .. } | Self::TooLarge { .. } => Invalid,
    }
    OpenRootError {
        Self::Fetch(error) => error.kind(),
        Self::Node(_) | Self::Kind { .. } => Invalid,
    }
    ParseMfsPathError {
        Self::Empty | Self::Relative | Self::Nul | Self::TooLong => Invalid,
    }
    ResolvePathError {
        Self::Fetch(error) => error.kind(),
        Self::Path(ResolveError::Absent { .. }) => NotFound,
        Self::Path(_) => Invalid,
    }
    TreeError {
        Self::Name(_) | Self::FileAndDirectory { .. } | Self::Duplicate { .. } | Self::Directory(_) => Invalid,
    }
    DagVisitError {
        Self::Access(error) => error.kind(),
        Self::Walk(_) => Invalid,
        Self::Record(_) => Failed,
    }
}

#[cfg(unix)]
mod disk {
    use std::error::Error;

    use blockraft_blocks::error_kind::ErrorKind::{self, Conflict, Failed, Invalid};
    use blockraft_blocks::error_kinds;

    use super::kind_of_cause;
    use crate::disk::add::AddPathError;
    use crate::disk::restore::RestoreError;

    pub(super) fn known_kind(error: &(dyn Error + 'static)) -> Option<ErrorKind> {
        listed_kind(error)
    }

    error_kinds! {
        AddPathError {
            Self::Read(_) => Failed,
            Self::Tree(error) => error.kind(),
            Self::Access(error) => error.kind(),
        }
        RestoreError {
            Self::FileExists | Self::DirectoryExists | Self::OtherContent { .. } | Self::OtherKind { .. } => Conflict,
            Self::TooManyEntries => Invalid,
            Self::Read { source, .. } => kind_of_cause(&**source),
            Self::Write { .. } => Failed,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use blockraft_blocks::WriteError;
    use blockraft_blocks::error_kind::ErrorKind;

    use crate::access::BlockAccessError;
    use crate::add::AddError;

    #[test]
    fn a_full_store_is_told_apart_from_an_unknown_access_failure() {
        let full = BlockAccessError::new("putting blocks", WriteError::Full { free_bytes: 0, reserve_bytes: 1 });
        assert_eq!(AddError::from(full).kind(), ErrorKind::StorageFull);
        let foreign = BlockAccessError::new("putting blocks", io::Error::other("not enough disk space"));
        assert_eq!(AddError::from(foreign).kind(), ErrorKind::Access);
    }
}
