//! A test binary, as cargo would start it.

use std::ffi::OsString;
use std::io::{self, BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

use crate::process;

/// A test binary with its arguments, whole environment and working folder.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Suite {
    pub(crate) package: String,
    pub(crate) program: PathBuf,
    pub(crate) arguments: Vec<OsString>,
    pub(crate) environment: Vec<(OsString, OsString)>,
    pub(crate) folder: PathBuf,
}

impl Suite {
    /// Package and target, such as `blockraft/cli`.
    pub(crate) fn name(&self) -> String {
        let file = self.program.file_name().unwrap_or_default().to_string_lossy();
        format!("{}/{}", self.package, file.split('-').next().unwrap_or_default())
    }

    /// Runs the binary, and hands each line of standard output and standard error to `line`.
    pub(crate) fn run(&self, limit: Duration, mut line: impl FnMut(&str) + Send) -> Result<()> {
        ensure!(!limit.is_zero(), "no time was left to start");
        let (output, pipe) = io::pipe()?;
        // The command holds the writing end, and has to be gone before the output can end.
        let child = Command::new(&self.program)
            .args(&self.arguments)
            .env_clear()
            .envs(self.environment.iter().cloned())
            .current_dir(&self.folder)
            .stdin(Stdio::null())
            .stdout(pipe.try_clone()?)
            .stderr(pipe)
            .spawn()
            .with_context(|| format!("can't start {}", self.program.display()))?;
        let status = thread::scope(|scope| {
            scope.spawn(move || {
                for bytes in BufReader::new(output).split(b'\n').map_while(Result::ok) {
                    line(&String::from_utf8_lossy(&bytes));
                }
            });
            process::wait(child, limit)
        })?;
        ensure!(status.success(), "ended with {status}");
        Ok(())
    }
}
