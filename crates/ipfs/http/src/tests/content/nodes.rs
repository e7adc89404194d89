//! UnixFS nodes made by hand: with modes, times and any names.

use blockraft_blocks::{Cid, Codec};
use blockraft_files::dag::dag_pb::{PbLink, PbNode};
use blockraft_files::dag::unixfs::{UnixFs, UnixFsKind, UnixFsTime};

use crate::tests::site::Site;

pub(super) fn file(text: &'static str) -> UnixFs {
    UnixFs { data: Some(text.into()), file_size: Some(text.len() as u64), ..UnixFs::new(UnixFsKind::File) }
}

pub(super) const DIRECTORY: UnixFs = UnixFs::new(UnixFsKind::Directory);

pub(super) const fn at(seconds: i64, nanoseconds: u32) -> Option<UnixFsTime> {
    Some(UnixFsTime { seconds, nanoseconds })
}

/// Stores a node. `links` are sorted by name, and each claims 100 bytes.
pub(super) async fn add(site: &Site, message: UnixFs, links: &[(&str, &Cid)]) -> Cid {
    let link = |(name, cid): &(&str, &Cid)| PbLink {
        name: Some((*name).to_owned().into()),
        cid: (*cid).clone(),
        size: Some(100),
    };
    let node = PbNode { data: Some(message.encode().into()), links: links.iter().map(link).collect() };
    site.add_block(Codec::DAG_PB, node.encode()).await
}
