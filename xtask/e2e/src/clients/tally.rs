//! The counts of a comparison with Kubo, and its failures.

use crate::clients::cases::{Case, Kind};
use crate::clients::response::CaseResponse;

#[derive(Debug, Default)]
pub(crate) struct Tally {
    verdicts: Vec<(Kind, Verdict)>,
    /// A text for each case that is not simply equal.
    pub(crate) remarks: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Verdict {
    Equal,
    Explained,
    Failed,
}

impl Tally {
    pub(crate) fn add(&mut self, case: &Case, kubo: &CaseResponse, ours: &CaseResponse) {
        let differences = ours.differences(kubo).join("\n");
        let (verdict, remark) = match (&case.reason, differences.is_empty()) {
            _ if kubo.outcome() != case.expected => {
                (Verdict::Failed, format!("  the table expects {} of Kubo, not: {}", case.expected, kubo.told()))
            }
            (None, true) => (Verdict::Equal, String::new()),
            (None, false) => (Verdict::Failed, differences),
            (Some(reason), true) => (Verdict::Failed, format!("  the answers are equal: remove [{reason}]")),
            // No reason explains a hang.
            (Some(_), false) if matches!(ours, CaseResponse::None(_)) => (Verdict::Failed, differences),
            (Some(reason), false) => (Verdict::Explained, format!("  reason: {reason}\n{differences}")),
        };
        self.verdicts.push((case.kind, verdict));
        if verdict != Verdict::Equal {
            let word = if verdict == Verdict::Failed { "FAILED" } else { "on purpose" };
            self.remarks.push(format!("{word} {}: {}\n{remark}", case.location, case.text));
        }
    }

    /// The counts of a kind as a line for people.
    pub(crate) fn counts(&self, kind: Kind) -> String {
        let [equal, explained, failed] = self.of(kind);
        let all = equal + explained + failed;
        format!("{all} {}: {equal} equal, {explained} differ on purpose, {failed} failed", kind.plural())
    }

    pub(crate) fn failed(&self) -> usize {
        self.verdicts.iter().filter(|(_, verdict)| *verdict == Verdict::Failed).count()
    }

    pub(crate) fn has_enough_equal(&self, kind: Kind) -> bool {
        let [equal, explained, failed] = self.of(kind);
        EQUAL_PERCENT_MIN * (equal + explained + failed) <= 100 * equal
    }

    fn of(&self, kind: Kind) -> [usize; 3] {
        [Verdict::Equal, Verdict::Explained, Verdict::Failed]
            .map(|verdict| self.verdicts.iter().filter(|found| **found == (kind, verdict)).count())
    }
}

pub(crate) const EQUAL_PERCENT_MIN: usize = 95;

#[cfg(test)]
mod tests {
    use super::Tally;
    use crate::clients::cases::{Kind, parse};
    use crate::clients::response::CaseResponse;

    /// Kubo succeeds, and prints `a`.
    fn tally(lines: &[(&str, &str)]) -> Tally {
        let printed =
            |text: &str| CaseResponse::Command { succeeded: true, output: text.into(), errors: String::new() };
        let mut tally = Tally::default();
        for (line, ours) in lines {
            tally.add(&parse("t.txt", line, "").unwrap()[0], &printed("a"), &printed(ours));
        }
        tally
    }

    #[test]
    fn a_difference_needs_a_reason_and_a_reason_needs_a_difference() {
        assert_eq!(tally(&[("ok x", "a"), ("ok [why] x", "b")]).failed(), 0);
        assert_eq!(tally(&[("ok x", "b"), ("ok [why] x", "a")]).failed(), 2);
    }

    #[test]
    fn equal_responses_fail_if_kubo_was_expected_to_do_otherwise() {
        assert_eq!(tally(&[("fail x", "a")]).failed(), 1);
    }

    #[test]
    fn one_explained_difference_needs_nineteen_equal_cases() {
        let with = |equal| tally(&[vec![("ok [why] x", "b")], vec![("ok x", "a"); equal]].concat());
        assert!(with(19).has_enough_equal(Kind::Command));
        assert!(!with(18).has_enough_equal(Kind::Command));
    }
}
