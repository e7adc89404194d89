//! Checks that the Raft library, with its tests and examples, compiles for Windows and macOS without a warning.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use crate::skipped::Skipped;
use crate::workspace::Workspace;
use crate::{cache, process, tool};

pub(crate) fn check(workspace: &Workspace) -> Result<()> {
    let toolchain = if TARGETS.iter().all(|target| is_installed(workspace, target)) { None } else { Some(install()?) };
    let directory = workspace.root().join("target/platforms");
    fs::create_dir_all(&directory)?;
    let stub = directory.join("c-stub");
    // Build scripts run again if their compiler is newer than their output.
    if !stub.try_exists()? {
        process::script(stub.clone(), C_STUB)?;
    }
    let mut cargo = workspace.cargo();
    cargo.env("RUSTC_WORKSPACE_WRAPPER", "").env("RUSTFLAGS", "-D warnings");
    cargo.args(["check", "--locked", "--keep-going", "--all-targets", "--target-dir"]).arg(&directory);
    if let Some(toolchain) = toolchain {
        cargo.env("RUSTC", toolchain.join("bin/rustc")).arg("--ignore-rust-version");
    }
    for target in TARGETS {
        // blake3 reads only this spelling, and otherwise needs Microsoft's assembler.
        let suffix = target.replace('-', "_");
        cargo.args(["--target", target]).env(format!("CC_{suffix}"), &stub).env(format!("AR_{suffix}"), &stub);
    }
    cargo.arg("--package=blockraft").args(CRATES.map(|name| format!("--package=blockraft-{name}")));
    process::run_quoted(&mut cargo, Duration::from_secs(60 * 60))
}

fn is_installed(workspace: &Workspace, target: &str) -> bool {
    process::capture(workspace.rustc().args(["--print", "target-libdir", "--target", target]))
        .is_ok_and(|directory| Path::new(directory.trim()).try_exists().unwrap_or(false))
}

/// A compiler with both standard libraries, from conda-forge.
fn install() -> Result<PathBuf> {
    let _lock = cache::lock("rust-platforms")?;
    let prefix = cache::dir()?.join(format!("rust-platforms-{CONDA_RUST}"));
    let is_complete = || {
        TARGETS.iter().all(|target| prefix.join("lib/rustlib").join(target).try_exists().unwrap_or(false))
            && process::capture(Command::new(prefix.join("bin/rustc")).arg("--version")).is_ok()
    };
    if !is_complete() {
        let lacking =
            || Skipped(format!("a standard library is missing; try: rustup target add {}", TARGETS.join(" ")));
        ensure!(process::exists("micromamba"), lacking());
        let [windows, macos] = TARGETS.map(|target| format!("rust-std-{target}={CONDA_RUST}"));
        tool::install_packages(&[&format!("rust={CONDA_RUST}"), &windows, &macos], &prefix).with_context(lacking)?;
    }
    Ok(prefix)
}

const TARGETS: [&str; 2] = ["x86_64-pc-windows-msvc", "aarch64-apple-darwin"];

/// The newest release for which conda-forge has both standard libraries. It is older than our `rust-version`.
const CONDA_RUST: &str = "1.96.0";

/// The crates of the library below `blockraft` that need no RocksDB.
const CRATES: [&str; 24] = [
    "blobs",
    "blocks",
    "blocks-segment",
    "core",
    "driver",
    "flatfs",
    "groups",
    "input",
    "log",
    "log-file",
    "log-redb",
    "page-cache",
    "peers",
    "platform",
    "raft",
    "raft-blocks",
    "raft-metrics",
    "table",
    "table-lsm",
    "table-redb",
    "testkit",
    "transport",
    "transport-quic",
    "types",
];

/// Stands in for the C compiler and the archiver, and creates empty outputs. `cargo check` links nothing.
const C_STUB: &str = r#"for word; do
    case $word in -Fo*) : > "${word#-Fo}" ;; -out:*) : > "${word#-out:}" ;; *.a) : >> "$word" ;; esac
    if [ "$previous" = -o ]; then : > "$word"; fi
    previous=$word
done
true"#;

#[cfg(test)]
mod tests {
    use std::fs;

    use super::{CRATES, is_installed};
    use crate::workspace::Workspace;

    #[test]
    fn the_workflow_tests_the_same_crates() {
        let workflow = fs::read_to_string(Workspace::find().unwrap().root().join(".github/workflows/ci.yml")).unwrap();
        let words = Vec::from_iter(workflow.split_whitespace());
        let tested =
            words.windows(2).filter(|pair| pair[0] == "-p").filter_map(|pair| pair[1].strip_prefix("blockraft-"));
        assert_eq!(Vec::from_iter(tested), CRATES);
    }

    #[test]
    fn a_target_without_its_standard_library_is_not_installed() {
        let workspace = Workspace::find().unwrap();
        let host = crate::process::capture(workspace.rustc().args(["--print", "host-tuple"])).unwrap();
        assert!(is_installed(&workspace, host.trim()));
        assert!(!is_installed(&workspace, "x86_64-unknown-haiku"));
    }
}
