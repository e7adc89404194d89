//! `blockraft backup restore --root`: exports a graph from the backups, and imports the graph into a cluster.

use std::sync::Arc;

use blockraft_backup::{Backup, BackupError, Repository};
use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_blocks::{Cid, Codec};
use blockraft_catalog::dump::DumpedPin;
use blockraft_catalog::{PinMode, PinRoot};
use blockraft_client::{Client, PinExtent, PinOptions};
use blockraft_files::{BlockAccess, ExportError, Written, export_large, import};
use blockraft_graph::car::CarOptions;
use blockraft_server::node::ORDER_NOTE;
use futures::TryStreamExt;
use serde_json::json;

use crate::commands::backup::target::TargetArgument;
use crate::commands::export::NAMES_IN_MEMORY;
use crate::commands::export::record::Record;
use crate::commands::pin::{failure, open_import};
use crate::connection::ConnectionArguments;
use crate::exit::{Exit, Failure};
use crate::file_failure::file_failure;
use crate::output::Output;
use crate::progress::Progress;
use crate::size;

pub(super) async fn run(
    target: &TargetArgument,
    id: Option<&str>,
    root: &Cid,
    is_recursive: bool,
    connection: &ConnectionArguments,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let vertex = PinRoot::for_cid(root).vertex();
    let (repository, _) = target.open(output)?;
    let client = connection.connect().await?;
    let backups = candidates(&repository, id, output).await.map_err(|error| target.failure(&error))?;
    let mut pins = newest_pins(target, &repository, &backups, root).await?;
    let mut is_direct = pins.iter().all(|(_, options)| options.extent == PinExtent::Direct);
    if is_direct && (is_recursive || pins.is_empty()) {
        pins.push((root.clone(), PinOptions::default()));
        is_direct = false;
    } else if is_direct && root.codec() != Codec::RAW {
        output.warn("the root had only direct pins, so only its own block is restored; --recursive restores the graph");
    }
    // A raw block has no links, so a direct pin gets its block alone.
    let copied = if is_direct { Cid::v1(Codec::RAW, vertex.multihash) } else { root.clone() };
    let blocks = repository.blocks().await.map_err(|error| target.failure(&error))?;

    let keeping = open_import(&client).await.map_err(|error| failure(&error))?;
    let restoring = async {
        let written = copy(blocks, copied, &client, output).await?;
        for (root, options) in &pins {
            keeping.pin(vec![root.clone()], options).try_next().await.map_err(|error| failure(&error))?;
        }
        Ok::<_, Failure>(written)
    };
    let written = restoring.await;
    keeping.end().await;
    client.close().await;
    let Written { created, present, bytes } = written?;
    let blocks = created + present;
    output.line(
        format_args!("{root}  restored"),
        || json!({ "cid": root.to_string(), "blocks": blocks, "created": created, "bytes": bytes, "pins": pins.len() }),
    )?;
    let bytes = size::human(bytes);
    output.remark(format_args!("{bytes} in {blocks} blocks: {created} created, {present} already present"));
    Ok(Exit::Done)
}

/// The backup `id`, or all readable backups.
async fn candidates(repository: &Repository, id: Option<&str>, output: &Output) -> Result<Vec<Backup>, BackupError> {
    if id.is_some() {
        return Ok(vec![repository.find(id).await?]);
    }
    let listing = repository.list().await?;
    listing.unreadable.iter().for_each(|(_, error)| output.warn(error));
    if listing.backups.is_empty() && listing.unreadable.is_empty() {
        Err(BackupError::Empty)
    } else {
        Ok(listing.backups)
    }
}

/// The pins of `root` in the last backup that has any.
async fn newest_pins(
    target: &TargetArgument,
    repository: &Repository,
    backups: &[Backup],
    root: &Cid,
) -> Result<Vec<(Cid, PinOptions)>, Failure> {
    let (mut pins, vertex) = (Vec::new(), PinRoot::for_cid(root).vertex());
    for backup in backups.iter().rev() {
        let mut pages = repository.catalog(backup);
        while let Some(page) = pages.try_next().await.map_err(|error| target.failure(&error))? {
            let found = page.pins().map_err(|error| Failure::failed("reading the catalog of a backup", &error))?;
            pins.extend(found.into_iter().filter(|pin| pin.root.vertex() == vertex).map(|pin| request_of(&pin, root)));
        }
        if !pins.is_empty() {
            break;
        }
    }
    Ok(pins)
}

fn request_of(pin: &DumpedPin, asked: &Cid) -> (Cid, PinOptions) {
    let extent = if pin.mode == PinMode::Direct { PinExtent::Direct } else { PinExtent::Recursive };
    let meta = pin.notes.as_map().iter().filter(|(key, _)| key.as_str() != ORDER_NOTE);
    let mut options = PinOptions::new(extent).named(pin.name.as_str());
    options.is_exact = pin.root != PinRoot::any(pin.root.vertex());
    let root = if pin.root.is_stand_in() { asked.clone() } else { pin.root.cid() };
    (root, meta.fold(options, |options, (key, value)| options.with_meta(key.as_str(), value.as_str())))
}

async fn copy(blocks: Arc<dyn BlockAccess>, root: Cid, client: &Client, output: &Output) -> Result<Written, Failure> {
    let attempt = format!("restoring {root}");
    let (writer, reader) = tokio::io::duplex(PIPE_BYTES);
    let options = CarOptions { block_bytes_max: BLOCK_BYTES_MAX as usize, ..CarOptions::default() };
    let (mut record, progress) = (Record::new(NAMES_IN_MEMORY), Progress::new(None, output.format()));
    let show = |done| progress.show(done);
    let (exported, imported) = tokio::join!(
        export_large(blocks, vec![root], writer, &mut record, &|_| ()),
        import(client, reader, options, &show)
    );
    progress.finish();
    match exported {
        // A failed import closes the pipe.
        Ok(_) | Err(ExportError::Write(_)) => Ok(imported.map_err(|error| file_failure(&attempt, &error))?.written),
        Err(error) => Err(file_failure(&attempt, &error)
            .hint("`blockraft backup ls TARGET --id ID` lists the roots of a backup; `backup verify` finds damage")),
    }
}

const PIPE_BYTES: usize = 1 << 20;
