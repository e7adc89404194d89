//! The results of the demo, ending with whether the cluster kept its promise.

use std::fmt::Write as _;
use std::time::Duration;

use crate::live::event::{HistoryVerdict, Verified};
use crate::live::number_format;

/// The results of the demo.
#[derive(Clone, Debug, Default)]
pub(crate) struct Report {
    /// Bytes of the blocks that were acknowledged as new.
    pub(crate) bytes: u64,
    /// The time for writing them.
    pub(crate) writing: Duration,
    /// The index of the killed node.
    pub(crate) killed: usize,
    /// How long no write was acknowledged after the kill.
    pub(crate) gap: Duration,
    /// How long the restarted node took to catch up.
    pub(crate) caught_up: Duration,
    /// The blocks that each node held at the end.
    pub(crate) verified: Vec<Verified>,
    /// The verdict on the history of the clients.
    pub(crate) verdict: HistoryVerdict,
}

impl Report {
    /// Whether the cluster kept its promise.
    pub(crate) fn is_whole(&self) -> bool {
        self.verified.len() == 3 && self.verified.iter().all(Verified::is_whole) && self.verdict.is_clean()
    }

    /// The number of blocks that every node must hold.
    fn acknowledged(&self) -> u64 {
        let must = |node: &Verified| node.present + node.lost + node.wrong + node.unreadable;
        self.verified.iter().map(must).max().unwrap_or(0)
    }

    fn sum(&self, of: impl Fn(&Verified) -> u64) -> u64 {
        self.verified.iter().map(of).sum()
    }

    pub(crate) fn render(&self, next: &str) -> String {
        let mut text = String::new();
        let mut line = |name: &str, value: String| {
            writeln!(text, "  {name:<28} {value}").expect("writing to a String can't fail");
        };
        let rate = self.bytes as f64 / self.writing.as_secs_f64().max(1e-3);
        line(
            "written",
            format!(
                "{} in {}, {}/s",
                number_format::bytes(self.bytes),
                number_format::time(self.writing),
                number_format::bytes(rate as u64)
            ),
        );
        line("caught up after restart", format!("node {} in {}", self.killed + 1, number_format::time(self.caught_up)));
        for node in &self.verified {
            line(
                &format!("read from node {}", node.node),
                format!("{} blocks, all bytes compared with their hash", number_format::count(node.present)),
            );
        }
        if !self.verdict.is_clean() {
            line("broken promises", format!("{:?}, {} blocks undecided", self.verdict.faults, self.verdict.undecided));
        }
        let unreadable = self.sum(|node| node.unreadable);
        if unreadable > 0 {
            line("unreadable", number_format::count(unreadable));
        }
        line("blocks acknowledged", number_format::count(self.acknowledged()));
        line("lost", number_format::count(self.sum(|node| node.lost)));
        line("wrong", number_format::count(self.sum(|node| node.wrong)));
        line("write gap after the kill", number_format::time(self.gap));
        writeln!(text, "\n{next}").expect("writing to a String can't fail");
        text
    }
}

#[cfg(test)]
mod tests {
    use super::{HistoryVerdict, Report, Verified};

    #[test]
    fn three_whole_nodes_and_a_clean_verdict_make_a_whole_report() {
        let whole = Report { verified: vec![Verified::default(); 3], ..Report::default() };
        assert!(whole.is_whole());
        assert!(!Report { verified: vec![Verified::default(); 2], ..Report::default() }.is_whole());
        let mut lossy = whole.clone();
        lossy.verified[1].lost = 2;
        assert!(!lossy.is_whole());
        assert!(lossy.render("Next").contains("lost                         2\n"));
        let undecided = Report { verdict: HistoryVerdict { undecided: 1, ..HistoryVerdict::default() }, ..whole };
        assert!(!undecided.is_whole());
    }
}
