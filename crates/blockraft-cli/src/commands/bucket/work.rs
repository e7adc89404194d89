//! Starts a checkpoint, a purge or a detach, and waits for it to finish.

use std::time::Duration;

use blockraft_client::{BucketOperation, BucketPhase, BucketStatus, Client};
use blockraft_input::escape::escaped;
use clap::Args;
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::commands::bucket::report::{DAMAGE_ADVICE, blocks, problems};
use crate::commands::bucket::request::{LOST_BUCKET, ask};
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::size;

#[derive(Debug, Args)]
pub(crate) struct BucketWorkArguments {
    /// Exit as soon as the operation has started. Follow its progress with `blockraft bucket status`
    #[arg(long)]
    no_wait: bool,
    #[command(flatten)]
    pub(super) connection: ConnectionArguments,
}

/// Bucket work that the cluster continues in the background.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BucketWork {
    Checkpoint,
    Purge,
    Detach,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BucketWorkState {
    UnderWay,
    Done,
    /// The work was cancelled or can no longer finish, for this reason.
    Ended(&'static str),
}

impl BucketWork {
    pub(super) async fn run(
        self,
        client: &Client,
        arguments: &BucketWorkArguments,
        output: &mut Output,
    ) -> Result<(), CommandError> {
        let (_, begun) = ask(client, &format!("beginning the {}", self.name()), &self.operation()).await?;
        let is_left = arguments.no_wait && self.state(&begun, &begun) == BucketWorkState::UnderWay;
        if !is_left {
            let mut notice = InterruptNotice { work: Some(self), output };
            let waited = self.wait(client, &begun, output).await;
            notice.work = None;
            waited?;
        }
        let outcome = if is_left { "under way" } else { "done" };
        output.line(
            format_args!("the {} is {outcome}", self.name()),
            || json!({ "outcome": outcome, "folder": begun.folder }),
        )?;
        output.flush()?;
        if self == Self::Detach && !is_left && !begun.folder.is_empty() {
            output.remark(format_args!("the data in {} stays; you can delete it now", escaped(&begun.folder)));
        }
        Ok(())
    }

    async fn wait(self, client: &Client, begun: &BucketStatus, output: &Output) -> Result<(), CommandError> {
        let attempt = format!("waiting for the {}", self.name());
        let mut now = begun.clone();
        let mut warned = Vec::new();
        let mut shown = String::new();
        let mut show_at = Instant::now();
        loop {
            match self.state(begun, &now) {
                BucketWorkState::UnderWay => {}
                BucketWorkState::Done if self == Self::Checkpoint && now.damaged_packs > 0 => {
                    let message = format!("the checkpoint is stored, but needs damaged packs: {}", now.damaged_packs);
                    return Err(CommandError::new(CliExitCode::Failed, message).hint(DAMAGE_ADVICE));
                }
                BucketWorkState::Done => return Ok(()),
                BucketWorkState::Ended(why) => {
                    let hint = Some("see `blockraft bucket status`".to_owned());
                    return Err(CommandError {
                        hint,
                        ..CommandError::new(CliExitCode::Failed, format!("{attempt}: {why}"))
                    });
                }
            }
            let progress = self.progress(&now);
            if progress != shown && show_at <= Instant::now() {
                output.remark(format_args!("{attempt}: {progress}"));
                shown = progress;
                show_at = Instant::now() + PROGRESS_PAUSE;
            }
            let problems = problems(&now);
            problems.iter().filter(|problem| !warned.contains(*problem)).for_each(|problem| output.warn(problem));
            if self == Self::Detach && warned.is_empty() && !problems.is_empty() {
                output.remark(LOST_BUCKET);
            }
            warned = problems;
            sleep(PAUSE).await;
            let asked = ask(client, &attempt, &BucketOperation::Status).await;
            (_, now) = asked.map_err(|failure| {
                CommandError { exit: CliExitCode::Unknown, ..failure }.hint(self.background_notice())
            })?;
        }
    }

    /// Determines how far the checkpoint, purge or detach has progressed, from the bucket's status `now`. `begun` is
    /// the status in the response to the request that started it.
    fn state(self, begun: &BucketStatus, now: &BucketStatus) -> BucketWorkState {
        match self {
            // Check for a completed detach before checking whether the bucket prefix has changed: after a takeover or a
            // move, completing the detach also changes the reported prefix.
            Self::Detach if now.phase == BucketPhase::None => BucketWorkState::Done,
            _ if now.folder != begun.folder => BucketWorkState::Ended("the cluster now uses a different bucket"),
            Self::Detach => match now.phase {
                BucketPhase::Detaching => BucketWorkState::UnderWay,
                _ => BucketWorkState::Ended("`blockraft bucket attach` has cancelled it"),
            },
            // Check for a detached bucket before comparing the checkpoint or purge counters. A detach resets them to
            // zero, possibly even in `begun`, which would make the work look complete.
            _ if now.phase == BucketPhase::None => BucketWorkState::Ended("the bucket was detached"),
            Self::Checkpoint if begun.checkpoint_wanted <= now.checkpoint_done => BucketWorkState::Done,
            Self::Purge if begun.purge_wanted <= now.purge_done => BucketWorkState::Done,
            Self::Purge if now.purge_wanted < begun.purge_wanted => {
                BucketWorkState::Ended("a forced recovery has cancelled it")
            }
            _ if now.phase == BucketPhase::Attached => BucketWorkState::UnderWay,
            _ => BucketWorkState::Ended("the bucket is being detached"),
        }
    }

    fn progress(self, status: &BucketStatus) -> String {
        match self {
            Self::Checkpoint if status.backlog_blocks == 0 => "the catalog is being stored".to_owned(),
            Self::Checkpoint => format!("the backlog is {}", blocks(status.backlog_blocks, status.backlog_bytes)),
            Self::Purge => {
                let packs = size::human(status.pack_bytes);
                let live = size::human(status.cold_bytes);
                format!("packs with deleted blocks are being replaced; all packs take {packs} for {live} of blocks")
            }
            Self::Detach => {
                let lacking = status.members.iter().filter(|member| !member.is_ready);
                let lacking: Vec<_> = lacking.map(|member| format!("node {}", member.node)).collect();
                match lacking.is_empty() {
                    true => "every member has all blocks".to_owned(),
                    false => format!("blocks still have to be downloaded to {}", lacking.join(", ")),
                }
            }
        }
    }

    const fn operation(self) -> BucketOperation {
        match self {
            Self::Checkpoint => BucketOperation::Checkpoint,
            Self::Purge => BucketOperation::Purge,
            Self::Detach => BucketOperation::Detach,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Checkpoint => "checkpoint",
            Self::Purge => "purge",
            Self::Detach => "detachment",
        }
    }

    fn background_notice(self) -> String {
        format!("the {} continues in the cluster; see `blockraft bucket status`", self.name())
    }
}

/// If a signal interrupts the command's wait, tells the user that the cluster continues the checkpoint, purge or
/// detach.
struct InterruptNotice<'a> {
    work: Option<BucketWork>,
    output: &'a Output,
}

impl Drop for InterruptNotice<'_> {
    fn drop(&mut self) {
        if let Some(work) = self.work {
            self.output.warn(work.background_notice());
        }
    }
}

/// The pause between two polls of the bucket's status.
const PAUSE: Duration = Duration::from_millis(250);

/// The shortest time between two lines of progress.
const PROGRESS_PAUSE: Duration = Duration::from_secs(3);

#[cfg(test)]
mod tests {
    use super::{BucketPhase, BucketStatus, BucketWork, BucketWorkState};

    fn status(phase: BucketPhase, wanted: u64, done: u64) -> BucketStatus {
        let mut status = BucketStatus::default();
        (status.phase, status.checkpoint_wanted, status.checkpoint_done) = (phase, wanted, done);
        status.purge_wanted = wanted;
        status.purge_done = done;
        status
    }

    #[test]
    fn a_detach_is_done_once_there_is_no_bucket_whatever_the_prefix_was() {
        let mut begun = status(BucketPhase::Detaching, 0, 0);
        begun.folder = "/inherited".to_owned();
        assert_eq!(BucketWork::Detach.state(&begun, &status(BucketPhase::None, 0, 0)), BucketWorkState::Done);
        assert!(matches!(
            BucketWork::Detach.state(&begun, &status(BucketPhase::Detaching, 0, 0)),
            BucketWorkState::Ended(_)
        ));
    }

    #[test]
    fn work_is_done_only_by_its_own_number_in_its_own_prefix() {
        let begun = status(BucketPhase::Attached, 5, 2);
        let gone = status(BucketPhase::None, 0, 0);
        let mut other = status(BucketPhase::Attached, 9, 9);
        other.folder = "/other".to_owned();
        for work in [BucketWork::Checkpoint, BucketWork::Purge] {
            assert_eq!(work.state(&begun, &status(BucketPhase::Attached, 9, 4)), BucketWorkState::UnderWay);
            assert_eq!(work.state(&begun, &status(BucketPhase::Attached, 9, 5)), BucketWorkState::Done);
            for now in [&status(BucketPhase::Detaching, 5, 2), &gone, &other] {
                assert!(matches!(work.state(&begun, now), BucketWorkState::Ended(_)), "{now:?}");
            }
            assert!(matches!(work.state(&gone, &gone), BucketWorkState::Ended(_)));
        }
        assert!(matches!(
            BucketWork::Purge.state(&begun, &status(BucketPhase::Attached, 2, 2)),
            BucketWorkState::Ended(_)
        ));
    }
}
