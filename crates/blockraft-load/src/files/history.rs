//! The history of a run: kept in memory, and saved as lines of JSON.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use blockraft_history::clock::Clock;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;

use crate::files::operation::{Action, Operation, Outcome, Phase};

/// Operations in the order of their ends.
pub(crate) struct History {
    path: PathBuf,
    clock: Clock,
    pub(crate) phase: Mutex<Phase>,
    pub(crate) operations: Mutex<Vec<Operation>>,
}

impl History {
    /// Continues the history in the file, if there is a file.
    pub(crate) fn open(path: PathBuf, phase: Phase) -> Result<Self> {
        let operations: Vec<Operation> = if path.try_exists()? { read_lines(&path)? } else { Vec::new() };
        let clock = Clock::continued(operations.last().map_or(0, |last| last.returned + 1));
        Ok(Self { path, clock, phase: Mutex::new(phase), operations: Mutex::new(operations) })
    }

    /// Runs and records a request.
    pub(crate) async fn record(
        &self,
        node: Option<u64>,
        action: &Action,
        request: impl Future<Output = Outcome>,
    ) -> Outcome {
        let (phase, invoked) = (*self.phase.lock(), self.clock.now_ns());
        let outcome = request.await;
        let (action, returned) = (action.clone(), self.clock.now_ns());
        let unix_ms = [invoked, returned].map(|time| self.clock.unix_ms(time));
        let operation = Operation { phase, node, action, invoked, returned, unix_ms, outcome: outcome.clone() };
        self.operations.lock().push(operation);
        outcome
    }

    pub(crate) fn save(&self) -> Result<()> {
        let file = File::create(&self.path).with_context(|| format!("can't create {}", self.path.display()))?;
        let mut file = BufWriter::new(file);
        for operation in self.operations.lock().iter() {
            writeln!(file, "{}", serde_json::to_string(operation)?)?;
        }
        Ok(file.flush()?)
    }
}

pub(crate) fn read_lines<T: DeserializeOwned>(path: &Path) -> Result<Vec<T>> {
    let text = fs::read_to_string(path).with_context(|| format!("can't read {}", path.display()))?;
    let lines = serde_json::Deserializer::from_str(&text).into_iter();
    lines.collect::<Result<_, _>>().with_context(|| format!("can't understand {}", path.display()))
}
