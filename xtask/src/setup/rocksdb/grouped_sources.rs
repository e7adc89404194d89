//! A copy of `librocksdb-sys` with all of RocksDB's sources included in a few files.
//!
//! A C++ compiler spends most of its time on headers. A group of sources in one file reads them once.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::setup::rocksdb::progress::Total;

/// Copies the crate from `original` to `copy`, with grouped sources.
pub(crate) fn copy(original: &Path, copy: &Path) -> Result<Total> {
    copy_dir(original, copy).with_context(|| format!("can't copy {}", original.display()))?;
    let list = copy.join(LIST);
    let names = read_list(&list)?;
    let names: Vec<&str> = names.lines().map(str::trim).filter(|name| is_source(name)).collect();
    ensure!(!names.is_empty(), "{} names no sources", list.display());
    let groups: Vec<&[&str]> = names.chunks(names.len().div_ceil(GROUPS)).collect();
    let mut files = String::new();
    for (number, group) in (1..).zip(&groups) {
        let name = format!("group-{number}.cc");
        fs::write(copy.join("rocksdb").join(&name), includes(group))?;
        files.push_str(&name);
        files.push('\n');
    }
    fs::write(&list, files)?;
    // The crate's own version file is compiled beside the groups.
    Ok(Total { files: groups.len() + 1 })
}

/// The number of files for the compiler if each source is compiled alone.
pub(crate) fn count(original: &Path) -> Result<Total> {
    let names = read_list(&original.join(LIST))?;
    Ok(Total { files: names.lines().filter(|name| is_source(name.trim())).count() + 1 })
}

fn read_list(list: &Path) -> Result<String> {
    fs::read_to_string(list).with_context(|| format!("can't read {}", list.display()))
}

/// The crate compiles a version file of its own instead of RocksDB's.
fn is_source(name: &str) -> bool {
    !name.is_empty() && name != "util/build_version.cc"
}

fn includes(group: &[&str]) -> String {
    group.iter().map(|name| format!("#include \"{name}\"\n")).collect()
}

fn copy_dir(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_dir(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

const LIST: &str = "rocksdb_lib_sources.txt";

const GROUPS: usize = 8;

/// The most memory that a compiler needs for a group.
pub(crate) const COMPILER_BYTES: u64 = 2 << 30;

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use super::{copy, count};

    #[test]
    fn every_source_is_in_one_group_and_the_order_stays() {
        let dir = tempfile::tempdir().unwrap();
        let original = dir.path().join("original");
        let patched = dir.path().join("patched");
        fs::create_dir_all(original.join("rocksdb/db")).unwrap();
        fs::write(original.join("rocksdb/db/db.h"), "header").unwrap();
        let mut names: Vec<String> = (0..21).map(|number| format!("db/{number}.cc")).collect();
        names.insert(7, "util/build_version.cc".to_owned());
        fs::write(original.join("rocksdb_lib_sources.txt"), names.join("\r\n")).unwrap();
        names.remove(7);

        let total = copy(&original, &patched).unwrap();
        let list = fs::read_to_string(patched.join("rocksdb_lib_sources.txt")).unwrap();
        assert_eq!(list.lines().count() + 1, total.files);
        assert_eq!(list.lines().collect::<BTreeSet<_>>().len(), 7);
        let included: Vec<String> = list
            .lines()
            .flat_map(|group| {
                let text = fs::read_to_string(patched.join("rocksdb").join(group)).unwrap();
                text.lines().map(|line| line.replace("#include ", "").replace('"', "")).collect::<Vec<_>>()
            })
            .collect();
        assert_eq!(included, names);
        assert!(patched.join("rocksdb/db/db.h").is_file());
        assert_eq!(count(&original).unwrap().files, 22);
    }
}
