//! The program of the `RaftNode` guide, which must build without a C++ compiler or libclang.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::ci::dependents::readme::{Example, first_block};
use crate::mistakes::with_plain_line_ends;
use crate::process;

/// The page's first `rust` and `toml` blocks, with `url` as the repository.
pub(crate) fn program(page: &str, url: &str) -> Result<Example> {
    let page = with_plain_line_ends(page);
    let manifest = first_block(&page, "toml")?;
    ensure!(manifest.contains(URL), "the guide's first `toml` block has to name {URL}");
    let dependencies = manifest.replace("[dependencies]", "").replace(URL, url);
    Ok(Example { source: first_block(&page, "rust")?.to_owned(), dependencies })
}

/// A new user's first build. It shares no artifacts, since those could have been compiled with the missing tools.
pub(crate) fn build(package: &Path) -> Command {
    let (mut cargo, target) = (process::cargo(), package.join("target"));
    cargo.current_dir(package).args(["build", "--offline"]);
    cargo.env("CARGO_TARGET_DIR", &target).env("CARGO_BUILD_BUILD_DIR", &target);
    cargo.env_remove("ROCKSDB_LIB_DIR").env_remove("ROCKSDB_STATIC");
    // Build scripts find these tools through `cc` and `clang-sys`, which look nowhere else once the variables are set.
    cargo.envs(["CXX", "HOST_CXX", "LIBCLANG_PATH"].map(|tool| (tool, package.join("not-installed"))));
    cargo
}

/// Packages that need a C++ compiler or libclang.
pub(crate) const WITHOUT: &[&str] = &["librocksdb-sys", "bindgen", "clang-sys"];

const URL: &str = "file:///path/to/blockraft";

#[cfg(test)]
mod tests {
    use super::{URL, program};

    #[test]
    fn the_guide_has_a_program_with_git_dependencies() {
        let page = include_str!("../../../../docs/rust/state-machine.md");
        let example = program(page, "here").unwrap();
        assert!(example.source.contains("fn main()"));
        assert!(example.dependencies.contains(r#"blockraft-raft = { git = "here" }"#));
        assert!(program(&page.replace(URL, "elsewhere"), "here").is_err());
    }
}
