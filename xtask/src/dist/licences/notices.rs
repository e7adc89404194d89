//! Copyright notices in the C++ sources of RocksDB, which bundle code of others.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

/// The comments with the copyright of others than RocksDB's authors, in the compiled sources and the headers beside them.
pub(crate) fn of_rocksdb(crate_dir: &Path) -> Result<BTreeSet<String>> {
    let list = crate_dir.join("rocksdb_lib_sources.txt");
    let list = fs::read_to_string(&list).with_context(|| format!("can't read {}", list.display()))?;
    let root = crate_dir.join("rocksdb");
    let sources: BTreeSet<PathBuf> = list.lines().map(|source| root.join(source.trim())).collect();
    let dirs: BTreeSet<&Path> = sources.iter().filter_map(|source| source.parent()).collect();
    let mut files = sources.clone();
    for dir in dirs {
        let entries = fs::read_dir(dir).with_context(|| format!("can't read {}", dir.display()))?;
        let paths = entries.flatten().map(|entry| entry.path());
        files.extend(paths.filter(|path| path.extension().is_some_and(|extension| extension == "h")));
    }
    let mut notices = BTreeSet::new();
    for file in files.iter().filter(|file| file.is_file()) {
        let text = fs::read(file).with_context(|| format!("can't read {}", file.display()))?;
        notices.extend(comments(&String::from_utf8_lossy(&text)).into_iter().filter(|comment| is_of_others(comment)));
    }
    Ok(notices)
}

fn is_of_others(comment: &str) -> bool {
    let mut claims = comment.lines().filter(|line| {
        let line = line.to_lowercase();
        ["copyright (c)", "copyright 1", "copyright 2"].iter().any(|claim| line.contains(claim))
    });
    claims.any(|claim| !["Facebook", "Meta Platforms", "LevelDB Authors"].iter().any(|own| claim.contains(own)))
}

/// The comments of a C++ source; successive lines of `//` are one comment.
fn comments(text: &str) -> Vec<String> {
    let mut comments = Vec::new();
    let mut comment: Vec<&str> = Vec::new();
    let mut is_block = false;
    for line in text.lines().map(str::trim_end).chain([""]) {
        let begins_block = !is_block && line.trim_start().starts_with("/*");
        let is_line = !is_block && line.trim_start().starts_with("//");
        if !is_block && !is_line && !comment.is_empty() {
            comments.push(std::mem::take(&mut comment).join("\n"));
        }
        if is_block || is_line || begins_block {
            comment.push(line);
        }
        is_block = (is_block || begins_block) && !line.contains("*/");
    }
    comments
}

#[cfg(test)]
mod tests {
    use super::{comments, is_of_others};

    #[test]
    fn the_notices_of_others_are_found() {
        let source = "// Copyright (c) Facebook, Inc.\n// GPL or Apache\n\n/* xxHash\n * Copyright (C) 2012 Yann Collet\n */\nint a;\n\
            // (c) a third case\n";
        let comments = comments(source);
        assert_eq!(comments.len(), 3, "{comments:?}");
        let others: Vec<&String> = comments.iter().filter(|comment| is_of_others(comment)).collect();
        assert_eq!(others, ["/* xxHash\n * Copyright (C) 2012 Yann Collet\n */"]);
    }
}
