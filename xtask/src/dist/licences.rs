//! The licences of everything that is linked into the program, in one text.
//!
//! The licences come from the sources that the build uses: those of the crates, of RocksDB with what it bundles, and of
//! Rust's standard library.

mod notices;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::process;
use crate::workspace::Workspace;

/// Returns the text, with each licence once and the crates under it. Fails if a crate's licence can't be told.
pub(crate) fn collect(workspace: &Workspace) -> Result<String> {
    let template = fs::read_to_string(workspace.root().join("LICENSE-MIT")).context("LICENSE-MIT is missing")?;
    let mut owners: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut rocksdb = None;
    for package in linked(workspace)? {
        let dir = package.manifest_path.parent().context("a manifest lies in a folder")?;
        let mut texts = licence_files(dir)?;
        if package.name == "librocksdb-sys" {
            rocksdb = Some(dir.to_owned());
        }
        if package.name == "libmimalloc-sys" {
            texts.extend(licence_files(&dir.join("mimalloc"))?);
        }
        if texts.is_empty() {
            texts.push(package.mit(&template)?);
        }
        let owner =
            format!("{} {} ({})", package.name, package.version, package.license.as_deref().unwrap_or("see below"));
        texts.into_iter().for_each(|text| owners.entry(text).or_default().push(owner.clone()));
    }
    let rocksdb = rocksdb.context("the program isn't linked with RocksDB, whose licence is listed by hand")?;
    for text in licence_files(&rocksdb.join("rocksdb"))? {
        // RocksDB is under GPL-2.0 or Apache-2.0, as the user chooses.
        if !text.contains("GNU GENERAL PUBLIC LICENSE") {
            owners.entry(text).or_default().push("RocksDB (Apache-2.0, parts BSD-3-Clause)".to_owned());
        }
    }
    for notice in notices::of_rocksdb(&rocksdb)? {
        owners.entry(notice).or_default().push("parts of RocksDB".to_owned());
    }

    let mut sections: Vec<(Vec<String>, String)> = owners.into_iter().map(|(text, owners)| (owners, text)).collect();
    sections.sort();
    let mut all =
        "These libraries are linked into the program blockraft. Above each licence stand the libraries under it.\n"
            .to_owned();
    for (owners, text) in sections {
        all.push_str(&format!("\n{}\n{}\n\n{text}\n", "=".repeat(80), owners.join("\n")));
    }
    all.push_str(&format!(
        "\n{}\nRust's standard library, as HTML\n\n{}\n",
        "=".repeat(80),
        standard_library(workspace)?
    ));
    Ok(all)
}

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    version: String,
    license: Option<String>,
    authors: Vec<String>,
    manifest_path: PathBuf,
    /// The registry; `None` for the workspace's own crates.
    source: Option<String>,
}

impl Package {
    /// The text of the MIT licence for a crate whose sources name only the licence.
    fn mit(&self, template: &str) -> Result<String> {
        let license = self.license.as_deref().unwrap_or_default();
        let is_mit = license.split([' ', '/', '(', ')']).any(|word| word == "MIT");
        let Self { name, version, .. } = self;
        ensure!(is_mit, "{name} {version} has no text of its licence {license:?}");
        let (_, terms) = template.split_once('\n').context("LICENSE-MIT begins with a copyright line")?;
        let authors = match self.authors.as_slice() {
            [] => format!("the authors of {name}"),
            authors => authors.join(", "),
        };
        Ok(format!("Copyright (c) {authors}\n{}", terms.trim_end()))
    }
}

/// The registry's crates that are part of the program on this platform, without macros and build scripts.
fn linked(workspace: &Workspace) -> Result<Vec<Package>> {
    let mut tree = workspace.cargo();
    tree.args([
        "tree",
        "--locked",
        "--package",
        "blockraft-cli",
        "--edges",
        "normal,no-proc-macro",
        "--prefix",
        "none",
    ]);
    let tree = process::capture(tree.args(["--format", "{p}"]))?;
    let named: Vec<(&str, &str)> = tree
        .lines()
        .filter_map(|line| {
            let mut words = line.split_whitespace();
            Some((words.next()?, words.next()?.strip_prefix('v')?))
        })
        .collect();
    let metadata = process::capture(workspace.cargo().args(["metadata", "--locked", "--format-version=1"]))?;
    let metadata: Metadata = serde_json::from_str(&metadata).context("can't understand `cargo metadata`")?;
    let is_linked = |package: &Package| named.contains(&(package.name.as_str(), package.version.as_str()));
    Ok(metadata.packages.into_iter().filter(|package| package.source.is_some() && is_linked(package)).collect())
}

/// The texts of the licence files in `dir`, by the names that authors use.
fn licence_files(dir: &Path) -> Result<Vec<String>> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(dir).with_context(|| format!("can't read {}", dir.display()))? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
        if path.is_file() && NAMES.iter().any(|prefix| name.starts_with(prefix)) {
            let text = fs::read(&path).with_context(|| format!("can't read {}", path.display()))?;
            // The same licence with other line ends is the same licence.
            let lines = String::from_utf8_lossy(&text).lines().map(str::trim_end).collect::<Vec<_>>().join("\n");
            texts.push(lines.trim_matches('\n').to_owned());
        }
    }
    texts.sort();
    Ok(texts)
}

/// What Rust's distribution says about its standard library and the crates inside.
fn standard_library(workspace: &Workspace) -> Result<String> {
    let sysroot = process::capture(workspace.rustc().args(["--print", "sysroot"]))?;
    let path = Path::new(sysroot.trim()).join("share/doc/rust/COPYRIGHT-library.html");
    fs::read_to_string(&path)
        .with_context(|| format!("{} is missing, which belongs to Rust's own distribution", path.display()))
}

const NAMES: &[&str] = &["license", "licence", "copying", "copyright", "notice", "unlicense"];

#[cfg(test)]
mod tests {
    use super::{Package, licence_files};

    fn package(license: &str) -> Package {
        let name = "a".to_owned();
        let version = "1.0.0".to_owned();
        let license = Some(license.to_owned());
        Package { name, version, license, authors: vec!["Ada".to_owned()], manifest_path: "a".into(), source: None }
    }

    #[test]
    fn only_a_crate_under_mit_may_lack_the_text() {
        let template = "Copyright (c) us\n\nPermission\n";
        assert_eq!(package("MIT/Apache-2.0").mit(template).unwrap(), "Copyright (c) Ada\n\nPermission");
        assert!(package("MIT-0").mit(template).is_err());
        assert!(package("ISC").mit(template).is_err());
    }

    #[test]
    fn licence_files_are_found_by_name() {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in [("LICENSE-MIT", "a \r\nb\r\n"), ("COPYING", "c"), ("README.md", "d")] {
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        assert_eq!(licence_files(dir.path()).unwrap(), ["a\nb", "c"]);
    }
}
