//! Tests the manual's page on compatibility against the table of cases and the table of options.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use xtask::workspace::Workspace;

use crate::clients::cases::{self, Case, Kind};
use crate::clients::compare::SETTINGS;
use crate::clients::denylist_case::LABELS;
use crate::clients::options;
use crate::clients::response::{HEADERS_OF_ALL, HEADERS_OF_CONTENT};
use crate::clients::tally::EQUAL_PERCENT_MIN;

/// The page, and the sources of its facts.
#[derive(Clone)]
struct Manual {
    page: String,
    options: String,
    cases: Vec<Case>,
}

/// Facts in the page's own spelling.
type Facts = BTreeSet<String>;

/// Finds the facts in a section of the page.
type ReadFacts = fn(&str) -> Facts;

impl Manual {
    fn read() -> Self {
        let workspace = Workspace::find().unwrap();
        let text = |path| fs::read_to_string(workspace.root().join(path)).unwrap();
        let cases = cases::read(&workspace.root().join(cases::DIRECTORY), "").unwrap();
        Self { page: text(PAGE), options: text(options::TABLE), cases }
    }

    fn faults(&self) -> Vec<String> {
        let headers = HEADERS_OF_ALL.iter().chain(&HEADERS_OF_CONTENT).map(|name| format!("`{name}`"));
        let sections: [(_, Facts, ReadFacts); 7] = [
            ("# Compatibility with Kubo", self.counts(), |text| rows(text, 4)),
            ("## Settings", SETTINGS.lines().map(|line| format!("`{line}`")).collect(), code),
            ("## Supported commands", self.commands(), code),
            ("## Differences on purpose", self.reasons(), |text| rows(text, 2)),
            ("## Refused options", self.refusals(), |text| rows(text, 2)),
            ("### Denylists", LABELS.map(|label| format!("| `{label}` |")).into(), |text| {
                rows(text, 1).into_iter().filter(|cell| cell.starts_with("| `")).collect()
            }),
            ("### Compared headers", headers.collect(), code),
        ];
        let mut faults = Vec::new();
        for (heading, true_facts, facts_of) in sections {
            let below = self.page.split_once(&format!("{heading}\n")).map_or("", |(_, below)| below);
            let told = facts_of(below.split("\n#").next().unwrap());
            faults.extend(true_facts.difference(&told).map(|fact| format!("{heading}: add {fact}")));
            faults.extend(told.difference(&true_facts).map(|fact| format!("{heading}: remove {fact}")));
        }
        faults
    }

    /// All cases of a kind, and the equal ones.
    fn count(&self, kind: Kind) -> (usize, usize) {
        let cases = self.cases.iter().filter(|case| case.kind == kind);
        (cases.clone().count(), cases.filter(|case| case.reason.is_none()).count())
    }

    fn counts(&self) -> Facts {
        let row = |kind: Kind| {
            let (all, equal) = self.count(kind);
            format!("| {} | {all} | {equal} | {} |", kind.plural(), all - equal)
        };
        Kind::ALL.map(row).into()
    }

    fn reasons(&self) -> Facts {
        let mut counts = BTreeMap::<_, usize>::new();
        for reason in self.cases.iter().filter_map(|case| case.reason.as_ref()) {
            *counts.entry(reason).or_default() += 1;
        }
        counts.iter().map(|(reason, count)| format!("| `{reason}` | {count} |")).collect()
    }

    /// The command, the treatment and the options of each line.
    fn option_lines(&self) -> impl Iterator<Item = (String, &str, Vec<&str>)> {
        self.options.lines().filter(|line| !line.starts_with('#')).filter_map(|line| {
            let mut words = line.split_whitespace();
            Some((words.next()?.replace('/', " "), words.next().unwrap_or_default(), words.collect()))
        })
    }

    fn commands(&self) -> Facts {
        self.option_lines().filter(|(command, ..)| command != "*").map(|(command, ..)| format!("`{command}`")).collect()
    }

    fn refusals(&self) -> Facts {
        let mut refused = BTreeMap::<_, Vec<_>>::new();
        for (command, _, options) in self.option_lines().filter(|(_, treatment, _)| *treatment == "refused") {
            let names = options.iter().filter_map(|option| option.trim_start_matches('+').split([',', '=']).next());
            refused.entry(command).or_default().extend(names.map(|name| format!("`--{name}`")));
        }
        refused.iter().map(|(command, names)| format!("| `{command}` | {} |", names.join(", "))).collect()
    }
}

/// The first cells of each row below a table's head.
fn rows(text: &str, cells: usize) -> Facts {
    let rows = text.lines().filter(|line| line.starts_with('|')).skip(2);
    rows.map(|row| row.split_inclusive('|').take(cells + 1).collect()).collect()
}

fn code(text: &str) -> Facts {
    text.split('`').skip(1).step_by(2).map(|span| format!("`{span}`")).collect()
}

const PAGE: &str = "docs/reference/compatibility.md";

#[test]
fn the_page_has_the_counts_reasons_commands_and_refusals_of_the_tables() {
    let faults = Manual::read().faults();
    assert!(faults.is_empty(), "{PAGE} is out of date:\n{}", faults.join("\n"));
}

#[test]
fn the_table_is_large_and_nearly_all_of_it_has_to_be_equal() {
    let manual = Manual::read();
    for (kind, least) in [(Kind::Command, 220), (Kind::Request, 260)] {
        let (all, equal) = manual.count(kind);
        assert!(all >= least && EQUAL_PERCENT_MIN * all <= 100 * equal, "{equal} of {all} {}", kind.plural());
    }
}

#[test]
fn a_missing_fact_and_a_stale_fact_are_found() {
    let manual = Manual::read();
    let finds = |change: fn(&mut Manual), fault: &str| {
        let mut changed = manual.clone();
        change(&mut changed);
        assert!(changed.faults().iter().any(|found| found.ends_with(fault)), "{fault}: {:?}", changed.faults());
    };
    finds(|manual| manual.options.push_str("\nnew/one inert x"), "add `new one`");
    finds(|manual| manual.options.push_str("\nnew refused +x,y=1"), "add | `new` | `--x` |");
    finds(|manual| manual.options = manual.options.replace("\ncat ", "\n# "), "remove `cat`");
    finds(|manual| manual.cases[0].reason = Some("new".to_owned()), "add | `new` | 1 |");
    finds(|manual| manual.page = manual.page.replace("| `process` |", "| `old` | 7 |"), "remove | `old` | 7 |");
    finds(|manual| manual.cases.clear(), "add | command lines | 0 | 0 | 0 |");
}
