//! `cargo xtask publish`: uploads a release to crates.io.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;

use crate::graph::{self, Dependencies};
use crate::process;
use crate::workspace::Workspace;

/// List the crates in the order of publication: the Raft library first, and each crate after its dependencies
#[derive(Debug, Args)]
pub(crate) struct Publish {
    /// Publish them to crates.io, within its rate limit. Published versions are skipped, so a second run resumes
    #[arg(long)]
    upload: bool,
}

impl Publish {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        for (position, name) in order(workspace)?.iter().enumerate() {
            println!("{name}");
            if self.upload {
                upload(workspace, position, name).context("run this command again to resume")?;
            }
        }
        Ok(())
    }
}

/// The pause depends on the position alone, so that a resumed run doesn't assume a fresh allowance.
#[expect(clippy::disallowed_methods, reason = "the registry's rate limit is a time")]
fn upload(workspace: &Workspace, position: usize, name: &str) -> Result<()> {
    let exists = |package: &str| process::capture(workspace.cargo().args(["info", REGISTRY, package])).is_ok();
    if exists(&format!("{name}@{}", env!("CARGO_PKG_VERSION"))) {
        return Ok(());
    }
    if position >= UPLOADS_AT_ONCE {
        let minutes = if exists(name) { 1 } else { 10 };
        println!("Waiting {minutes} min for the rate limit.");
        std::thread::sleep(Duration::from_secs(minutes * 60));
    }
    process::run(workspace.cargo().args(["publish", "--locked", REGISTRY, "--package", name]), LIMIT)
}

fn order(workspace: &Workspace) -> Result<Vec<String>> {
    let published = workspace.members()?.into_iter().filter(|member| member.published);
    let needs: Dependencies = published.map(|member| (member.name, member.registry_needs)).collect();
    let cycles = graph::cycles(&needs);
    ensure!(cycles.is_empty(), "{cycles:?} need each other\n  Fix: give a dev-dependency only a `path`.");
    let library = Vec::from_iter(workspace.library()?.into_iter().map(|member| member.name));
    let mut order = Vec::new();
    for name in library.iter().chain(needs.keys()) {
        add(&needs, name, &mut order);
    }
    Ok(order)
}

fn add(needs: &Dependencies, name: &String, order: &mut Vec<String>) {
    if !order.contains(name) {
        needs.get(name).into_iter().flatten().for_each(|needed| add(needs, needed, order));
        order.push(name.clone());
    }
}

const REGISTRY: &str = "--registry=crates-io";
const UPLOADS_AT_ONCE: usize = 5;
const LIMIT: Duration = Duration::from_secs(60 * 60);

#[cfg(test)]
mod tests {
    use super::order;
    use crate::workspace::Workspace;

    #[test]
    fn the_library_comes_before_the_node_and_each_crate_after_its_dependencies() {
        let workspace = Workspace::find().unwrap();
        let order = order(&workspace).unwrap();
        let position = |name: &str| order.iter().position(|other| other == name).unwrap();
        for member in workspace.members().unwrap().iter().filter(|member| member.published) {
            assert!(member.needs.iter().all(|needed| position(needed) < position(&member.name)), "{}", member.name);
        }
        assert!(position("blockraft-log-file") < position("blockraft-raft"), "a dev-dependency with a version");
        assert!(position("blockraft-testkit") < position("blockraft-catalog"));
    }
}
