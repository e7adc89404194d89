//! The kinds of errors that `blockraft-files`, `blockraft-node` and `blockraft-client` have in common.

use std::error::Error;

use crate::store::Cause;

/// The kinds of errors, grouped by what a caller can do about them. Match on the kind, not on the text: the wording of
/// a message may change in any release.
///
/// Unless the kind is [`Unknown`](Self::Unknown), the failed step had no effect. Earlier steps of the call may have had one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The cluster didn't complete the request in time, usually because it has no leader or no quorum. Retry, on this
    /// or another member.
    TimedOut,
    /// The client can't connect to a member that it needs.
    Unreachable,
    /// The request is blocked for now, for example by an open import, or by a block without a readable copy. Retry
    /// later.
    Unavailable,
    /// The write may have taken effect, or may still do so.
    Unknown,
    /// A disk is full. Retry once there is free space.
    StorageFull,
    /// The quota of an owner or a token doesn't allow the write.
    QuotaExceeded,
    /// The path, pin, key or member doesn't exist.
    NotFound,
    /// A block that the request needs is absent.
    MissingBlock,
    /// The request, its input or the configuration is wrong. A retry fails the same way.
    Invalid,
    /// The caller isn't allowed to do this.
    Forbidden,
    /// The request conflicts with the current state, or with a concurrent change.
    Conflict,
    /// The import or session has expired. Start again with a new one.
    Expired,
    /// A member's release or settings don't support the request.
    Unsupported,
    /// The node is stopping, or no longer serves its cluster. Use another member.
    Stopped,
    /// A `BlockAccess` failed with an error that `blockraft-files` doesn't know. Pass the whole error to
    /// `blockraft_node::error_kind` or `blockraft_client::error_kind`, which never return this kind.
    Access,
    /// Any other failure, such as an I/O error.
    Failed,
}

/// The kind of the outermost cause of `error` that `known` can classify, or else [`ErrorKind::Failed`].
#[doc(hidden)]
pub fn first_kind(
    error: &(dyn Error + 'static),
    known: impl Fn(&(dyn Error + 'static)) -> Option<ErrorKind>,
) -> ErrorKind {
    causes(error).filter_map(known).find(|kind| *kind != ErrorKind::Access).unwrap_or(ErrorKind::Failed)
}

/// Iterates over an error and its chain of sources. A shared [`Cause`] is replaced by the error inside it, so that
/// downcasts find that error.
#[doc(hidden)]
pub fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    core::iter::successors(Some(error), |&error| error.source()).map(|mut error| {
        while let Some(shared) = error.downcast_ref::<Cause>() {
            error = &**shared;
        }
        error
    })
}

/// Gives each listed error a `kind` method, and defines `listed_kind`, which classifies any of them behind a `dyn Error`.
///
/// Both come from one list, so an error has the same kind when it is found in a chain of causes.
#[doc(hidden)]
#[macro_export]
macro_rules! error_kinds {
    ($($error:ty { $($pattern:pat => $kind:expr,)+ })+) => {
        $(impl $error {
            /// The kind of the error.
            #[must_use]
            pub fn kind(&self) -> $crate::error_kind::ErrorKind {
                match self {
                    $($pattern => $kind,)+
                }
            }
        })+

        fn listed_kind(error: &(dyn ::core::error::Error + 'static)) -> Option<$crate::error_kind::ErrorKind> {
            None$(.or_else(|| error.downcast_ref::<$error>().map(<$error>::kind)))+
        }
    };
}
