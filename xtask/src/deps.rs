//! `cargo xtask deps`: prints the dependencies between crates, and checks them against the layers.
//!
//! A crate declares its layer as `floor` in `[package.metadata.blockraft]`, and may depend only on lower layers. Its
//! tests may also depend on its own layer.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use anyhow::{Result, ensure};
use clap::Args;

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
        println!("\nEvery crate depends only on lower layers.");
        Ok(())
    }
}

/// The crates by layer, the highest first, with their dependencies.
fn table(members: &[Member]) -> String {
    let width = members.iter().map(|member| short_name(&member.name).len()).max().unwrap_or(0);
    let mut layers: BTreeMap<Option<u8>, Vec<&Member>> = BTreeMap::new();
    for member in members {
        layers.entry(member.floor).or_default().push(member);
    }
    let mut text = String::new();
    for (layer, members) in layers.iter().rev() {
        let name = layer.map_or_else(|| "layer ?".to_owned(), |layer| format!("layer {layer}"));
        for (index, member) in members.iter().enumerate() {
            let label = if index == 0 { name.as_str() } else { "" };
            let line = format!("{label:<7}  {:<width$}  {}", short_name(&member.name), list("→", &member.needs));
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
        writeln!(text, "         {:<width$}  {}", short_name(&member.name), list("⇢", &test_only))
            .expect("writing to a String can't fail");
    }
    text
}

/// A message with a fix for each forbidden dependency, and for each crate without a layer.
fn violations(members: &[Member]) -> Vec<String> {
    let layers: BTreeMap<&str, Option<u8>> =
        members.iter().map(|member| (member.name.as_str(), member.floor)).collect();
    let layer_of = |name: &str| layers.get(name).copied().flatten();
    let mut violations = Vec::new();
    for member in members {
        let Some(layer) = member.floor else {
            violations.push(format!(
                "{} declares no layer.\n  Fix: add `[package.metadata.blockraft]` with `floor = N` to {}/Cargo.toml. \
                 ARCHITECTURE.md describes the layers.",
                member.name,
                member.folder.display()
            ));
            continue;
        };
        for dependency in &member.needs {
            if let Some(other) = layer_of(dependency).filter(|other| *other >= layer) {
                violations.push(format!(
                    "{} (layer {layer}) depends on {dependency} (layer {other}), which is not in a lower layer.\n  \
                     Fix: move the type that both need into a crate below both, or let the higher crate pass it in \
                     as data or as a trait object.",
                    member.name
                ));
            }
        }
        for dependency in &member.tests_need {
            if let Some(other) = layer_of(dependency).filter(|other| *other > layer) {
                violations.push(format!(
                    "The tests of {} (layer {layer}) depend on {dependency} (layer {other}).\n  Fix: move tests that \
                     need a higher layer to the crate in `tests`.",
                    member.name
                ));
            }
        }
    }
    violations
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

#[cfg(test)]
mod tests {
    use super::{table, violations};
    use crate::workspace::Member;

    fn member(name: &str, layer: Option<u8>, needs: &[&str], tests_need: &[&str]) -> Member {
        Member {
            name: name.to_owned(),
            folder: format!("crates/{name}").into(),
            description: None,
            published: true,
            floor: layer,
            needs: needs.iter().map(ToString::to_string).collect(),
            tests_need: tests_need.iter().map(ToString::to_string).collect(),
            registry_needs: std::collections::BTreeSet::new(),
            features: Vec::new(),
        }
    }

    #[test]
    fn dependencies_on_lower_layers_pass_and_are_listed_by_layer() {
        let members = [
            member("blockraft-core", Some(1), &["blockraft-types"], &[]),
            member("blockraft-types", Some(0), &[], &[]),
        ];
        assert!(violations(&members).is_empty());
        assert_eq!(table(&members), "layer 1  core   → types\n\nlayer 0  types\n\n");
    }

    #[test]
    fn a_dependency_on_a_higher_layer_is_reported() {
        let members = [member("low", Some(0), &["high"], &[]), member("high", Some(1), &[], &[])];
        assert!(violations(&members).first().unwrap().starts_with("low (layer 0) depends on high (layer 1)"));
    }

    #[test]
    fn only_tests_may_depend_on_the_same_layer() {
        let members = [member("left", Some(1), &["right"], &[]), member("right", Some(1), &[], &["left"])];
        let violations = violations(&members);
        assert_eq!(violations.len(), 1);
        assert!(violations.first().unwrap().starts_with("left (layer 1) depends on right (layer 1)"));
    }

    #[test]
    fn tests_that_depend_on_a_higher_layer_are_reported() {
        let members = [member("low", Some(0), &[], &["high"]), member("high", Some(1), &[], &[])];
        assert!(violations(&members).first().unwrap().starts_with("The tests of low (layer 0) depend on high"));
    }

    #[test]
    fn a_crate_without_a_layer_is_reported() {
        assert!(violations(&[member("lost", None, &[], &[])]).first().unwrap().contains("declares no layer"));
    }
}
