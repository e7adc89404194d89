//! The errors of requests about owners.

use blockraft_input::shell::ShellCommand;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::owner::GRANTS_MAX;
use thiserror::Error;

/// Why an owner wasn't changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum OwnerError {
    /// The owner has pins or uploads.
    #[error(
        "the owner still has pins or unpinned uploads: see `blockraft pin ls --owner`, and run `blockraft pin rm --owner` \
         and `blockraft gc --remove`, which deletes everybody's unpinned blocks; a pin blockraft/ref/NAME is released by \
         newer versions, or by `blockraft ref rm NAME`, which also unpins the current version, whoever owns it"
    )]
    InUse,
    /// The owner still has the token with this name, which would otherwise be valid for a later owner of the same name.
    #[error("a token still belongs to this owner: run `{}`", ShellCommand::new("blockraft token rm").operand(.0))]
    HasToken(String),
    /// The requested rights are invalid.
    #[error(
        "an owner has at most {GRANTS_MAX} references, none below blockraft/, and keeps the right to share until its pins with names that begin with public/ are removed"
    )]
    Rights,
    /// The write failed, or its outcome is unknown.
    #[error(transparent)]
    Write(#[from] WriteError),
}
