//! One member adopts a flatfs directory, two more fetch its blocks, and the first is killed and removed.

use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Error, Result};
use blockraft_flatfs::Flatfs;
use blockraft_raft_blocks::{Bytes, CidStore, cid_of};
use futures::executor::block_on;

use crate::program::copies;
use crate::program::group::Group;
use crate::program::member::{Access, RAW, Settings};

pub(crate) fn run(source: &Path, out: &Path) -> Result<()> {
    drop(Flatfs::open_read_only(source)?);
    let mut group = Group::create(out, source)?;

    println!("starting member 1 on {}", source.display());
    group.start(&Settings { store: source.to_owned(), access: Access::ReadOnly, ..group.settings(1, &[1]) })?;
    println!("member 1 {}", group.ask(1, "adopt")?);
    for id in [2, 3] {
        group.start(&group.settings(id, &Vec::from_iter(1..=id)))?;
        println!("member 1 {}", group.ask(1, &format!("add {id} {}", group.address(id)))?);
    }
    println!("member 1 {}", group.ask(1, "lead")?);
    group.kill(1);
    println!("killed member 1");
    println!("member 2 {}", group.ask(2, "remove 1")?);

    let stores = [2, 3].map(|id| group.store(id));
    drop(group);
    verify(source, &stores)
}

/// Checks that `stores` have every block of `source`.
pub(crate) fn verify(source: &Path, stores: &[PathBuf]) -> Result<()> {
    let source = Flatfs::open_read_only(source)?;
    copies::verify(source.cids(), stores, |cid| copies::intact_length(&source, cid).is_none())
}

/// Creates a store with pieces of this program.
pub(crate) fn create_sample(path: &Path) -> Result<()> {
    let file = fs::read(env::current_exe()?)?;
    let pieces = file.chunks(64 << 10).take(256).map(|piece| (cid_of(RAW, piece), Bytes::copy_from_slice(piece)));
    block_on(Flatfs::open(path)?.put_many(&Vec::from_iter(pieces))).map_err(Error::from_boxed)
}
