//! `blockraft backup ls`.

use std::sync::Arc;

use blockraft_blocks::Cid;
use blockraft_blocks::identity_placeholder::IdentityCidPlaceholder;
use blockraft_catalog::dump::DumpPage;
use blockraft_catalog::{MFS_REFERENCE, Owner, PinMode, PinRoot};
use blockraft_files::BlockAccess;
use blockraft_input::escape::escaped;
use blockraft_server::backup::repository::{BackupError, BackupManifest, Repository};
use clap::Args;
use futures::TryStreamExt;
use serde_json::{Value, json};

use crate::commands::backup::target::{BackupTargetArgument, parse_id};
use crate::commands::reference::is_reserved;
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::size;

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct BackupLsArguments {
    #[command(flatten)]
    target: BackupTargetArgument,
    /// List the complete pins and the references of this backup or restore point
    #[arg(long, value_parser = parse_id)]
    id: Option<String>,
    /// List the ids of the restore points in a cluster's bucket
    #[arg(long, conflicts_with = "id")]
    points: bool,
    /// With --id: also show the owner of each pin, before its name
    #[arg(short, long, requires = "id", conflicts_with = "points")]
    long: bool,
}

pub(super) async fn run(
    BackupLsArguments { target, id, points, long }: BackupLsArguments,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let target = target.for_reading(output).await?;
    let (repository, _) = target.open(output).await?;
    let failed = |error| target.failure(&error);
    if let Some(id) = id {
        let backup = repository.find(Some(&id)).await.map_err(failed)?;
        let mut pages = repository.catalog(&backup);
        let mut roots = PinRootResolver { repository: &repository, blocks: None };
        while let Some(page) = pages.try_next().await.map_err(failed)? {
            for (cid, kind, owner, name) in entries(&page, &mut roots).await? {
                let owner = owner.as_ref().map(Owner::as_str);
                let column = if long { format!("{}  ", owner.unwrap_or("-")) } else { String::new() };
                output.line(format!("{cid}  {kind}  {column}{}", escaped(&name)).trim_end(), || {
                    let name = (!name.is_empty()).then_some(&name);
                    let mut object = json!({ "cid": cid.to_string(), "type": kind, "name": name });
                    if long {
                        object["owner"] = json!(owner);
                    }
                    object
                })?;
            }
        }
        return Ok(CliExitCode::Done);
    }
    let mut ids = repository.points().await.map_err(failed)?;
    let histories = repository.histories().await.map_err(failed)?;
    // Prints one backup or restore point. If it belongs to a history that `bucket adopt` has discarded, it gets the
    // `discarded` suffix and JSON field.
    let line = |output: &mut Output, id: &str, text: &str, mut object: Value| {
        if !histories.is_discarded(id) {
            return output.line(text, || object);
        }
        object["discarded"] = json!(true);
        output.line(format_args!("{text}  discarded"), || object)
    };
    if points {
        if ids.is_empty() {
            output.remark("There is no restore point. Without --points, the command lists backups and checkpoints.");
        }
        ids.iter().try_for_each(|id| line(output, id, id, json!({ "id": id })))?;
        return Ok(CliExitCode::Done);
    }
    let listing = repository.list().await.map_err(failed)?;
    if listing.backups.is_empty() && listing.unreadable.is_empty() {
        output.remark(BackupError::Empty);
    } else {
        output.remark(encryption(&repository));
    }
    for backup @ BackupManifest { id, cluster, formation: bootstrap_id, blocks, bytes, .. } in &listing.backups {
        let bytes = size::human(*bytes);
        let has_twin =
            listing.backups.iter().any(|other| other.cluster == *cluster && other.formation != *bootstrap_id);
        let bootstrap_id =
            bootstrap_id.filter(|_| has_twin).map(|number| format!("  formation {number}")).unwrap_or_default();
        let lost = if backup.lost_blocks == 0 { String::new() } else { format!("  {} lost", backup.lost_blocks) };
        let text = format!("{id}  {bytes:>10}  {blocks:>9} blocks  cluster {cluster}{bootstrap_id}{lost}");
        line(output, id, &text, object(backup, &repository))?;
    }
    ids.retain(|id| !histories.is_discarded(id));
    if let [oldest, .., newest] = &ids[..] {
        output.remark(format_args!("Restore points reach from {oldest} to {newest}; --points lists them."));
    }
    listing.unreadable.iter().for_each(|(_, error)| output.report(&target.failure(error)));
    Ok(if listing.unreadable.is_empty() { CliExitCode::Done } else { CliExitCode::Failed })
}

/// Returns the sentence that tells the user whether the backup location is encrypted.
pub(super) const fn encryption(repository: &Repository) -> &'static str {
    if repository.is_encrypted() { "This location is encrypted." } else { "This location is not encrypted." }
}

pub(super) fn object(
    BackupManifest {
        id, cluster, formation: bootstrap_id, time, position, blocks, bytes, lost_blocks, swarm_keys, ..
    }: &BackupManifest,
    repository: &Repository,
) -> Value {
    json!({ "id": id, "cluster": cluster, "formation": bootstrap_id, "time": time, "index": position.index.0, "blocks": blocks, "bytes": bytes, "lost_blocks": lost_blocks, "encrypted": repository.is_encrypted(), "has_keys": swarm_keys.is_some() })
}

/// Looks up the root CIDs of a backup's pins. For an identity CID the catalog stores only a placeholder, so the CID
/// must be read from the backup's blocks.
struct PinRootResolver<'a> {
    repository: &'a Repository,
    /// Access to the backup's blocks; opened only when the first placeholder has to be resolved.
    blocks: Option<Arc<dyn BlockAccess>>,
}

impl PinRootResolver<'_> {
    async fn cid_of(&mut self, root: PinRoot) -> Result<Cid, CommandError> {
        const ATTEMPT: &str = "reading the root of a pin";
        if !root.is_placeholder() {
            return Ok(root.cid());
        }
        let blocks = match &self.blocks {
            Some(blocks) => blocks,
            None => self
                .blocks
                .insert(self.repository.blocks().await.map_err(|error| CommandError::failed(ATTEMPT, &error))?),
        };
        let dag_node = root.dag_node();
        let found =
            blocks.get_blocks(&[dag_node.multihash]).await.map_err(|error| CommandError::failed(ATTEMPT, &error))?;
        let identity =
            found.into_iter().flatten().find_map(|block| IdentityCidPlaceholder::identity_cid(&block, dag_node.codec));
        Ok(identity.unwrap_or_else(|| root.cid()))
    }
}

/// Returns the CID, type, owner and name of each pin and reference in one page of a backup's catalog.
async fn entries(
    page: &DumpPage,
    roots: &mut PinRootResolver<'_>,
) -> Result<Vec<(Cid, &'static str, Option<Owner>, String)>, CommandError> {
    let unread = |error| CommandError::failed("reading the catalog of the backup", &error);
    let mut pins = Vec::new();
    for pin in page.pins().map_err(unread)? {
        let kind = if pin.mode == PinMode::Direct { "direct" } else { "recursive" };
        pins.push((roots.cid_of(pin.root).await?, kind, pin.owner, String::from(pin.name)));
    }
    let references =
        page.references().map_err(unread)?.into_iter().filter(|(name, _)| !is_reserved(name) || name == MFS_REFERENCE);
    pins.extend(references.map(|(name, reference)| (reference.target.0, "reference", None, name)));
    Ok(pins)
}

const AFTER_HELP: &str = "\
Prints one line per backup, oldest first. Each id begins with the time in UTC.
A state that `bucket adopt` gave up is marked `discarded`, or has \"discarded\":
true in JSON. It is restored only with --id.
JSON: {\"id\", \"cluster\", \"formation\", \"time\": Unix time in seconds, \"index\": the
  last log entry, \"blocks\", \"bytes\", \"lost_blocks\", \"encrypted\", \"has_keys\"}
JSON with --points: {\"id\"}
JSON with --id: {\"cid\", \"type\": recursive, direct or reference, \"name\"}; --long adds \"owner\"";
