//! Opens the target of a backup command, and explains its failures.

use blockraft_backup::{BackupError, Repository};
use blockraft_client::GraphError;
use blockraft_input::value;
use blockraft_objects_s3::{S3Settings, Target};
use blockraft_wire::client::GiveUpReason;
use clap::Args;

use crate::exit::{Failure, of_graph};
use crate::output::Output;
use crate::progress::Progress;
use crate::typed;

#[derive(Clone, Debug, Args)]
pub(super) struct TargetArgument {
    /// Where the backups are: a folder, or s3://bucket/prefix. A cluster's bucket can be read too
    #[arg(value_parser = typed::target)]
    target: Target,
}

#[derive(Debug, Args)]
pub(super) struct LockArgument {
    /// Take the locks of other runs for dead, without waiting ten minutes. Only after those runs have ended
    #[arg(long)]
    break_locks: bool,
}

impl TargetArgument {
    /// The place to read from: the target, or the only folder of a cluster in a target without backups.
    pub(super) async fn for_reading(self, output: &Output) -> Result<Self, Failure> {
        let store = self.target.open(&settings()).map_err(|error| self.failure(&error.into()))?;
        let (repository, failure) = (Repository::new(store), |error| self.failure(&error));
        let Some(name) = repository.find_cluster_folder().await.map_err(failure)? else {
            // The backups can be read without this hint.
            for (name, id) in repository.cluster_folders().await.unwrap_or_default() {
                let folder = self.below(&name);
                output.warn(format_args!("{folder} has checkpoints up to {id}; name that folder to use them"));
            }
            return Ok(self);
        };
        let folder = self.below(&name);
        output.remark(format_args!("Reading the checkpoints in {folder}."));
        folder.parse().map(|target| Self { target }).map_err(|error| self.failure(&BackupError::Store(error)))
    }

    fn below(&self, name: &str) -> String {
        format!("{}/{name}", self.target.to_string().trim_end_matches('/'))
    }

    /// Opens the repository, with a bar that shows its progress.
    pub(super) fn open(&self, output: &Output) -> Result<(Repository, Progress), Failure> {
        let store = self.target.open(&settings()).map_err(|error| self.failure(&error.into()))?;
        let progress = Progress::new(Some(0), output.format());
        let bar = progress.clone();
        Ok((Repository::new(store).on_progress(move |done, total| bar.reach_of(done, total)), progress))
    }

    /// Makes a missing folder.
    pub(super) fn create(&self) -> Result<(), Failure> {
        self.target.create(&settings()).map(drop).map_err(|error| self.failure(&error.into()))
    }

    pub(super) fn failure(&self, error: &BackupError) -> Failure {
        let failure = Failure::failed(format_args!("backups in {}", self.target), error);
        match error {
            BackupError::Source(cause) => match cause.downcast_ref() {
                Some(GraphError::Refused { reason: GiveUpReason::Forbidden, .. }) => {
                    failure.hint("only the client `admin` may make backups; name its folder with --client")
                }
                Some(cause) => Failure { exit: of_graph(cause), ..failure },
                None => failure.hint("a block counts as lost, and is left out, only while all members answer: see `blockraft status`, and start or remove the others"),
            },
            BackupError::Unknown { .. } | BackupError::Ambiguous => {
                failure.hint("`blockraft backup ls` lists the ids; `restore` takes one with --id")
            }
            BackupError::Damaged { id, .. } => {
                failure.hint(format!("restore another backup with --id; `backup prune --remove {id}` removes this one"))
            }
            BackupError::Incomplete { .. } | BackupError::KeptIncomplete { .. } => {
                failure.hint("`blockraft backup verify` names the packs, and the cure")
            }
            BackupError::SeveralFolders { folders } => {
                let line = |(name, id): &(String, String)| format!("\n  {}  {id}", self.below(name));
                let lines: String = folders.iter().map(line).collect();
                failure.hint(format!(
                    "the folders, each with its newest checkpoint, whose id begins with the time in UTC:{lines}"
                ))
            }
            BackupError::Locked { .. } => {
                failure.hint("wait for that run; if it was killed, wait ten minutes or add --break-locks. If the time stays at 0 s, its clock was ahead: delete that lock")
            }
            _ => failure,
        }
    }
}

impl LockArgument {
    pub(super) fn apply(&self, repository: Repository) -> Repository {
        if self.break_locks { repository.breaking_locks() } else { repository }
    }
}

/// Takes off what lists and clipboards put around an id.
pub(super) fn parse_id(text: &str) -> Result<String, String> {
    let id = value::clean(text);
    if id.is_empty() { Err("`blockraft backup ls` lists the ids".to_owned()) } else { Ok(id.to_owned()) }
}

fn settings() -> S3Settings {
    S3Settings::from_variables(|name| std::env::var(name).ok())
}
