//! Where a durable member runs: in a directory of its own, or on a host.

use std::path::{Path, PathBuf};

use blockraft_groups::{Error as HostError, Group, Host};
use blockraft_raft::{App, Builder, Error, ErrorKind, NodeId, RaftNode};

use crate::durable::directory::no_member;

#[derive(Clone, Debug)]
pub(crate) enum MemberLocation {
    Directory(PathBuf),
    Host { host: Host, name: String },
}

/// A location that is ready for one start. On a host, it holds the group's exclusive lock.
pub(crate) enum MemberSlot {
    Directory { path: PathBuf, has_metrics: bool },
    Group(Group),
}

impl MemberLocation {
    /// Returns the slot for the new member `id`. A host records that member.
    pub(crate) async fn new_slot(&self, id: NodeId) -> Result<MemberSlot, Error> {
        match self {
            Self::Directory(path) => Ok(MemberSlot::of_directory(path)),
            Self::Host { host, name } => host.group(name, id).await.map(MemberSlot::Group).map_err(of_host),
        }
    }

    /// Returns the slot of the stored member; `None` if the host has none. Creates nothing.
    pub(crate) async fn stored_slot(&self) -> Result<Option<MemberSlot>, Error> {
        match self {
            Self::Directory(path) => Ok(Some(MemberSlot::of_directory(path))),
            Self::Host { host, name } => Ok(host.stored_group(name).await.map_err(of_host)?.map(MemberSlot::Group)),
        }
    }

    pub(crate) async fn existing_slot(&self) -> Result<MemberSlot, Error> {
        self.stored_slot().await?.ok_or_else(|| match self {
            Self::Directory(path) => no_member(path.display()),
            Self::Host { name, .. } => no_member(format_args!("the group `{name}` on this host")),
        })
    }
}

impl MemberSlot {
    fn of_directory(path: &Path) -> Self {
        Self::Directory { path: path.to_owned(), has_metrics: false }
    }

    pub(crate) fn directory(&self) -> &Path {
        match self {
            Self::Directory { path, .. } => path,
            Self::Group(group) => group.directory(),
        }
    }

    pub(crate) fn with_metrics(self) -> Self {
        match self {
            Self::Directory { path, .. } => Self::Directory { path, has_metrics: true },
            Self::Group(group) => Self::Group(group.with_metrics()),
        }
    }

    pub(crate) async fn start<A: App>(self, builder: Builder<A>) -> Result<RaftNode<A>, Error> {
        match self {
            Self::Directory { has_metrics, .. } => {
                let node = builder.start().await?;
                if has_metrics {
                    blockraft_raft_metrics::connect(&node)?;
                }
                Ok(node)
            }
            Self::Group(group) => group.start(builder).await,
        }
    }
}

fn of_host(error: HostError) -> Error {
    match &error {
        HostError::Deleted { .. } => ErrorKind::Removed.saying(error),
        HostError::Directory { source, .. } | HostError::Transport(source) => ErrorKind::Failed.because(&error, source),
        _ => ErrorKind::Invalid.saying(error),
    }
}
