//! Reads the procedures and their commands from the manual.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};

use crate::drill::disaster::Disaster;

/// Fails unless each row of the page's first table links to one procedure, and those are the procedures of `drills`.
pub(super) fn check_coverage(manual: &Path, drills: &[Disaster]) -> Result<()> {
    let text = fs::read_to_string(manual.join(PAGE)).context(PAGE)?;
    let mut listed = BTreeSet::new();
    for row in text.lines().skip_while(|line| !line.starts_with("|-")).skip(1).take_while(|line| !line.is_empty()) {
        let found: Vec<&str> = links(row.split('|').nth(2).unwrap_or_default()).collect();
        ensure!(found.len() == 1, "this row of {PAGE} must link to exactly one procedure: {row}");
        listed.extend(found);
    }
    let drilled: BTreeSet<&str> =
        drills.iter().filter(|drill| **drill != Disaster::Planned).map(|drill| drill.procedure()).collect();
    let unmatched: Vec<_> = listed.symmetric_difference(&drilled).collect();
    ensure!(unmatched.is_empty(), "these procedures need both a row in {PAGE} and a drill: {unmatched:?}");
    Ok(())
}

/// The commands of the section at `link`, each after its prompt. A link to one of the [`SHARED`] steps stands for the
/// commands of that step.
pub(super) fn commands(manual: &Path, link: &str) -> Result<Vec<String>> {
    let (page, anchor) = link.split_once('#').context("the link names no section")?;
    let page = if page.is_empty() { PAGE } else { page };
    let text = fs::read_to_string(manual.join(page)).with_context(|| format!("can't read {page}"))?;
    let text = text.replace(" \\\n", " ");
    let mut found = Vec::new();
    let mut fence = None;
    let mut depth = None;
    for line in text.lines().map(str::trim) {
        if let Some(language) = line.strip_prefix("```") {
            fence = fence.is_none().then_some(language);
        } else if let Some((marks, title)) = line.split_once("# ").filter(|_| fence.is_none() && line.starts_with('#'))
        {
            if depth.is_none_or(|depth| marks.len() <= depth) {
                depth = (title.to_lowercase().replace('.', "").replace(' ', "-") == anchor).then_some(marks.len());
            }
        } else if depth.is_some() {
            match fence {
                Some("sh") => bail!("{link} has commands without a prompt"),
                Some("console") if line.split_once(' ').is_some_and(|(word, _)| word.ends_with(['$', '#'])) => {
                    let command = line.split_once("  # ").map_or(line, |(command, _comment)| command);
                    found.push(command.split_whitespace().collect::<Vec<_>>().join(" "));
                }
                None => {
                    for step in links(line).filter(|to| SHARED.contains(to)) {
                        let step = if step.starts_with('#') { format!("{page}{step}") } else { step.to_owned() };
                        found.extend(commands(manual, &step)?);
                    }
                }
                _ => {}
            }
        }
    }
    ensure!(!found.is_empty(), "{link} has no commands");
    Ok(found)
}

fn links(text: &str) -> impl Iterator<Item = &str> {
    text.split("](").skip(1).filter_map(|rest| rest.split(')').next())
}

const PAGE: &str = "recovery.md";

/// The links, as the pages write them, to steps that are part of several procedures.
const SHARED: &[&str] = &[
    "#adopt-the-bucket",
    "#recover-a-lost-quorum",
    "#resume-pin-expiry",
    "#update-the-member-lists",
    "backup.md#1-empty-the-volumes",
    "backup.md#3-start-the-cluster",
    "recovery.md#resume-pin-expiry",
];

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::ValueEnum;

    use super::{Disaster, check_coverage, commands};

    #[test]
    fn every_procedure_has_commands_and_needs_a_drill() {
        let manual = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operate");
        let all = Disaster::value_variants();
        check_coverage(&manual, all).unwrap();
        assert!(check_coverage(&manual, &all[2..]).is_err());
        for drill in all {
            commands(&manual, drill.procedure()).unwrap();
        }
        assert!(commands(&manual, "#no-such-section").is_err());
    }

    #[test]
    fn a_procedure_includes_its_shared_steps_and_continued_lines() {
        let manual = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operate");
        for drill in [Disaster::Quorum, Disaster::Takeover, Disaster::Backup, Disaster::Snapshot] {
            let found = commands(&manual, drill.procedure()).unwrap();
            for step in ["members admit db-3", "pin_expiry_paused false"] {
                assert_eq!(found.iter().filter(|command| command.contains(step)).count(), 1, "{step}: {found:?}");
            }
            assert!(found.iter().all(|command| !command.ends_with('\\')), "{found:?}");
        }
    }
}
