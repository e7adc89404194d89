//! Builds every target, and fails at any warning.
//!
//! `.cargo/rustc-wrapper` compiles with clippy's driver, and cargo repeats the warnings of crates that are already built.
//! So the lints need no pass of their own.

use std::process::Command;
use std::time::Duration;

use anyhow::Result;

use crate::process;
use crate::workspace::Workspace;

pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let results = builds_without_warnings(workspace).map(|mut cargo| process::run_quoted(cargo.arg("--locked"), LIMIT));
    results.into_iter().collect()
}

/// The second build is for integration tests with `test = false`, which `--tests` leaves out.
fn builds_without_warnings(workspace: &Workspace) -> [Command; 2] {
    [&["--lib", "--bins", "--examples", "--tests"][..], &["--test=*"]].map(|targets| {
        let mut cargo = workspace.cargo();
        cargo.env("RUSTC_WORKSPACE_WRAPPER", workspace.root().join(".cargo/rustc-wrapper"));
        cargo.env("CARGO_BUILD_WARNINGS", "deny").args(["build", "--keep-going", "--workspace"]).args(targets);
        cargo
    })
}

const LIMIT: Duration = Duration::from_secs(75 * 60);

#[cfg(test)]
mod tests {
    use std::fs;

    use crate::ci::clippy::builds_without_warnings;
    use crate::workspace::Workspace;

    const MANIFEST: &str = "[package]\nname = \"linted\"\nedition = \"2024\"\n\n\
                            [[test]]\nname = \"acceptance\"\ntest = false\n\n[workspace]\n";
    const LINT: &str = "#[allow(dead_code)]\nfn is_blank(bytes: &[u8]) -> bool { bytes.len() == 0 }\n";

    #[test]
    fn a_lint_of_clippy_fails_the_step_in_every_kind_of_target_even_if_it_is_already_built() {
        let workspace = Workspace::find().unwrap();
        let directory = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| {
            let path = directory.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        };
        let build = |warnings: Option<&str>| {
            builds_without_warnings(&workspace).map(|mut cargo| {
                cargo.arg("--manifest-path").arg(directory.path().join("Cargo.toml"));
                cargo.arg("--target-dir").arg(directory.path().join("target"));
                cargo.envs(warnings.map(|level| ("CARGO_BUILD_WARNINGS", level))).output().unwrap()
            })
        };
        let files = ["src/lib.rs", "src/bin/program.rs", "examples/example.rs", "tests/acceptance.rs"];
        write("Cargo.toml", MANIFEST);
        files.iter().for_each(|file| write(file, "pub fn main() {}\n"));
        for clean in build(None) {
            assert!(clean.status.success(), "{}", String::from_utf8_lossy(&clean.stderr));
        }

        files.iter().for_each(|file| write(file, &format!("pub fn main() {{}}\n{LINT}")));
        write("src/lib.rs", &format!("#[cfg(test)]\n{LINT}"));
        assert!(build(Some("warn")).iter().all(|output| output.status.success()));
        let linted = build(None);
        let errors = String::from_iter(linted.iter().map(|output| String::from_utf8_lossy(&output.stderr)));
        assert!(linted.iter().all(|output| !output.status.success()), "{errors}");
        assert!(files.iter().chain(&["clippy::len_zero"]).all(|text| errors.contains(text)), "{errors}");
    }
}
