//! The results, a row for each script.

use core::fmt::Write as _;
use xtask::live::number_format;

use crate::clients::script::Ended;

/// A finished script.
#[derive(Clone, Debug)]
pub(crate) struct Row {
    pub(crate) scenario: &'static str,
    pub(crate) client: &'static str,
    /// The index of the client's node.
    pub(crate) node_index: usize,
    pub(crate) ended: Ended,
}

impl Row {
    /// The whole output of the script, if it failed.
    pub(crate) fn complaint(&self) -> Option<String> {
        let failure = self.ended.failure.as_ref()?;
        let Self { scenario, client, node_index, ended } = self;
        Some(format!("{scenario}, {client} at node {}: {failure}\n{}", node_index + 1, ended.output))
    }
}

/// The rows as text for people.
pub(crate) fn table(rows: &[Row]) -> String {
    let mut text = format!("{:<36} {:<16} {:<5} {:>8}  result\n", "scenario", "client", "node", "time");
    for Row { scenario, client, node_index, ended } in rows {
        let result = if ended.failure.is_none() { "ok" } else { "FAILED" };
        let node = node_index + 1;
        let took = number_format::time(ended.took);
        writeln!(text, "{scenario:<36} {client:<16} {node:<5} {took:>8}  {result}")
            .expect("writing to a String can't fail");
    }
    text
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Row, table};
    use crate::clients::script::Ended;

    #[test]
    fn a_failed_row_is_marked_and_quotes_the_script() {
        let ended = Ended { took: Duration::from_secs(2), output: "why\n".to_owned(), failure: None };
        let good = Row { scenario: "all calls", client: "ipfshttpclient", node_index: 1, ended };
        let mut bad = good.clone();
        bad.ended.failure = Some("exit status: 1".to_owned());
        assert_eq!(good.complaint(), None);
        assert_eq!(bad.complaint().unwrap(), "all calls, ipfshttpclient at node 2: exit status: 1\nwhy\n");
        let text = table(&[good, bad]);
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[1].contains(" 2 ") && lines[1].ends_with("ok") && lines[2].ends_with("FAILED"), "{text}");
    }
}
