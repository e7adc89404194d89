//! Builds the program without a path of this machine in it, and lets the program write its manual.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail};

use crate::dist::files::Files;
use crate::live::programs;
use crate::process;
use crate::workspace::Workspace;

/// The stripped program.
#[derive(Debug)]
pub(crate) struct Program {
    pub(crate) path: PathBuf,
    pub(crate) bytes: Vec<u8>,
}

impl Program {
    /// Builds the program, and fails if a path of this machine is in it.
    pub(crate) fn build(workspace: &Workspace) -> Result<Self> {
        let sysroot = process::capture(workspace.rustc().args(["--print", "sysroot"]))?;
        let cargo_home = cargo_home()?;
        let sources = [
            (PathBuf::from(sysroot.trim()).join("lib/rustlib/src/rust"), "/rust"),
            (cargo_home.join("registry/src"), "/registry"),
            (workspace.root().to_owned(), "/blockraft"),
        ];
        let flags = sources.iter().map(|(path, name)| format!("--remap-path-prefix={}={name}", path.display()));
        let mut cargo = workspace.cargo();
        cargo.args(["build", "--locked", "--profile", PROFILE, "--package", "blockraft-cli", "--bin", "blockraft"]);
        // Cargo separates these flags by this character, so that paths may contain spaces.
        cargo.env("CARGO_ENCODED_RUSTFLAGS", flags.collect::<Vec<_>>().join("\x1f"));
        process::run(&mut cargo, BUILD_TIME_MAX)?;

        let path = programs::target(workspace)?.join(PROFILE).join("blockraft");
        let bytes = fs::read(&path).with_context(|| format!("can't read {}", path.display()))?;
        let home = std::env::var_os("HOME").map(PathBuf::from);
        let private = [Some(workspace.root().to_owned()), Some(cargo_home), home, Some(std::env::temp_dir())];
        let private: Vec<String> = private.into_iter().flatten().map(|path| format!("{}/", path.display())).collect();
        if let Some(found) = private_path(&bytes, &private) {
            bail!("{} contains a path of this machine: {found}", path.display());
        }
        Ok(Self { path, bytes })
    }

    /// The man pages in `man1`, and the completions of the shells in `completions`.
    pub(crate) fn manual(&self, dir: &Path) -> Result<Files> {
        process::capture(Command::new(&self.path).env_clear().arg("write-manual").arg(dir))?;
        let mut files = Files::default();
        for part in ["man1", "completions"] {
            for entry in fs::read_dir(dir.join(part)).with_context(|| format!("the program wrote no {part}"))? {
                let entry = entry?;
                files.add(Path::new(part).join(entry.file_name()), fs::read(entry.path())?);
            }
        }
        Ok(files)
    }
}

fn cargo_home() -> Result<PathBuf> {
    match std::env::var_os("CARGO_HOME") {
        Some(dir) => Ok(PathBuf::from(dir)),
        None => {
            Ok(PathBuf::from(std::env::var_os("HOME").context("neither CARGO_HOME nor HOME is set")?).join(".cargo"))
        }
    }
}

/// The first text in `bytes` that begins with one of the directories `private` and names something inside.
fn private_path(bytes: &[u8], private: &[String]) -> Option<String> {
    let texts = bytes.split(|byte| !byte.is_ascii_graphic() && *byte != b' ').filter(|text| text.len() >= 5);
    texts.filter_map(|text| std::str::from_utf8(text).ok()).find_map(|text| {
        let dirs = private.iter().filter(|dir| dir.len() > 2);
        let mut paths = dirs.flat_map(|dir| text.match_indices(dir.as_str()));
        let (start, _) = paths.find(|(start, _)| !ALLOWED.iter().any(|allowed| text[*start..].starts_with(allowed)))?;
        Some(text.get(start..)?.chars().take(200).collect())
    })
}

/// Paths that the sources themselves contain: RocksDB's default directory for its own tests.
const ALLOWED: &[&str] = &["/tmp/rocksdbtest-"];

/// The profile in the workspace's Cargo.toml.
const PROFILE: &str = "dist";

const BUILD_TIME_MAX: Duration = Duration::from_secs(60 * 60);

#[cfg(test)]
mod tests {
    use super::private_path;

    #[test]
    fn a_path_of_the_machine_is_found_and_no_other() {
        let private = ["/somebody/".to_owned(), "/tmp/".to_owned()];
        let found = |bytes: &[u8]| private_path(bytes, &private);
        assert_eq!(found(b"\0\x01src/a.rs\0at /somebody/x.rs\0"), Some("/somebody/x.rs".to_owned()));
        assert_eq!(found(b"/tmp/rocksdbtest-%d/tmp/x"), Some("/tmp/x".to_owned()));
        assert_eq!(found(b"\0/blockraft/src/a.rs\0/tmp/rocksdbtest-%d\0/nobody/else\0"), None);
    }
}
