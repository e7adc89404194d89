//! How the members' processes ended, as the engine reports it.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xtask::live::daemon::Daemon;
use xtask::live::wait;

use crate::containers::engine::Engine;

/// A record of the engine's events. It also covers containers that Compose has since removed.
pub(crate) struct Exits {
    _events: Daemon,
    log: PathBuf,
    /// The members that the test killed on purpose, once for each kill.
    pub(crate) killed: Vec<&'static str>,
}

impl Exits {
    pub(crate) fn watch(engine: &Engine) -> Result<Self> {
        let log = engine.directory.join("events.log");
        Ok(Self { _events: Daemon::start(&mut engine.shell(EVENTS), &log)?, log, killed: Vec::new() })
    }

    /// Fails if a member ran out of memory, or exited with an error without being killed by the test.
    pub(crate) fn check(&self) -> Result<()> {
        let events = fs::read_to_string(&self.log)?;
        let is_normal = |line: &str| line.ends_with(" die 0") || line.ends_with(" start");
        let mut found: Vec<&str> = events.lines().map(str::trim).filter(|line| !is_normal(line)).collect();
        let mut expected: Vec<String> = self.killed.iter().map(|member| format!("{member} die 137")).collect();
        found.sort_unstable();
        expected.sort_unstable();
        ensure!(found == expected, "the engine reports {found:?}, and the test caused {expected:?}");
        Ok(())
    }

    /// As [`Self::check`], once every start has its exit.
    pub(crate) fn check_all(&self) -> Result<()> {
        let is_complete = |events: &String| {
            let starts = events.matches(" start").count();
            starts > 0 && starts == events.matches(" die ").count()
        };
        wait::until(TIMEOUT, || fs::read_to_string(&self.log).ok().filter(is_complete))
            .context("the engine didn't report every exit")?;
        self.check()
    }
}

const EVENTS: &str = r#"exec docker events --since 10s --filter event=start --filter event=die --filter event=oom \
    --filter "label=com.docker.compose.project=$RUN" --filter label=com.docker.compose.oneoff=False --format \
    '{{index .Actor.Attributes "com.docker.compose.service"}} {{.Action}} {{index .Actor.Attributes "exitCode"}}'"#;

const TIMEOUT: Duration = Duration::from_secs(60);
