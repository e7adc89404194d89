//! Checks the Cargo workspaces beside the main one, which no command with `--workspace` reaches.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::process;
use crate::workspace::Workspace;

/// Their lock files also list the dependencies of our crates, and so go out of date with them.
pub(crate) fn check_locks(workspace: &Workspace) -> Result<()> {
    run_in_each(workspace, &["update", "--workspace", "--locked"])
}

pub(crate) fn compile(workspace: &Workspace) -> Result<()> {
    run_in_each(workspace, &["check", "--workspace", "--all-targets", "--locked"])
}

/// A failure in one workspace doesn't hide a failure in another.
fn run_in_each(workspace: &Workspace, arguments: &[&str]) -> Result<()> {
    let mut errors = Vec::new();
    for manifest in find(workspace.root(), workspace.files()?)? {
        let mut cargo = workspace.cargo();
        cargo.args(arguments).arg("--manifest-path").arg(manifest);
        errors.extend(process::run_quoted(&mut cargo, LIMIT).err().map(|error| format!("{error:#}")));
    }
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    Ok(())
}

/// Those of `files` that are the manifest of a workspace below `root`.
fn find(root: &Path, files: Vec<PathBuf>) -> Result<Vec<PathBuf>> {
    let mut manifests = Vec::new();
    for file in files.into_iter().filter(|file| file.ends_with(MANIFEST) && file != Path::new(MANIFEST)) {
        let unreadable = || format!("can't read {}", file.display());
        let text = fs::read_to_string(root.join(&file)).with_context(unreadable)?;
        if toml::from_str::<toml::Table>(&text).with_context(unreadable)?.contains_key("workspace") {
            manifests.push(file);
        }
    }
    Ok(manifests)
}

const MANIFEST: &str = "Cargo.toml";

/// In CI, the compiler gets only the CPU time that the tests leave.
const LIMIT: Duration = Duration::from_secs(3 * 60 * 60);

#[cfg(test)]
mod tests {
    use super::{Path, PathBuf, Result, Workspace, find, fs};

    fn find_among(files: &[(&str, &str)]) -> Result<Vec<PathBuf>> {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in files {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        find(root.path(), files.iter().map(|(file, _)| file.into()).collect())
    }

    #[test]
    fn a_nested_workspace_is_found_and_a_member_is_not() {
        let found = find_among(&[
            ("Cargo.toml", "[workspace]"),
            ("member/Cargo.toml", "[package]\nversion.workspace = true"),
            ("member/fuzz/Cargo.toml", "[package]\n[workspace]"),
            ("member/other.toml", "[workspace]"),
        ]);
        assert_eq!(found.unwrap(), [Path::new("member/fuzz/Cargo.toml")]);
    }

    #[test]
    fn a_malformed_manifest_is_named() {
        let error = find_among(&[("broken/Cargo.toml", "[workspace")]).unwrap_err();
        assert_eq!(error.to_string(), "can't read broken/Cargo.toml");
    }

    #[test]
    fn every_lock_file_of_this_repository_belongs_to_a_checked_workspace() {
        let workspace = Workspace::find().unwrap();
        let files = workspace.files().unwrap();
        let found = find(workspace.root(), files.clone()).unwrap();
        assert!(found.contains(&"tests/other-rafts/Cargo.toml".into()), "{found:?}");
        for lock in files.iter().filter(|file| file.ends_with("Cargo.lock") && *file != Path::new("Cargo.lock")) {
            assert!(found.contains(&lock.with_extension("toml")), "{}", lock.display());
        }
    }
}
