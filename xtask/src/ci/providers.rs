//! Checks that the library works with either provider of rustls, and forces neither on its host.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::ci::dependents::example::Example;
use crate::live::scratch::Scratch;
use crate::live::{ports, programs};
use crate::process;
use crate::workspace::Workspace;

/// Compiles nothing. Each query also shows that it can find the provider that is enabled.
pub(crate) fn check_features(workspace: &Workspace) -> Result<()> {
    let mut library = Vec::from_iter(workspace.library()?.iter().map(|member| format!("--package={}", member.name)));
    library.extend(["--edges=normal,build", "--no-default-features", "--features"].map(String::from));
    library.push("blockraft-transport-quic/aws-lc-rs".to_owned());
    let facade = [
        "--package=blockraft",
        "--edges=normal,build",
        "--no-default-features",
        "--features=aws-lc-rs,object_store,rocksdb",
    ];
    for (build, arguments, expected) in [
        ("`blockraft` with the feature `aws-lc-rs`", Vec::from(facade.map(String::from)), "aws_lc_rs"),
        ("the library with the feature `aws-lc-rs`", library, "aws_lc_rs"),
        ("the workspace", vec!["--workspace".to_owned()], "ring"),
    ] {
        let mut cargo = workspace.cargo();
        cargo.args(["tree", "--locked", "--invert=rustls", "--depth=0", "--format={f}"]);
        let features = process::capture(cargo.args(arguments))?;
        let found = Vec::from_iter(features.trim().split(',').filter(|name| ["aws_lc_rs", "ring"].contains(name)));
        ensure!(
            found == [expected],
            "{build} gives rustls the providers {found:?}, instead of only {expected}\n  Fix: remove the path that \
             `cargo tree --edges features --invert rustls` shows."
        );
    }
    Ok(())
}

/// Builds a program outside the workspace that has rustls's default features, with each choice of our features.
pub(crate) fn check_host(workspace: &Workspace) -> Result<()> {
    let scratch = Scratch::claim(None, "tls-host")?;
    let ring = build_host(workspace, scratch.path(), &["ring"])?;
    let aws = build_host(workspace, scratch.path(), &["aws-lc-rs"])?;
    let both = build_host(workspace, scratch.path(), &["ring", "aws-lc-rs"])?;

    process::run(Command::new(&aws).arg("own-tls"), RUN_LIMIT)?;
    let (status, _, errors) = process::outcome(Command::new(&ring).arg("own-tls"), RUN_LIMIT)?;
    ensure!(!status.success() && errors.contains("CryptoProvider"), "the control with two providers didn't panic");

    for (dialer, listener) in [(&ring, &aws), (&aws, &ring), (&both, &aws), (&ring, &both)] {
        let address = ports::free_address()?.to_string();
        process::run(Command::new(dialer).args(["dial", &address]).arg(listener), RUN_LIMIT)?;
    }
    Ok(())
}

fn build_host(workspace: &Workspace, scratch: &Path, features: &[&str]) -> Result<PathBuf> {
    let crates = workspace.root().join("crates");
    let crates = crates.display();
    let dependencies = format!(
        "blockraft = {{ path = '{crates}/blockraft', default-features = false, features = {features:?} }}
blockraft-transport-quic = {{ path = '{crates}/adapters/transport-quic', default-features = false }}
blockraft-types.path = '{crates}/base/types'
rustls = '0.23'
tokio = {{ version = '1', features = ['macros', 'rt'] }}"
    );
    let host = Example { source: include_str!("../../tls-host/main.rs").to_owned(), dependencies };
    let target = programs::target(workspace)?.join("tls-host");
    let mut cargo = process::cargo();
    cargo.current_dir(host.write(workspace, scratch, "tls-host")?).args(["build", "--config=profile.dev.debug=false"]);
    cargo.env("CARGO_TARGET_DIR", &target).env("CARGO_BUILD_BUILD_DIR", &target).env("CARGO_INCREMENTAL", "0");
    process::run(&mut cargo, Duration::from_secs(30 * 60))?;
    let program = scratch.join(features.join("-and-"));
    fs::copy(target.join("debug/tls-host"), &program)?;
    Ok(program)
}

const RUN_LIMIT: Duration = Duration::from_secs(60);
