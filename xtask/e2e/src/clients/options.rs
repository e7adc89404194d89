//! Compares the node's table of options with the options of Kubo.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use xtask::process;
use xtask::workspace::Workspace;

use crate::clients::kubo::Kubo;

pub(crate) fn check(workspace: &Workspace, kubo: &Kubo) -> Result<()> {
    let table = fs::read_to_string(workspace.root().join(TABLE)).with_context(|| format!("can't read {TABLE}"))?;
    let listed = process::capture(kubo.offline().args(["commands", "--flags", "--encoding=json"]))?;
    let differences = differences(&table, &serde_json::from_str(&listed).context("can't read Kubo's commands")?)?;
    ensure!(differences.is_empty(), "{TABLE} differs from Kubo:\n{}", differences.join("\n"));
    Ok(())
}

/// A command in Kubo's list.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    name: String,
    subcommands: Vec<Self>,
    options: Vec<Flag>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Flag {
    names: Vec<String>,
}

impl Listed {
    fn find(&self, path: &str) -> Option<&Self> {
        let mut names = path.split('/').filter(|name| *name != "*");
        names.try_fold(self, |command, name| command.subcommands.iter().find(|below| below.name == name))
    }

    fn flags(&self) -> BTreeSet<String> {
        self.options.iter().map(|flag| flag.names.join(",")).collect()
    }
}

fn differences(table: &str, root: &Listed) -> Result<Vec<String>> {
    let mut commands = BTreeMap::<_, BTreeSet<String>>::new();
    for line in table.lines().filter(|line| !line.starts_with('#')) {
        let mut words = line.split_whitespace();
        let (Some(command), Some(kind)) = (words.next(), words.next()) else { continue };
        let options = words.filter(|word| kind != "arguments" && !word.starts_with('+'));
        commands
            .entry(command)
            .or_default()
            .extend(options.filter_map(|word| word.split('=').next()).map(String::from));
    }
    let global = root.flags();
    let mut differences = Vec::new();
    for (command, ours) in commands {
        let theirs = root.find(command).with_context(|| format!("Kubo has no command {command}"))?.flags();
        differences.extend(theirs.difference(&ours).map(|option| format!("{command}: the table lacks {option}")));
        let surplus = ours.difference(&theirs).filter(|option| !global.contains(*option));
        differences.extend(surplus.map(|option| format!("{command}: Kubo lacks {option}")));
    }
    Ok(differences)
}

pub(crate) const TABLE: &str = "crates/ipfs/http/src/rpc/options.txt";

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::differences;

    #[test]
    fn a_missing_option_and_a_missing_short_name_are_found() {
        let add = json!({ "Name": "add", "Subcommands": [], "Options": [{ "Names": ["trickle", "t"] }] });
        let root = json!({ "Name": "ipfs", "Subcommands": [add], "Options": [{ "Names": ["api"] }] });
        let root = serde_json::from_value(root).unwrap();
        assert!(differences("add refused trickle,t=0 +own\n* inert api", &root).unwrap().is_empty());
        assert_eq!(
            differences("add refused trickle\n* inert", &root).unwrap(),
            ["*: the table lacks api", "add: the table lacks trickle,t", "add: Kubo lacks trickle"]
        );
    }
}
