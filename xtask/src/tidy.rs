//! `cargo xtask tidy`: checks the rules of CONTRIBUTING.md, and names a remedy for each finding.
//!
//! Every check is a pure function over the tree of files, with a test that shows a failure.

mod absence;
mod banned;
mod determinism;
mod finding;
mod links;
mod manifests;
mod mutations;
mod paths;
mod publishing;
mod shapes;
mod test_hygiene;
mod tree;
mod warnings;

use anyhow::{Result, bail};
use clap::Args;

use crate::tidy::finding::Finding;
use crate::tidy::tree::Tree;
use crate::workspace::Workspace;

/// Check the repository's conventions: file headers and sizes, links, manifests, banned calls, mutations
#[derive(Debug, Args)]
pub(crate) struct Tidy {}

impl Tidy {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let tree = Tree::read(workspace)?;
        let findings = findings(&tree);
        for finding in &findings {
            eprintln!("{finding}");
        }
        if !findings.is_empty() {
            bail!("{} findings", findings.len());
        }
        println!("{} files are tidy.", tree.files.len());
        Ok(())
    }
}

fn findings(tree: &Tree) -> Vec<Finding> {
    let checks: [fn(&Tree) -> Vec<Finding>; 11] = [
        manifests::check,
        publishing::check,
        shapes::check,
        test_hygiene::check,
        absence::check,
        banned::check,
        determinism::check,
        links::check,
        paths::check,
        mutations::check,
        warnings::check,
    ];
    checks.iter().flat_map(|check| check(tree)).collect()
}
