//! A file, directory or symbolic link, with the information from its root block.

use blockraft_blocks::Cid;
use blockraft_files::dag::metadata::Metadata;
use blockraft_files::dag::node::UnixFsNode;
use blockraft_files::internal::decode_offloaded;
use blockraft_files::{BlockAccess, Content, OpenRootError, open_with_metadata};

use crate::read_ahead::PrefetchedEntryAccess;

/// A root that has been read.
pub(crate) struct OpenedRoot<A> {
    pub(crate) cid: Cid,
    pub(crate) content: Content,
    /// The length of a file or of a link's target. For a directory: the size of all its blocks, as claimed by its
    /// links.
    pub(crate) bytes: u64,
    pub(crate) metadata: Metadata,
    /// Access to the DAG's blocks, with the root block held in memory.
    pub(crate) access: PrefetchedEntryAccess<A>,
}

impl<A: BlockAccess + Clone + 'static> OpenedRoot<A> {
    pub(crate) async fn read(mut access: PrefetchedEntryAccess<A>, cid: Cid) -> Result<Self, OpenRootError> {
        let root = access.root_bytes(&cid).await?;
        let (content, metadata) = open_with_metadata(&access, &cid).await?;
        let bytes = match &content {
            Content::File { bytes } => *bytes,
            Content::Symlink { target } => target.len() as u64,
            Content::Directory => {
                let cid = cid.clone();
                let own_bytes = root.len();
                let sum = move |node: UnixFsNode| {
                    node.links.iter().filter_map(|link| link.size).fold(own_bytes as u64, u64::saturating_add)
                };
                decode_offloaded(own_bytes, move || UnixFsNode::read(&cid, &root).map(sum)).await?
            }
        };
        Ok(Self { cid, content, bytes, metadata, access })
    }
}
