//! Opens the target of a backup command, and explains its failures.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use blockraft_client::DagError;
use blockraft_input::value;
use blockraft_objects_s3::{S3Settings, Target};
use blockraft_protocol::client::GiveUpReason;
use blockraft_server::backup::repository::{BackupError, EncryptionKey, OutageRetry, Repository};
use blockraft_server::backup::s3_settings;
use blockraft_transport_quic::pki::files::{ReadSecretError, read_secret};
use clap::Args;

use crate::commands::bucket::parse_target;
use crate::exit::{CommandError, of_dag};
use crate::output::Output;
use crate::progress::TransferProgress;
use crate::value_parsers;

#[derive(Clone, Debug, Args)]
pub(crate) struct BackupTargetArgument {
    /// The backup location: a directory or s3://bucket/prefix. Commands that only read also accept a cluster's attached
    /// bucket
    #[arg(value_parser = value_parsers::target)]
    target: Target,
    #[command(flatten)]
    access: BackupAccessArguments,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct BackupAccessArguments {
    /// Read the S3 credentials (AWS_ variables) from this file, in the format of bucket.env. Changed credentials apply
    /// immediately
    #[arg(long, value_name = "FILE", value_parser = value_parsers::path())]
    keys: Option<PathBuf>,
    /// Encrypt and decrypt the backups with this key file, from `backup keygen`. Use it from a location's first backup on
    #[arg(long, value_name = "FILE", env = "BLOCKRAFT_BACKUP_KEY_FILE", hide_env_values = true, value_parser = value_parsers::path())]
    encryption_key: Option<PathBuf>,
    /// How long to keep retrying each time the bucket is unavailable
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = value_parsers::seconds(0..=7 * 24 * 3_600))]
    retry_for: u64,
    /// Read once, since the file may be a pipe.
    #[arg(skip)]
    settings: OnceLock<Box<S3Settings>>,
    /// Also read once.
    #[arg(skip)]
    encryption_keys: OnceLock<Vec<EncryptionKey>>,
}

#[derive(Debug, Args)]
pub(super) struct RepositoryLockArgument {
    /// Treat the locks of other backup commands as stale without waiting ten minutes. Use this only if those commands
    /// have exited
    #[arg(long)]
    break_locks: bool,
}

impl BackupTargetArgument {
    pub(crate) const fn new(target: Target, access: BackupAccessArguments) -> Self {
        Self { target, access }
    }

    /// Like [`located`](Self::located), but warns if the cluster has begun a move from that prefix to another location.
    pub(super) async fn for_reading(self, output: &Output) -> Result<Self, CommandError> {
        let found = self.located(output).await?;
        // Check whether the cluster has moved to another bucket prefix. Ignore errors: the result is needed only for a
        // warning, and the backups can be read without it.
        let moved = found.repository(output, None).await?.moved_to().await.unwrap_or_default();
        let own = found.split().map(|(above, name)| format!("{above}/{name}"));
        if let Some(address) = moved.filter(|address| own.as_ref() != Some(address)) {
            output.warn(format_args!(
                "the cluster began a move to {}. If that move completed, use that address: this prefix lacks all later \
                 writes, and a takeover here can't detect the running cluster",
                blockraft_input::escape::escaped(&address)
            ));
        }
        Ok(found)
    }

    /// Finds the location to read from: the target itself or, if it has no backups, the only cluster prefix below it.
    async fn located(self, output: &Output) -> Result<Self, CommandError> {
        let repository = self.repository(output, None).await?;
        let failure = |error| self.failure(&error);
        let Some(name) = repository.find_cluster_prefix().await.map_err(failure)? else {
            // Point the user to the cluster prefixes below the target. Errors are ignored, because this is only a hint.
            for (name, id) in repository.cluster_prefixes().await.unwrap_or_default() {
                let prefix = self.below(&name);
                output.warn(format_args!("{prefix} has checkpoints up to {id}; specify that prefix to use them"));
            }
            return Ok(self);
        };
        let prefix = self.below(&name);
        output.remark(format_args!("Reading the checkpoints in {prefix}."));
        let target = prefix.parse().map_err(|error| self.failure(&BackupError::Store(error)))?;
        Ok(Self { target, ..self })
    }

    /// Splits the address of a cluster's prefix into its parent address, normalised as the nodes expect it, and its
    /// last path segment.
    pub(super) fn split(&self) -> Option<(String, String)> {
        let mut address = self.target.to_string();
        if !self.target.is_bucket() {
            address = std::path::absolute(address).ok()?.to_str()?.to_owned();
        }
        let (above, name) = address.trim_end_matches('/').rsplit_once('/')?;
        Some((parse_target(&format!("{above}/")).ok()?, name.to_owned()))
    }

    fn below(&self, name: &str) -> String {
        format!("{}/{name}", self.target.to_string().trim_end_matches('/'))
    }

    /// Opens the repository, with a bar that shows its progress.
    pub(crate) async fn open(&self, output: &Output) -> Result<(Repository, TransferProgress), CommandError> {
        let progress = TransferProgress::new(Some(0), output.format());
        let repository = self.repository(output, Some(progress.clone())).await?;
        let bar = progress.clone();
        Ok((repository.on_progress(move |done, total| bar.reach_of(done, total)), progress))
    }

    async fn repository(&self, output: &Output, bar: Option<TransferProgress>) -> Result<Repository, CommandError> {
        let store = self.target.open(self.settings()?).map_err(|error| self.failure(&error.into()))?;
        let format = output.format();
        let outage_retry = OutageRetry::new(Duration::from_secs(self.access.retry_for), move |error, left| {
            let text = format!("{error}. Trying again for up to {:.0} s (--retry-for)", left.as_secs_f64());
            let warn = || Output::new(format).warn(&text);
            bar.as_ref().map_or_else(warn, |bar| bar.suspend(warn));
        });
        let open = |key| Repository::new(Arc::clone(&store)).with_outage_retry(outage_retry.clone()).with_key(key);
        // Try the key file's encryption keys from last to first, until one opens the repository. An empty repository
        // accepts any key, so it gets encrypted with the last one.
        let mut keys = self.encryption_keys(output)?.to_vec();
        loop {
            match open(keys.pop()).await {
                Err(BackupError::WrongKey) if !keys.is_empty() => {}
                opened => return opened.map_err(|error| self.failure(&error)),
            }
        }
    }

    fn encryption_keys(&self, output: &Output) -> Result<&[EncryptionKey], CommandError> {
        let Some(file) = &self.access.encryption_key else { return Ok(&[]) };
        if let Some(known) = self.access.encryption_keys.get() {
            return Ok(known);
        }
        let keys = read_keys(file, output)?;
        Ok(self.access.encryption_keys.get_or_init(|| keys))
    }

    pub(super) fn settings(&self) -> Result<&S3Settings, CommandError> {
        let settings = match (self.access.settings.get(), &self.access.keys) {
            (Some(known), _) => return Ok(known),
            (None, None) => S3Settings::from_variables(|name| std::env::var(name).ok()),
            (None, Some(_)) if !self.target.is_bucket() => {
                return Err(CommandError::usage("--keys is for S3 credentials, but the target is a directory"));
            }
            (None, Some(file)) => s3_settings(file).map_err(|error| self.failure(&error.into()))?,
        };
        Ok(self.access.settings.get_or_init(|| Box::new(settings)))
    }

    /// Returns the id of the newest backup or restore point saved at or before `time`, in seconds since 1970.
    pub(super) async fn id_at(&self, time: u64, output: &Output) -> Result<String, CommandError> {
        let repository = self.repository(output, None).await?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        if let Ok(newest) = repository.find_at(u64::MAX).await
            && time.max((now + CLOCK_SKEW_MAX).as_secs()) < newest.time
        {
            output.warn(format_args!(
                "the newest state, {}, is dated in the future, so a clock is or was wrong. --at ignores such states, \
                 even if they were saved before that time: list them with `blockraft backup ls TARGET --points`, and \
                 select one with --id",
                newest.id
            ));
        }
        let id = repository.find_at(time).await.map_err(|error| self.failure(&error))?.id;
        output.remark(format_args!("The last state up to that time is {id}."));
        if repository.histories().await.map_err(|error| self.failure(&error))?.is_disputed(&id) {
            output.warn(
                "the old cluster saved that state after a forced recovery or takeover had continued from an earlier one. \
                 For the new cluster's data, list the states with `blockraft backup ls TARGET --points`, and select one \
                 with --id: the last eight digits tell the clusters apart",
            );
        }
        Ok(id)
    }

    /// Creates the target directory if it is missing.
    pub(super) fn create(&self, output: &Output) -> Result<(), CommandError> {
        // Check the keys first, so that a bad key file leaves no directory behind.
        self.encryption_keys(output)?;
        self.target.create(self.settings()?).map(drop).map_err(|error| self.failure(&error.into()))
    }

    pub(crate) fn failure(&self, error: &BackupError) -> CommandError {
        let failure = CommandError::failed(format_args!("backups in {}", self.target), error);
        match error {
            BackupError::Source(cause) => match cause.downcast_ref() {
                Some(DagError::Refused { reason: GiveUpReason::Forbidden, .. }) => failure
                    .hint("only the client `admin` may make backups; pass its credentials directory with --client"),
                Some(cause) => CommandError { exit: of_dag(cause), ..failure },
                None => failure.hint(
                    "a lost block is skipped only if all members respond: check `blockraft status`, and start or \
                    remove the members that are down",
                ),
            },
            BackupError::Unknown { .. } | BackupError::Ambiguous => {
                failure.hint("`blockraft backup ls` lists the ids; `restore` and `key import` take one with --id")
            }
            BackupError::Damaged { .. } | BackupError::Inconsistent { .. } => {
                failure.hint("`blockraft backup verify` shows which states are intact, and what to do about the others")
            }
            BackupError::InconsistentSource(_) => failure
                .hint("back up another member with --node, and run `blockraft scrub` to compare the members' catalogs"),
            BackupError::Incomplete { .. } | BackupError::KeptIncomplete { .. } => {
                failure.hint("`blockraft backup verify` lists the damaged packs and how to repair them")
            }
            BackupError::SeveralPrefixes { prefixes } => {
                let line = |(name, id): &(String, String)| format!("\n  {}  {id}", self.below(name));
                let lines: String = prefixes.iter().map(line).collect();
                failure.hint(format!(
                    "the prefixes, each with its newest checkpoint, whose id begins with the time in UTC:{lines}"
                ))
            }
            BackupError::Locked { .. } => {
                failure.hint("wait for that run; if it was killed, wait ten minutes or add --break-locks")
            }
            BackupError::KeyMissing | BackupError::WrongKey => failure.hint(
                "name the key file that these backups were made with, in --encryption-key or BLOCKRAFT_BACKUP_KEY_FILE",
            ),
            BackupError::NotEncrypted => failure.hint(
                "to use this location, omit --encryption-key and unset BLOCKRAFT_BACKUP_KEY_FILE; for encrypted \
                 backups, choose a new directory or prefix",
            ),
            _ => failure,
        }
    }
}

impl RepositoryLockArgument {
    pub(super) fn apply(&self, repository: Repository) -> Repository {
        if self.break_locks { repository.breaking_locks() } else { repository }
    }
}

fn read_keys(file: &Path, output: &Output) -> Result<Vec<EncryptionKey>, CommandError> {
    let failed = |error: &(dyn std::error::Error + 'static)| {
        CommandError::failed(format_args!("reading the key file {}", file.display()), error)
            .hint("name the key file of these backups; for a new location, `blockraft backup keygen FILE` creates one")
    };
    let text = File::open(file).and_then(|file| blockraft_input::text::read(file, KEY_FILE_BYTES_MAX));
    let keys = EncryptionKey::parse_all(&text.map_err(|error| failed(&error))?).map_err(|error| failed(&error))?;
    // Only warn if other users can access the key file, since an error would stop scheduled backups. Pipes aren't
    // checked, because they can be read only once.
    if file.metadata().is_ok_and(|found| found.is_file())
        && let Err(error @ ReadSecretError::Exposed { .. }) = read_secret(file)
    {
        output.warn(error);
    }
    Ok(keys)
}

/// Parses a date into seconds since 1970.
pub(super) fn parse_time(text: &str) -> Result<u64, String> {
    let (seconds, _) = blockraft_input::date::parse(text).map_err(|error| error.to_string())?;
    Ok(seconds.try_into().unwrap_or(0))
}

/// Parses a backup id, after stripping the stray characters that come with copying it from a list or a clipboard.
pub(crate) fn parse_id(text: &str) -> Result<String, String> {
    let id = value::clean(text);
    if id.is_empty() { Err("`blockraft backup ls` lists the ids".to_owned()) } else { Ok(id.to_owned()) }
}

/// How far a backup's timestamp may be ahead of this machine's clock before the user is warned.
const CLOCK_SKEW_MAX: Duration = Duration::from_mins(5);

const KEY_FILE_BYTES_MAX: u64 = 64 << 10;
