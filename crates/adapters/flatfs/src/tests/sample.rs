//! Sample blocks and stores.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::{fmt, fs};

use blockraft_blocks::kubo_layout::sharding::{BlockPaths, DEFAULT_SHARDING, ShardingScheme};
use blockraft_raft_blocks::{CidStore, HashCode, Multihash, StoreResult};
use bytes::Bytes;
use cid::Cid;
use futures::executor::block_on;
use tempfile::TempDir;

use crate::access::AccessMode;
use crate::directory::FlatfsDirectory;
use crate::file_system::FileSystem;
use crate::store::Flatfs;

pub(super) fn new_store() -> (TempDir, Flatfs) {
    let directory = tempfile::tempdir().unwrap();
    let store = Flatfs::open(&directory).unwrap().with_reserve(0);
    (directory, store)
}

/// Opens a store as if it were on FUSE.
pub(super) fn open_without_syncfs(path: impl AsRef<Path>, access: AccessMode) -> Flatfs {
    let mut directory = FlatfsDirectory::open(path.as_ref(), access).unwrap();
    directory.file_system = FileSystem::Other;
    Flatfs::new(directory).with_reserve(0)
}

pub(super) fn block_paths(cid: &Cid) -> BlockPaths {
    ShardingScheme::parse(DEFAULT_SHARDING).unwrap().block_paths(cid)
}

/// The empty UnixFS directory, which every new Kubo repository has at [`FILE`].
pub(super) fn sample() -> (Cid, Bytes) {
    ("QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn".parse().unwrap(), Bytes::from_static(b"\x0a\x02\x08\x01"))
}

pub(super) fn raw(bytes: &[u8]) -> (Cid, Bytes) {
    let multihash = Multihash::of(HashCode::Sha2_256, bytes);
    (Cid::try_from([&[1, 0x55], multihash.as_bytes()].concat()).unwrap(), Bytes::copy_from_slice(bytes))
}

pub(super) fn put(store: &Flatfs, block: (Cid, Bytes)) -> StoreResult<()> {
    block_on(store.put_many(&[block]))
}

pub(super) fn write(directory: impl AsRef<Path>, file: &str, bytes: &[u8]) {
    let path = directory.as_ref().join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, bytes).unwrap();
}

pub(super) fn kind(result: StoreResult<impl fmt::Debug>) -> ErrorKind {
    result.unwrap_err().downcast::<io::Error>().unwrap().kind()
}

pub(super) const KEY: &str = "CIQFTFEEHEDF6KLBT32BFAGLXEZL4UWFNWM4LFTLMXQBCERZ6CMLX3Y";
pub(super) const FILE: &str = "X3/CIQFTFEEHEDF6KLBT32BFAGLXEZL4UWFNWM4LFTLMXQBCERZ6CMLX3Y.data";
