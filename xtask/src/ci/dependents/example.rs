//! A program from a page of the documentation, as a package outside the workspace.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use crate::mutations::with_plain_line_ends;
use crate::process;
use crate::workspace::Workspace;

#[derive(Debug)]
pub(crate) struct Example {
    pub(crate) source: String,
    /// The lines below `[dependencies]`.
    pub(crate) dependencies: String,
}

impl Example {
    /// The page's first `rust` and `toml` blocks, with `replacement` in place of `address` in the dependencies.
    pub(crate) fn of(page: &str, address: &str, replacement: &str) -> Result<Self> {
        let page = with_plain_line_ends(page);
        Self::new(first_block(&page, "rust")?, first_block(&page, "toml")?, address, replacement)
    }

    /// A program whose `manifest` begins with `[dependencies]`, with `replacement` in place of `address` there.
    pub(crate) fn new(source: &str, manifest: &str, address: &str, replacement: &str) -> Result<Self> {
        ensure!(manifest.contains(address), "the program's dependencies have to name {address}");
        let dependencies = manifest.replace("[dependencies]", "").replace(address, replacement);
        Ok(Self { source: source.to_owned(), dependencies })
    }

    /// Writes the package, and returns its directory.
    pub(crate) fn write(&self, workspace: &Workspace, scratch: &Path, name: &str) -> Result<PathBuf> {
        let Self { source, dependencies } = self;
        let dir = scratch.join(name);
        fs::create_dir_all(dir.join("src"))?;
        fs::write(dir.join("src/main.rs"), source)?;
        let manifest = format!(
            "[package]\nname = \"{name}\"\nversion = \"0.0.0\"\nedition = \"2024\"\n\n\
             [dependencies]\n{dependencies}\n\n[workspace]\n"
        );
        fs::write(dir.join("Cargo.toml"), manifest)?;
        // Cargo keeps the versions that fit, and these were fetched already.
        fs::copy(workspace.root().join("Cargo.lock"), dir.join("Cargo.lock")).context("can't copy Cargo.lock")?;
        Ok(dir)
    }
}

fn first_block<'a>(text: &'a str, language: &str) -> Result<&'a str> {
    let find = || Some(text.split_once(&format!("```{language}"))?.1.split_once('\n')?.1.split_once("```")?.0);
    find().with_context(|| format!("the page has no `{language}` block"))
}

/// Builds a package without a C++ compiler or libclang, and returns the program. Only these builds share their
/// artifacts, since those of other builds could have been compiled with the missing tools.
pub(crate) fn build_without_cpp(scratch: &Path, name: &str) -> Result<PathBuf> {
    let package = scratch.join(name);
    let target = scratch.join("target-without-cpp");
    let mut cargo = process::cargo();
    // Cargo has to read the git URL, which `--offline` forbids.
    cargo.current_dir(&package).args(["build", "--config=profile.dev.debug=false"]);
    cargo.env("CARGO_TARGET_DIR", &target).env("CARGO_BUILD_BUILD_DIR", &target).env("CARGO_INCREMENTAL", "0");
    cargo.env_remove("ROCKSDB_LIB_DIR").env_remove("ROCKSDB_STATIC");
    // Build scripts find these tools through `cc` and `clang-sys`, which look nowhere else once the variables are set.
    cargo.envs(["CXX", "HOST_CXX", "LIBCLANG_PATH"].map(|tool| (tool, scratch.join("not-installed"))));
    process::run(&mut cargo, Duration::from_secs(30 * 60))?;
    check_absent(&package, &["librocksdb-sys", "bindgen", "clang-sys"], name)?;
    Ok(target.join("debug").join(name))
}

/// Fails if the built package in `dir` depends on one of `packages`.
pub(crate) fn check_absent(dir: &Path, packages: &[&str], program: &str) -> Result<()> {
    let needed = fs::read_to_string(dir.join("Cargo.lock")).context("cargo left no Cargo.lock")?;
    if let Some(heavy) = first_in(&needed, packages) {
        bail!("{program} needs {heavy}");
    }
    Ok(())
}

fn first_in<'a>(lock: &str, packages: &[&'a str]) -> Option<&'a str> {
    packages.iter().find(|package| lock.lines().any(|line| line == format!("name = \"{package}\""))).copied()
}

/// How the README and the guides depend on our crates.
pub(crate) const GIT: &str = r#"git = "file:///path/to/blockraft""#;

#[cfg(test)]
mod tests {
    use super::{Example, GIT, first_in};

    #[test]
    fn the_readme_and_the_guides_have_a_program_on_one_of_our_crates() {
        for page in [
            include_str!("../../../../README.md"),
            include_str!("../../../../docs/rust/state-machine.md"),
            include_str!("../../../../docs/rust/block-store.md"),
        ] {
            let example = Example::of(page, GIT, "here").unwrap();
            assert!(example.source.contains("fn main()"));
            assert!(example.dependencies.contains("blockraft = { here }"));
            assert_eq!(example.dependencies.matches("blockraft").count(), 1);
            assert!(Example::of(&page.replace(GIT, "elsewhere"), GIT, "here").is_err());
        }
    }

    #[test]
    fn a_package_in_the_lock_file_is_found_by_its_whole_name() {
        let lock = "[[package]]\nname = \"quinn-proto\"\nversion = \"0.11.0\"\n";
        assert_eq!(first_in(lock, &["quinn", "quinn-proto"]), Some("quinn-proto"));
        assert_eq!(first_in(lock, &["quinn"]), None);
    }
}
