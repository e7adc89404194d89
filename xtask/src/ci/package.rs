//! Packs the published crates, and checks what a registry would get.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::live::scratch::Scratch;
use crate::process;
use crate::workspace::Workspace;

/// Checks the files of the checkout, committed or not.
pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let scratch = Scratch::claim(None, "package")?;
    let packages = pack(workspace, workspace.root(), scratch.path())?;
    let mut lacking = Vec::new();
    for (name, directory) in &packages {
        let files = missing(workspace.root(), directory)?;
        lacking.extend(files.iter().map(|file| format!("{name} lacks {}", file.display())));
    }
    ensure!(lacking.is_empty(), "{}\n  Fix: add a symbolic link, as blockraft-raft has.", lacking.join("\n"));
    println!("{} packages have both licence texts.", packages.len());
    Ok(())
}

/// Packs the published crates of the checkout at `root`, and unpacks them below `scratch`. Returns each one's name and
/// directory. Nothing is built, since that would compile every crate once more.
pub(crate) fn pack(workspace: &Workspace, root: &Path, scratch: &Path) -> Result<Vec<(String, PathBuf)>> {
    let names: Vec<String> =
        workspace.members()?.into_iter().filter(|member| member.published).map(|member| member.name).collect();
    let mut cargo = process::cargo();
    let target = scratch.join("packed");
    cargo.current_dir(root).args(["package", "--quiet", "--no-verify", "--locked", "--allow-dirty"]);
    cargo.env("CARGO_TARGET_DIR", &target).env("CARGO_BUILD_BUILD_DIR", &target);
    process::run(cargo.args(names.iter().flat_map(|name| ["--package", name])), Duration::from_secs(10 * 60))?;

    let unpack = |name: String| {
        let archive = target.join(format!("package/{name}-{}.crate", env!("CARGO_PKG_VERSION")));
        let directory = scratch.join("unpacked").join(&name);
        fs::create_dir_all(&directory)?;
        process::capture(
            Command::new("tar").arg("-xzf").arg(archive).arg("--strip-components=1").current_dir(&directory),
        )?;
        Ok((name, directory))
    };
    names.into_iter().map(unpack).collect()
}

/// The licence texts of `root` that the package doesn't hold as regular files.
fn missing(root: &Path, package: &Path) -> Result<Vec<PathBuf>> {
    let mut missing = Vec::new();
    for file in ["LICENSE-APACHE", "LICENSE-MIT"].map(PathBuf::from) {
        let expected = fs::read(root.join(&file)).with_context(|| format!("can't read {}", file.display()))?;
        let packed = package.join(&file);
        if packed.is_symlink() || !fs::read(packed).is_ok_and(|bytes| bytes == expected) {
            missing.push(file);
        }
    }
    Ok(missing)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::missing;

    #[test]
    fn an_absent_or_different_text_and_a_symbolic_link_are_found() {
        let [root, package] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let root = root.path();
        let package = package.path();
        for directory in [root, package] {
            for file in ["LICENSE-APACHE", "LICENSE-MIT"] {
                fs::write(directory.join(file), file).unwrap();
            }
        }
        let found = || missing(root, package).unwrap().len();
        assert_eq!(found(), 0);
        fs::write(package.join("LICENSE-MIT"), "../../LICENSE-MIT").unwrap();
        assert_eq!(found(), 1);
        fs::remove_file(package.join("LICENSE-APACHE")).unwrap();
        assert_eq!(found(), 2);
        symlink(root.join("LICENSE-APACHE"), package.join("LICENSE-APACHE")).unwrap();
        assert_eq!(found(), 2);
    }
}
