//! Builds in which mutations can be switched on.
//!
//! No source file contains a mutation. `tests/mutations` lists them, and the build compiles a copy of the sources in
//! which each mutation can be chosen at run time. For members of the workspace, cargo calls a script in front of
//! `rustc`, and the script replaces the crate by its copy. Dependencies are shared with every other build that selects
//! the same packages. So that selecting the whole workspace costs little, the script replaces all crates that neither
//! the simulator nor a test for mutations needs by an empty file.

pub(crate) mod selection;
pub(crate) mod sources;

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};

use crate::mutated_build::selection::Selection;
use crate::workspace::{Member, Workspace};

/// Makes `cargo` build with mutations that can be switched on. The programs go to the returned directory, never to the
/// directory of programs without mutations.
pub(crate) fn build_with(cargo: &mut Command, workspace: &Workspace) -> Result<PathBuf> {
    let target = workspace.root().join("target/mutations");
    let selection = Selection::find(workspace)?;
    let members = workspace.members()?;
    sources::copy(workspace, &selection, &target.join("sources"))?;
    let directories = selection.packages();
    let with_tests = members.iter().filter(|member| directories.contains(member.dir.as_path()));
    let mut tested = BTreeSet::from_iter(with_tests.map(|member| member.name.as_str()));
    tested.insert("blockraft-sim");
    let [needed, tested] = [needed(&members, &tested), tested].map(|names| Vec::from_iter(names).join("|"));
    // When the lists change, so does the file, and cargo compiles the emptied crates again.
    sources::update(&target.join("empty.rs"), format!("// {needed}\n// {tested}\n").as_bytes())?;
    // Cargo tells builds apart by the script's name, not by its content: another way to build needs another name.
    let script = target.join("rustc-with-mutations");
    let write = || {
        fs::write(&script, IN_FRONT_OF_RUSTC.replace("NEEDED", &needed).replace("TESTED", &tested))?;
        fs::set_permissions(&script, fs::Permissions::from_mode(0o755))
    };
    write().with_context(|| format!("can't write {}", script.display()))?;
    cargo
        .env("RUSTC_WORKSPACE_WRAPPER", script)
        .env("CARGO_TARGET_DIR", &target)
        .env("CARGO_BUILD_BUILD_DIR", workspace.root().join("target"));
    Ok(target)
}

/// The libraries that the tests of `tested` are built from.
fn needed<'a>(members: &'a [Member], tested: &BTreeSet<&'a str>) -> BTreeSet<&'a str> {
    let mut needed = BTreeSet::new();
    let mut open = Vec::from_iter(tested.iter().copied());
    while let Some(name) = open.pop() {
        if needed.insert(name)
            && let Some(member) = members.iter().find(|member| member.name == name)
        {
            let for_tests = member.tests_need.iter().filter(|_| tested.contains(name));
            open.extend(member.needs.iter().chain(for_tests).map(String::as_str));
        }
    }
    needed
}

/// The arguments are a command line of `rustc`. Lints are capped, since mutated texts leave variables unused, and
/// worse. Few tests of each binary run, so only the binaries of `opt-level = 2` repay their optimisation.
const IN_FRONT_OF_RUSTC: &str = r#"#!/bin/sh
sources=${0%/*}/sources
empty=${0%/*}/empty.rs
case $CARGO_PKG_NAME in
    TESTED) empty= ;;
    NEEDED) case " $* " in *" --test "*) ;; *) empty= ;; esac ;;
esac
case " $* " in *" --test "*) level=0 ;; *) level=1 ;; esac
for argument do
    shift
    case $argument in
        opt-level=1) argument=opt-level=$level ;;
        */lib.rs)
            if [ -n "$empty" ]; then argument=$empty
            elif [ -f "$sources/$argument" ]; then argument=$sources/$argument
            fi ;;
    esac
    set -- "$@" "$argument"
done
exec "$@" --cfg mutations --cap-lints allow
"#;
