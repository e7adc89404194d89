//! Reads the keys of a backup, for `blockraft key import --backup`.

use blockraft_client::{KeyList, NodeId, PrivateKey, SELF_KEY};
use blockraft_input::escape::escaped;
use blockraft_objects_s3::Target;
use blockraft_server::backup::repository::{BackupError, BackupManifest, Repository};
use blockraft_server::internal::SwarmKey;
use blockraft_swarm::ipns_name_of;
use clap::Args;

use crate::commands::backup::target::{BackupAccessArguments, BackupTargetArgument, parse_id};
use crate::exit::{CliExitCode, CommandError};
use crate::member_name::MemberIdOrName;
use crate::output::Output;
use crate::value_parsers;

#[derive(Debug, Args)]
pub(super) struct KeyFromBackupArguments {
    /// Read the keys from the encrypted backups in this directory or s3://bucket/prefix
    #[arg(long, value_name = "TARGET", value_parser = value_parsers::target, conflicts_with = "file")]
    backup: Option<Target>,
    /// With --backup: read only this backup
    #[arg(long, value_parser = parse_id, requires = "backup", conflicts_with = "file")]
    id: Option<String>,
    /// With --backup: restore only the peer key that NAME selects, as the peer id of this member
    #[arg(long, value_name = "MEMBER", requires_all = ["backup", "name"], conflicts_with = "file")]
    pub(super) peer_id: Option<MemberIdOrName>,
    #[command(flatten)]
    access: BackupAccessArguments,
}

/// A key in a backup.
pub(super) struct BackedUpKey {
    /// The key's name, or `former-node-N` for a peer key, as after `backup restore --with-keys`.
    pub(super) name: String,
    /// The IPNS name derived from the key.
    pub(super) id: String,
    pub(super) private: PrivateKey,
    is_peer_key: bool,
}

impl KeyFromBackupArguments {
    /// Reads the backed-up keys whose name or IPNS name is `only`, or all keys if that is `None`. Keys from newer
    /// backups come first.
    pub(super) async fn read(&self, only: Option<&str>, output: &Output) -> Result<Vec<BackedUpKey>, CommandError> {
        let target = self.backup.clone().ok_or_else(|| CommandError::usage("specify a key file or --backup"))?;
        let target = BackupTargetArgument::new(target, self.access.clone());
        let (repository, _) = target.open(output).await?;
        let (newest, keys) = self.keys_in(&repository).await.map_err(|error| target.failure(&error))?;
        let mut keys = keys.iter().map(BackedUpKey::of).collect::<Result<Vec<_>, _>>()?;
        if keys.is_empty() {
            let message = format!("backup {} has no readable peer or IPNS keys", newest.id);
            let hint = "only encrypted backups have keys; `blockraft backup ls TARGET --json` shows which, for --id";
            return Err(CommandError::new(CliExitCode::Failed, message).hint(hint));
        }
        let Some(only) = only else {
            for key in &newest.missing_keys {
                output.warn(escaped(format_args!("backup {} lacks {key}", newest.id)));
            }
            return Ok(keys);
        };
        let names = Vec::from_iter(keys.iter().map(|key| escaped(&key.name).to_string())).join(", ");
        keys.retain(|key| key.name == only || key.id == only);
        if keys.is_empty() {
            let hint = format!("choose among {names}, or select an older backup with --id");
            return Err(CommandError::new(CliExitCode::Absent, format!("the backup has no key {only:?}")).hint(hint));
        }
        Ok(keys)
    }

    /// The chosen backup and its keys. Without --id, earlier backups supply the keys that the newest is missing.
    async fn keys_in(&self, repository: &Repository) -> Result<(BackupManifest, Vec<SwarmKey>), BackupError> {
        // Without --id, `find` fails if the location has backups from more than one cluster history. So the keys merged
        // below all come from the same history.
        let newest = repository.find(self.id.as_deref()).await?;
        let mut keys = repository.swarm_keys(&newest).await?;
        if self.id.is_none() {
            let backups = repository.list().await?.backups;
            let history = Vec::from_iter(backups.iter().rev());
            keys = repository.latest_keys(&history).await?.into_iter().map(|(_, key)| key).collect();
        }
        Ok((newest, keys))
    }
}

impl BackedUpKey {
    fn of(key: &SwarmKey) -> Result<Self, CommandError> {
        let is_peer_key = key.name == SELF_KEY;
        let NodeId(holder) = key.holder;
        let name = if is_peer_key { format!("former-node-{holder}") } else { key.name.clone() };
        let parsed = ipns_name_of(key.expose()).ok().zip(PrivateKey::new(key.expose().to_vec()));
        let Some((id, private)) = parsed else {
            let failure = CommandError::new(CliExitCode::Failed, format!("the key {name:?} has an unknown format"));
            return Err(failure.hint("use the release that made the backup"));
        };
        Ok(Self { name, id, private, is_peer_key })
    }

    /// Whether to restore the key although the user didn't name it. A peer key is restored only if the cluster no
    /// longer has it.
    pub(super) fn is_needed(&self, list: &KeyList) -> bool {
        !self.is_peer_key || list.keys.iter().any(|known| known.id == self.id && known.name.is_none())
    }

    /// The name to store the key under: its current name if the cluster already has the key, otherwise its name from
    /// the backup.
    pub(super) fn name_in<'a>(&'a self, list: &'a KeyList) -> &'a str {
        let mut names = list.keys.iter().filter(|known| known.id == self.id).filter_map(|known| known.name.as_deref());
        names.find(|name| *name != SELF_KEY).unwrap_or(&self.name)
    }
}
