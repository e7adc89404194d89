//! `cargo xtask deps`: prints the dependencies between crates, and checks them against the layers.
//!
//! A crate's directory is its layer. These rules apply to normal and build dependencies, but not to dev-dependencies:
//!
//! 1. `base`, `raft` and `adapters` depend only on `base` and on their own directory.
//! 2. `ipfs` may also use `core`, `driver` and `peers` from `raft`.
//! 3. Only the crates directly in `crates` choose adapters.
//!
//! No crate in `crates` depends on an example, a test package or a tool.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use anyhow::{Result, ensure};
use clap::Args;

use crate::layer::Layer;
use crate::workspace::{Member, Workspace};

/// Print the dependencies between crates; fail if one violates the layers
#[derive(Debug, Args)]
pub(crate) struct Deps {}

impl Deps {
    pub(crate) fn run(self, workspace: &Workspace) -> Result<()> {
        let members = workspace.members()?;
        print!("{}", table(&members));
        let violations = violations(&members);
        for violation in &violations {
            eprintln!("\n{violation}");
        }
        ensure!(violations.is_empty(), "layering violations: {}", violations.len());
        println!("\nAll dependencies follow the layers.");
        Ok(())
    }
}

/// The crates by layer, the highest first, with their dependencies.
fn table(members: &[Member]) -> String {
    let width = members.iter().map(|member| short_name(&member.name).len()).max().unwrap_or(0);
    let mut layers: BTreeMap<Option<Layer>, Vec<&Member>> = BTreeMap::new();
    for member in members {
        layers.entry(Layer::of(&member.dir)).or_default().push(member);
    }
    let mut text = String::new();
    for (layer, members) in &layers {
        let name = layer.map_or("?", Layer::name);
        for (index, member) in members.iter().enumerate() {
            let label = if index == 0 { name } else { "" };
            let line = format!("{label:<9}  {:<width$}  {}", short_name(&member.name), list("→", &member.needs));
            writeln!(text, "{}", line.trim_end()).expect("writing to a String can't fail");
        }
        text.push('\n');
    }
    let tests: Vec<&Member> = members.iter().filter(|member| !member.tests_need.is_subset(&member.needs)).collect();
    if !tests.is_empty() {
        text.push_str("Used only by tests and examples\n");
    }
    for member in tests {
        let test_only: BTreeSet<String> = member.tests_need.difference(&member.needs).cloned().collect();
        writeln!(text, "           {:<width$}  {}", short_name(&member.name), list("⇢", &test_only))
            .expect("writing to a String can't fail");
    }
    text
}

/// A message with a fix for each forbidden dependency, and for each crate without a layer.
fn violations(members: &[Member]) -> Vec<String> {
    let mut violations = Vec::new();
    for member in members {
        let Some(layer) = Layer::of(&member.dir) else {
            violations.push(format!(
                "{} is in no layer.\n  Fix: move {} to `crates`, or to its `base`, `raft`, `adapters` or `ipfs`. \
                 ARCHITECTURE.md describes the layers.",
                member.name,
                member.dir.display()
            ));
            continue;
        };
        for dependency in members.iter().filter(|other| member.needs.contains(&other.name)) {
            if let Some(other) = Layer::of(&dependency.dir)
                && let Some(rule) = violated_rule(layer, other, &dependency.name)
            {
                violations.push(format!(
                    "{} ({}) depends on {} ({}), but {rule}.\n  Fix: move what both need into `crates/base`, or let \
                     the caller pass it in as data or as a trait object.",
                    member.name,
                    layer.name(),
                    dependency.name,
                    other.name()
                ));
            }
        }
    }
    violations
}

/// The rule, if any, that forbids a crate in the layer `from` to depend on `dependency` in the layer `to`.
fn violated_rule(from: Layer, to: Layer, dependency: &str) -> Option<&'static str> {
    match (from, to) {
        _ if from == to => None,
        (Layer::Unshipped, _) | (_, Layer::Base) => None,
        (_, Layer::Unshipped) => Some("shipped crates don't depend on examples, tests or tools"),
        (Layer::Top, _) => None,
        (_, Layer::Adapters) => Some("only top-level crates choose adapters"),
        (Layer::Ipfs, Layer::Raft) if RAFT_CRATES_FOR_IPFS.contains(&dependency) => None,
        (Layer::Ipfs, _) => Some("`ipfs` depends only on `base`, its own directory, `core`, `driver` and `peers`"),
        (Layer::Base | Layer::Raft | Layer::Adapters, _) => {
            Some("this layer depends only on `base` and its own directory")
        }
    }
}

fn list(prefix: &str, dependencies: &BTreeSet<String>) -> String {
    if dependencies.is_empty() {
        return String::new();
    }
    let names: Vec<&str> = dependencies.iter().map(|name| short_name(name)).collect();
    format!("{prefix} {}", names.join(", "))
}

fn short_name(name: &str) -> &str {
    name.strip_prefix("blockraft-").unwrap_or(name)
}

const RAFT_CRATES_FOR_IPFS: [&str; 3] = ["blockraft-core", "blockraft-driver", "blockraft-peers"];

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{table, violations};
    use crate::workspace::Member;

    fn member(directory: &str) -> Member {
        Member {
            name: format!("blockraft-{}", directory.rsplit('/').next().unwrap()),
            dir: directory.into(),
            description: None,
            published: true,
            needs: BTreeSet::new(),
            tests_need: BTreeSet::new(),
            registry_needs: BTreeSet::new(),
            features: Vec::new(),
        }
    }

    /// Two crates, of which the first depends on the second.
    fn pair(from: &str, to: &str) -> [Member; 2] {
        let dependency = member(to);
        [Member { needs: [dependency.name.clone()].into(), ..member(from) }, dependency]
    }

    #[test]
    fn each_layer_may_depend_on_exactly_these_crates() {
        let all = [
            "crates/base/types",
            "crates/raft/core",
            "crates/raft/driver",
            "crates/raft/peers",
            "crates/raft/raft",
            "crates/adapters/flatfs",
            "crates/ipfs/node",
            "crates/server",
            "examples/queue",
            "tests/sim",
            "xtask",
        ];
        for (from, expected) in [
            ("crates/base/a", "types"),
            ("crates/raft/a", "types core driver peers raft"),
            ("crates/adapters/a", "types flatfs"),
            ("crates/ipfs/a", "types core driver peers node"),
            ("crates/a", "types core driver peers raft flatfs node server"),
            ("xtask/a", "types core driver peers raft flatfs node server queue sim xtask"),
        ] {
            let allowed = all.into_iter().filter(|to| violations(&pair(from, to)).is_empty());
            let names = Vec::from_iter(allowed.filter_map(|to| to.rsplit('/').next()));
            assert_eq!(names.join(" "), expected, "{from}");
        }
    }

    #[test]
    fn a_violation_names_both_crates_and_the_rule() {
        let found = violations(&pair("crates/ipfs/node", "crates/adapters/flatfs"));
        let expected = "blockraft-node (ipfs) depends on blockraft-flatfs (adapters), but only top-level crates";
        assert!(found.first().unwrap().starts_with(expected), "{found:?}");
    }

    #[test]
    fn tests_may_depend_on_any_crate() {
        let types = Member { tests_need: ["blockraft-sim".to_owned()].into(), ..member("crates/base/types") };
        assert!(violations(&[types, member("tests/sim")]).is_empty());
    }

    #[test]
    fn a_crate_in_an_unknown_directory_is_reported() {
        assert!(violations(&[member("crates/other/a")]).first().unwrap().contains("is in no layer"));
    }

    #[test]
    fn crates_are_listed_by_layer() {
        let members = pair("crates/raft/core", "crates/base/types");
        assert_eq!(table(&members), "raft       core   → types\n\nbase       types\n\n");
    }
}
