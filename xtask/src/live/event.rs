//! The events that `blockraft-load` prints on standard output, one per line.
//!
//! The types repeat `report.rs` of the load generator, as far as xtask reads the events. xtask is built first on every
//! fresh machine, and so must not depend on a crate with network dependencies.

use std::collections::BTreeMap;

use anyhow::{Context, Result};
use serde::Deserialize;

/// An event.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Event {
    Started { bytes: u64 },
    Progress { blocks: u64, bytes: u64 },
    Gap { client: Option<u32>, from_unix_ms: u64, ms: u64 },
    Unwritten { from_unix_ms: u64, ms: u64, result: String },
    Done { done: u64, refused: u64, unknown: u64, bytes: u64, ms: u64 },
    Verified(Verified),
    Checked(HistoryVerdict),
    Node(NodeReport),
    Measured { name: String, value: f64, unit: String },
}

/// The first measurement with the name `wanted`.
pub fn value_of(events: &[Event], wanted: &str) -> Result<f64> {
    let value = events.iter().find_map(|event| match event {
        Event::Measured { name, value, .. } if name == wanted => Some(*value),
        _ => None,
    });
    value.with_context(|| format!("the load generator told no {wanted}"))
}

/// The blocks that a node held at the end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct Verified {
    pub node: u64,
    pub present: u64,
    pub absent: u64,
    pub either: u64,
    pub lost: u64,
    pub resurrected: u64,
    pub wrong: u64,
    pub unreadable: u64,
}

/// The verdict on all operations.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
pub struct HistoryVerdict {
    pub done: u64,
    pub refused: u64,
    pub unknown: u64,
    pub blocks: u64,
    pub faults: BTreeMap<String, u64>,
    pub findings: Vec<serde_json::Value>,
    pub undecided: u64,
}

/// A node's report on itself; without a role, the node did not respond.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
pub struct NodeReport {
    pub node: u64,
    pub role: Option<String>,
    pub term: u64,
    pub leader: Option<u64>,
    pub applied: u64,
    pub blocks: u64,
}

impl Verified {
    /// Whether the node held exactly the right blocks.
    pub const fn is_whole(&self) -> bool {
        self.lost == 0 && self.resurrected == 0 && self.wrong == 0 && self.unreadable == 0
    }
}

impl HistoryVerdict {
    pub fn is_clean(&self) -> bool {
        self.faults.is_empty() && self.undecided == 0
    }

    /// The names of lost blocks, as far as the findings have them.
    pub fn lost(&self) -> impl Iterator<Item = &str> {
        self.findings.iter().filter(|finding| finding["fault"] == "lost").filter_map(|finding| finding["key"].as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::{Event, Verified};

    #[test]
    fn the_lines_of_the_load_generator_are_understood() {
        let lines = [
            r#"{"event":"started","bytes":7}"#,
            r#"{"event":"gap","client":null,"from_unix_ms":5,"ms":120}"#,
            r#"{"event":"checked","done":1,"refused":0,"unknown":0,"blocks":1,"faults":{"lost":1},"findings":[{}],"undecided":0}"#,
            r#"{"event":"node","node":2,"role":null,"term":0,"leader":null,"applied":0,"blocks":0}"#,
        ];
        let events: Vec<Event> = lines.iter().map(|line| serde_json::from_str(line).unwrap()).collect();
        assert_eq!(events[1], Event::Gap { client: None, from_unix_ms: 5, ms: 120 });
        assert!(matches!(&events[2], Event::Checked(checked) if !checked.is_clean()));
    }

    #[test]
    fn one_unreadable_block_is_not_whole() {
        assert!(Verified::default().is_whole());
        assert!(!Verified { unreadable: 1, ..Verified::default() }.is_whole());
    }
}
