//! Reads the procedures and their commands from the manual.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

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
    let drilled: BTreeSet<&str> = drills.iter().map(|drill| drill.procedure()).collect();
    let unmatched: Vec<_> = listed.symmetric_difference(&drilled).collect();
    ensure!(unmatched.is_empty(), "these procedures need both a row in {PAGE} and a drill: {unmatched:?}");
    Ok(())
}

/// The commands of the section at `link`. A link to the shared step [`RESUME`] stands for the commands of that step.
pub(super) fn commands(manual: &Path, link: &str) -> Result<Vec<String>> {
    let (page, anchor) = link.split_once('#').context("the link names no section")?;
    let page = if page.is_empty() { PAGE } else { page };
    let text = fs::read_to_string(manual.join(page)).with_context(|| format!("can't read {page}"))?;
    let (mut found, mut fence, mut depth) = (Vec::new(), None, None);
    for line in text.lines().map(str::trim) {
        if let Some(language) = line.strip_prefix("```") {
            fence = fence.is_none().then_some(language);
        } else if let Some((marks, title)) = line.split_once("# ").filter(|_| fence.is_none() && line.starts_with('#'))
        {
            if depth.is_none_or(|depth| marks.len() <= depth) {
                depth = (title.to_lowercase().replace(' ', "-") == anchor).then_some(marks.len());
            }
        } else if depth.is_some() {
            match fence {
                Some("sh") => found.push(line.to_owned()),
                Some("console") => found.extend(line.strip_prefix("$ ").map(str::to_owned)),
                None if link != RESUME && links(line).any(|to| to.ends_with(RESUME)) => {
                    found.extend(commands(manual, RESUME)?);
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

const PAGE: &str = "disaster-recovery.md";
const RESUME: &str = "#resume-pin-expiry";

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::ValueEnum;

    use super::{Disaster, check_coverage, commands};

    #[test]
    fn every_procedure_has_commands_and_needs_a_drill() {
        let (manual, all) =
            (Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/operate"), Disaster::value_variants());
        check_coverage(&manual, all).unwrap();
        assert!(check_coverage(&manual, &all[1..]).is_err());
        for drill in all {
            commands(&manual, drill.procedure()).unwrap();
        }
        assert!(commands(&manual, "#no-such-section").is_err());
    }
}
