//! The workspace according to cargo and git: its root, crates and files.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde::Deserialize;

use crate::layer::Layer;
use crate::process;

/// This repository's checkout.
#[derive(Debug)]
pub struct Workspace {
    root: PathBuf,
}

/// A crate of the workspace.
#[derive(Clone, Debug)]
pub struct Member {
    pub name: String,
    /// Relative to the root of the workspace.
    pub dir: PathBuf,
    pub description: Option<String>,
    /// Whether the manifest allows publishing.
    pub published: bool,
    /// The crates of the workspace that this crate needs to build.
    pub needs: BTreeSet<String>,
    /// The crates of the workspace that only tests, examples and benchmarks need.
    pub tests_need: BTreeSet<String>,
    /// The crates of the workspace that a registry must have first: all dependencies with a version.
    pub registry_needs: BTreeSet<String>,
    pub features: Vec<String>,
}

impl Workspace {
    /// The workspace of the calling `cargo`, else the workspace around the current directory, else the workspace of the
    /// build.
    pub fn find() -> Result<Self> {
        let built_from = Path::new(env!("CARGO_MANIFEST_DIR")).parent().map(Path::to_owned);
        let current = std::env::current_dir().context("the current folder is gone")?;
        let root = std::env::var_os("CARGO_MANIFEST_DIR")
            .and_then(|dir| Path::new(&dir).parent().map(Path::to_owned))
            .into_iter()
            .chain(current.ancestors().map(Path::to_owned))
            .chain(built_from)
            .find(|dir| dir.join("xtask/Cargo.toml").is_file())
            .context("no blockraft workspace here: run `cargo xtask` inside a checkout")?;
        Ok(Self { root })
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// `cargo` in the root of the workspace.
    pub fn cargo(&self) -> Command {
        let mut cargo = process::cargo();
        cargo.current_dir(&self.root);
        cargo
    }

    /// `rustc` in the root of the workspace, which pins its version.
    pub fn rustc(&self) -> Command {
        let mut rustc = Command::new("rustc");
        rustc.current_dir(&self.root);
        rustc
    }

    /// All crates, sorted by name.
    pub fn members(&self) -> Result<Vec<Member>> {
        let text = process::capture(self.cargo().args(["metadata", "--no-deps", "--format-version=1"]))?;
        parse_members(&text)
    }

    /// The crates of the Raft library: `blockraft`, and those in `base`, `raft` and `adapters` that aren't only for the
    /// IPFS node.
    pub fn library(&self) -> Result<Vec<Member>> {
        let mut members = self.members()?;
        members.retain(|member| {
            let is_lower = matches!(Layer::of(&member.dir), Some(Layer::Base | Layer::Raft | Layer::Adapters));
            member.name == "blockraft" || (is_lower && !NODE_STORAGE.contains(&member.name.as_str()))
        });
        Ok(members)
    }

    /// All files and symbolic links that git tracks or would track, relative to the root, sorted.
    pub fn files(&self) -> Result<Vec<PathBuf>> {
        let mut git = Command::new("git");
        git.current_dir(&self.root).args(["ls-files", "--cached", "--others", "--exclude-standard", "-z"]);
        let mut files: Vec<PathBuf> = match process::capture(&mut git) {
            Ok(listing) => listing.split_terminator('\0').map(PathBuf::from).collect(),
            Err(_) => walk(&self.root).context("can't list the files of this folder")?,
        };
        files.retain(|file| self.root.join(file).is_file() || self.root.join(file).is_symlink());
        files.sort();
        files.dedup();
        Ok(files)
    }

    /// The locked version of a dependency; `None` if the workspace doesn't depend on the package.
    pub fn locked_version(&self, package: &str) -> Result<Option<String>> {
        let lock = self.root.join("Cargo.lock");
        if !lock.is_file() {
            process::capture(self.cargo().arg("generate-lockfile"))?;
        }
        let text = fs::read_to_string(&lock).with_context(|| format!("can't read {}", lock.display()))?;
        Ok(locked_version(&text, package))
    }
}

fn locked_version(lock: &str, package: &str) -> Option<String> {
    let name = format!("name = \"{package}\"");
    let mut lines = lock.lines().skip_while(|line| *line != name);
    lines.nth(1)?.strip_prefix("version = \"")?.strip_suffix('"').map(str::to_owned)
}

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Package>,
    workspace_root: PathBuf,
}

#[derive(Deserialize)]
struct Package {
    name: String,
    manifest_path: PathBuf,
    description: Option<String>,
    publish: Option<Vec<String>>,
    dependencies: Vec<Dependency>,
    features: std::collections::BTreeMap<String, Vec<String>>,
}

#[derive(Deserialize)]
struct Dependency {
    name: String,
    kind: Option<String>,
    req: Option<String>,
    path: Option<PathBuf>,
}

fn parse_members(text: &str) -> Result<Vec<Member>> {
    let metadata: Metadata = serde_json::from_str(text).context("can't understand `cargo metadata`")?;
    let mut members: Vec<Member> = metadata
        .packages
        .into_iter()
        .map(|package| {
            let dir = package.manifest_path.parent().unwrap_or(Path::new(""));
            let mut member = Member {
                name: package.name,
                dir: dir.strip_prefix(&metadata.workspace_root).unwrap_or(dir).to_owned(),
                description: package.description,
                published: package.publish.is_none_or(|registries| !registries.is_empty()),
                needs: BTreeSet::new(),
                tests_need: BTreeSet::new(),
                registry_needs: BTreeSet::new(),
                features: package.features.into_keys().collect(),
            };
            for dependency in package.dependencies.into_iter().filter(|dependency| dependency.path.is_some()) {
                if dependency.req.is_some_and(|versions| versions != "*") {
                    member.registry_needs.insert(dependency.name.clone());
                }
                match dependency.kind.as_deref() {
                    Some("dev") => member.tests_need.insert(dependency.name),
                    _ => member.needs.insert(dependency.name),
                };
            }
            member
        })
        .collect();
    members.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(members)
}

/// All files below `root` if git can't list them, as in a source archive.
fn walk(root: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    let mut dirs = vec![root.to_owned()];
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(&dir)? {
            let path = entry?.path();
            let hidden = matches!(path.file_name().and_then(|name| name.to_str()), Some("target" | ".git"));
            if path.is_dir() && !hidden {
                dirs.push(path);
            } else if path.is_file() {
                files.push(path.strip_prefix(root)?.to_owned());
            }
        }
    }
    Ok(files)
}

/// The interfaces and adapters that only the IPFS node uses.
const NODE_STORAGE: [&str; 5] = [
    "blockraft-catalog-rocksdb",
    "blockraft-objects",
    "blockraft-objects-age",
    "blockraft-objects-s3",
    "blockraft-table-rocksdb",
];

#[cfg(test)]
mod tests;
