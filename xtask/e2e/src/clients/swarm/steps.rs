//! The steps of a part, a row for each.

use std::fs;
use std::path::Path;

use anyhow::Result;
use xtask::live::number_format;

use crate::clients::row::Row;
use crate::clients::script::Ended;

#[derive(Debug)]
pub(crate) struct Steps<'a> {
    rows: &'a mut Vec<Row>,
    first: usize,
}

impl<'a> Steps<'a> {
    pub(crate) const fn new(rows: &'a mut Vec<Row>) -> Self {
        Self { first: rows.len(), rows }
    }

    /// Runs a step with a client at the node at `index`. A failure doesn't end the part.
    pub(crate) fn run(
        &mut self,
        scenario: &'static str,
        (client, index): (&'static str, usize),
        step: impl FnOnce() -> Result<()>,
    ) {
        let ended = Ended::of(step);
        println!("{scenario}: {} ({})", ended.failure.as_deref().unwrap_or("ok"), number_format::time(ended.took));
        self.rows.push(Row { scenario, client, node_index: index, ended });
    }

    /// Records an error between the steps. The part's first failure quotes the ends of the files in `logs`.
    pub(crate) fn close(mut self, ended: Result<()>, logs: &Path) {
        if ended.is_err() {
            self.run("keeping the swarm running", ("Kubo", 0), || ended);
        }
        let Some(row) = self.rows.iter_mut().skip(self.first).find(|row| row.ended.failure.is_some()) else { return };
        for log in fs::read_dir(logs).into_iter().flatten().flatten() {
            let text = fs::read_to_string(log.path()).unwrap_or_default();
            for line in text.lines().skip(text.lines().count().saturating_sub(QUOTED_LINES)) {
                row.ended.output += &format!("{}: {line}\n", log.file_name().display());
            }
        }
    }
}

const QUOTED_LINES: usize = 8;
