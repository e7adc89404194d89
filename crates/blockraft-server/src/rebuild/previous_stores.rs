//! Saves the catalog and the log from before a rebuild, and can put them back.
//!
//! The directories `catalog` and `log` never move, since either may be a mount point.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use blockraft_table_rocksdb::health_of;

use crate::data_dir::{DAMAGED_CATALOG, DataDir};
use crate::durable_file;
use crate::file_access::{is_directory, metadata};

/// The path of the directory that keeps the old catalog, and the old log in its subdirectory `log`. It exists only
/// while a rebuild is in progress.
pub(crate) fn aside(directory: &Path) -> PathBuf {
    directory.join("catalog").join(DAMAGED_CATALOG)
}

/// Durably copies the log to the directory of saved files, unless an earlier attempt has completed the copy.
pub(crate) fn copy_log(directory: &DataDir) -> io::Result<()> {
    let to = aside(directory.path()).join("log");
    if to.try_exists()? {
        return Ok(());
    }
    let partial = to.with_extension("partial");
    remove_directory(&partial)?;
    copy_directory(&directory.log(), &partial)?;
    durable_file::rename(&partial, &to)
}

/// Durably moves the catalog's files to the directory of saved files. If an earlier attempt has already saved a catalog
/// there, deletes them instead.
pub(crate) fn move_catalog(directory: &DataDir) -> io::Result<()> {
    let from = directory.catalog();
    let to = aside(directory.path());
    let is_later = to.join(MOVED).try_exists()?;
    for_files(&from, |name| match is_later || to.join(name).try_exists()? {
        true => fs::remove_file(from.join(name)),
        false => fs::rename(from.join(name), to.join(name)),
    })?;
    sync(&to).and_then(|()| sync(&from))?;
    fs::create_dir_all(to.join(MOVED)).and_then(|()| sync(&to))
}

/// Abandons the rebuild, and restores the saved catalog and log.
pub(crate) fn put_back(directory: &DataDir) -> io::Result<()> {
    durable_file::rename(&aside(directory.path()), &directory.catalog().join(RETURNING))?;
    finish_return(directory)
}

/// Finishes an interrupted [`put_back`], if there is one.
pub(crate) fn finish_return(directory: &DataDir) -> io::Result<()> {
    let catalog = directory.catalog();
    let log = directory.log();
    let old = catalog.join(RETURNING);
    let spent = catalog.join("returned");
    if is_directory(&old)? {
        for_files(&catalog, |name| fs::remove_file(catalog.join(name)))?;
        for_files(&old, |name| {
            fs::hard_link(old.join(name), catalog.join(name)).or_else(|_| copy(&old, &catalog, name))
        })?;
        sync(&catalog)?;
        for_files(&log, |name| fs::remove_file(log.join(name)))?;
        for_each_directory(&log, |name| fs::remove_dir_all(log.join(name)))?;
        copy_directory(&old.join("log"), &log)?;
        durable_file::remove(&health_of(&catalog).marker())?;
        durable_file::rename(&old, &spent)?;
    }
    remove_directory(&spent)
}

fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for_files(from, |name| copy(from, to, name))?;
    for_each_directory(from, |name| copy_directory(&from.join(name), &to.join(name)))?;
    sync(to)
}

fn copy(from: &Path, to: &Path, name: &Path) -> io::Result<()> {
    fs::copy(from.join(name), to.join(name)).and_then(|_| sync(&to.join(name)))
}

fn for_files(dir: &Path, act: impl Fn(&Path) -> io::Result<()>) -> io::Result<()> {
    for_names(
        dir,
        |name| {
            if metadata(&dir.join(name))?.is_some_and(|found| found.is_file()) { act(name) } else { Ok(()) }
        },
    )
}

fn for_each_directory(dir: &Path, act: impl Fn(&Path) -> io::Result<()>) -> io::Result<()> {
    for_names(dir, |name| {
        let is_ours = !name.ends_with("lost+found") && dir.join(name).symlink_metadata()?.is_dir();
        if is_ours { act(name) } else { Ok(()) }
    })
}

fn for_names(dir: &Path, act: impl Fn(&Path) -> io::Result<()>) -> io::Result<()> {
    fs::read_dir(dir)?.try_for_each(|entry| act(entry?.file_name().as_ref()))
}

fn remove_directory(dir: &Path) -> io::Result<()> {
    if is_directory(dir)? { fs::remove_dir_all(dir) } else { Ok(()) }
}

fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// The name of an empty marker directory, created once all files of the old catalog have been saved.
const MOVED: &str = "moved";

const RETURNING: &str = "returning";
