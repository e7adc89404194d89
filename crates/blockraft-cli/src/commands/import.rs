//! `blockraft import`.

mod rootless;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use blockraft_blocks::{Cid, CidTarget};
use blockraft_client::Client;
use blockraft_files::dag::car::{CarError, CarOptions, CarProblem};
use blockraft_files::dag::links::LinksLimits;
use blockraft_files::{ImportError, ImportSummary, MissingBlockSearchError, MissingBlockSearchLimits, import, missing};
use blockraft_input::escape::escaped;
use clap::{ArgGroup, Args};
use serde_json::json;
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::commands::full_disks;
use crate::commands::reference::{parse_name, warn_of_redirects};
use crate::commands::status::responses::has_lost_blocks;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError, causes};
use crate::file_failure::file_failure;
use crate::import_session::ImportSession;
use crate::kubo_keys::KuboKeys;
use crate::migration;
use crate::migration::block_copier::{BlockCopier, MigrationRunMode};
use crate::migration::credentials::KuboCredentials;
use crate::migration::not_migrated::{self, KeyMigrationReporting};
use crate::output::Output;
use crate::progress::TransferProgress;
use crate::{size, value_parsers, versions};

/// Put the blocks of CAR files, of standard input or of a Kubo, and print the roots.
///
/// Every block is verified. The first 16 roots of a file are put last: an import that breaks off before adds none of them. After the last file, the graphs below the roots are searched for missing blocks, and whole graphs are pinned. After a failure, repeat
/// the command: the cluster already has most blocks, and only the others are sent.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, group = ArgGroup::new("kubo").args(["from", "keys"]).multiple(true))]
pub(crate) struct ImportArguments {
    /// The CAR files. Reads standard input if you give `-` or no file
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Migrate from Kubo. An RPC address, such as http://127.0.0.1:5001, migrates all pins and MFS (`ipfs files`). A
    /// repository path, such as ~/.ipfs, copies all blocks under one pin
    #[arg(long, value_name = "SOURCE", conflicts_with_all = ["files", "no_pin", "reference"])]
    from: Vec<String>,
    #[command(flatten)]
    credentials: KuboCredentials,
    /// Migrate the pins of an IPFS Cluster instead, from the output of `ipfs-cluster-service state export` (`-` for
    /// standard input). Repeat --from for each of its Kubo nodes
    #[arg(long, value_name = "FILE", requires = "from", conflicts_with_all = ["files", "no_pin", "reference", "keep"], value_parser = value_parsers::path())]
    pinset: Option<PathBuf>,
    #[command(flatten)]
    keys: KuboKeys,
    /// With --from or --keys: change nothing, and list what would not be migrated
    #[arg(long, requires = "kubo", conflicts_with_all = ["files", "no_pin", "reference", "keep"])]
    dry_run: bool,
    /// The maximum block size to accept. Nodes also enforce their own limit
    #[arg(long, value_name = "SIZE", default_value = "2MiB", value_parser = size::parse)]
    block_max: u64,
    /// Do not pin the roots, so garbage collection may delete the imported blocks
    #[arg(long)]
    no_pin: bool,
    /// Point the reference NAME at the root once the DAG is stored and pinned. Requires exactly one root
    #[arg(long = "ref", value_name = "NAME", value_parser = parse_name, conflicts_with = "no_pin")]
    reference: Option<String>,
    /// From now on, keep the last N versions of the reference pinned, and unpin older ones
    #[arg(long, value_name = "N", requires = "reference", conflicts_with_all = ["from", "no_pin"], value_parser = versions::number(1))]
    keep: Option<u8>,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: ImportArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let connection = arguments.connection.clone();
    full_disks::explain(upload(arguments, output).await, &connection, output).await
}

async fn upload(arguments: ImportArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    if !arguments.from.is_empty() || arguments.keys.repository().is_some() {
        let moved = Box::pin(take_over(&client, &arguments, output)).await;
        client.close().await;
        return moved;
    }
    let session = if arguments.no_pin {
        None
    } else {
        Some(ImportSession::begin(&client, arguments.reference.clone(), arguments.keep).await?)
    };
    let mut whole = Vec::new();
    let mut imported = import_all(&client, &arguments, &mut whole, output).await;
    if let Some(mut session) = session {
        if !matches!(imported, Ok(CliExitCode::Done)) {
            session.leave_reference(output);
        }
        // Pin the roots of the CAR files imported so far, even if a later file failed.
        let pinned = session.pin(&whole, output).await;
        imported = imported.map(|exit| exit.max(pinned));
    }
    if let (Some(_), [root], Ok(CliExitCode::Done)) = (&arguments.reference, &whole[..], &imported) {
        warn_of_redirects(&client, root, output).await;
    }
    client.close().await;
    imported
}

/// Migrates from Kubo: first the keys, then blocks and pins.
async fn take_over(
    client: &Client,
    arguments: &ImportArguments,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let ImportArguments { from, pinset, keys, connection, .. } = arguments;
    let from = &arguments.credentials.add_to(from)?;
    let effect = if arguments.dry_run { MigrationRunMode::DryRun } else { MigrationRunMode::Move };
    // If the keys come from a Kubo repository, report its restrictions and migrate its denylists now. Skip this if
    // --from names the same repository, because its migration does both later.
    if let Some(repository) = keys.repository().filter(|path| from.iter().all(|from| Path::new(from) != *path)) {
        not_migrated::of_restrictions(repository, output);
        Box::pin(migration::denylists::migrate(client, effect, repository, output)).await?;
    }
    let exit = keys.bring(effect, client, connection, output).await?;
    if from.is_empty() {
        return Ok(exit);
    }
    let block_max = usize::try_from(arguments.block_max).unwrap_or(usize::MAX);
    let copier = BlockCopier::new(client, effect, block_max, output.format());
    let keys = if keys.repository().is_some() && from.len() == 1 {
        KeyMigrationReporting::Reported
    } else {
        KeyMigrationReporting::Unreported
    };
    let exit = exit.max(migration::run(&copier, from, pinset.as_deref(), keys, output).await?);
    if has_lost_blocks(client).await {
        output.warn("a member has blocks without a good copy: keep the source, and run `blockraft scrub`");
    }
    if effect == MigrationRunMode::DryRun {
        output.remark("Not checked: the nodes' free space, block size limit and versions.");
    }
    Ok(exit)
}

/// A CAR file whose blocks have been stored in the cluster.
struct ImportedFile<'a> {
    path: &'a Path,
    imported: ImportSummary,
    /// If the CAR file has no roots, the CID of its first block, used to check whether the file is part of a pinned
    /// DAG.
    sample: Option<Cid>,
}

/// Imports the files in order, and adds the roots of complete DAGs to `whole`. A DAG may be split across the files.
async fn import_all(
    client: &Client,
    arguments: &ImportArguments,
    whole: &mut Vec<Cid>,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let options = CarOptions {
        block_bytes_max: usize::try_from(arguments.block_max).unwrap_or(usize::MAX),
        ..CarOptions::default()
    };
    let stdin = [PathBuf::from("-")];
    let files = if arguments.files.is_empty() { &stdin } else { arguments.files.as_slice() };
    let mut parts = Vec::new();
    let mut exit = CliExitCode::Done;
    let put_all = async {
        for path in files {
            match put(client, path, options, output).await {
                Ok(part) => parts.push(part),
                Err(failure) => exit = exit.max(output.skip(failure)?),
            }
        }
        Ok::<_, CommandError>(())
    };
    let put_all = put_all.await;
    for ImportedFile { path, imported, .. } in &parts {
        exit = exit.max(report(client, arguments, path, imported, whole, output).await?);
        if exit == CliExitCode::Unreachable {
            return put_all.map(|()| exit);
        }
    }
    keep_distinct(whole);
    parts.retain(|part| part.imported.roots.is_empty() && !arguments.no_pin);
    let samples: Vec<_> = parts.iter().map(|part| (part.path, part.sample.as_ref())).collect();
    let checked = rootless::check(client, &samples, whole, output).await;
    put_all.map(|()| exit.max(checked))
}

/// Removes duplicate roots, and removes the empty identity CID if there is any other root. Each part of a split CAR
/// file either repeats the root or has that CID as a placeholder.
fn keep_distinct(roots: &mut Vec<Cid>) {
    let is_placeholder = |root: &Cid| matches!(root.target(), CidTarget::Inline(bytes) if bytes.is_empty());
    let has_real = !roots.iter().all(is_placeholder);
    let mut seen = BTreeSet::new();
    roots.retain(|root| !(has_real && is_placeholder(root)) && seen.insert(root.clone()));
}

async fn put<'a>(
    client: &Client,
    path: &'a Path,
    options: CarOptions,
    output: &Output,
) -> Result<ImportedFile<'a>, CommandError> {
    let attempt = format!("importing {}", escaped(path.display()));
    let failed = |error| CommandError::failed(&attempt, &error);
    let (mut file, bytes): (Box<dyn AsyncRead + Send + Unpin>, _) = if path == Path::new("-") {
        (Box::new(tokio::io::stdin()), None)
    } else {
        let file = tokio::fs::File::open(path).await.map_err(failed)?;
        let bytes = file.metadata().await.map_err(failed)?.len();
        (Box::new(file), Some(bytes))
    };
    let mut front = Vec::new();
    let sample = rootless::sample(&mut file, options, &mut front).await.map_err(failed)?;
    let progress = TransferProgress::new(bytes, output.format());
    let imported = import(client, front.as_slice().chain(file), options, &|done| progress.show(done)).await;
    progress.finish();
    let imported = imported.map_err(|error| {
        let failure = file_failure(&attempt, &error);
        match error {
            ImportError::Car(CarError { offset, problem: CarProblem::EmptySection }) => {
                failure.hint(format!("`head -c {offset} FILE | blockraft import` leaves out the padding of a CARv1"))
            }
            ImportError::Car(CarError { problem: CarProblem::SectionTooLong { .. }, .. }) => {
                failure.hint("--block-max raises the limit, here and for `blockraft serve`")
            }
            _ => failure,
        }
    })?;
    Ok(ImportedFile { path, imported, sample })
}

/// Prints a CAR file's roots, and reports the blocks missing from their DAGs. Before printing, it adds each root that
/// should be pinned to `whole`: those whose DAG is complete, or too large to check.
async fn report(
    client: &Client,
    arguments: &ImportArguments,
    path: &Path,
    imported: &ImportSummary,
    whole: &mut Vec<Cid>,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let ImportSummary { roots, written } = imported;
    let source = path.display().to_string();
    let limits = if arguments.no_pin {
        MissingBlockSearchLimits { links: LinksLimits::NONE, ..MissingBlockSearchLimits::default() }
    } else {
        MissingBlockSearchLimits { blocks_max: SEARCHED_BEFORE_PIN_MAX, ..MissingBlockSearchLimits::default() }
    };
    let searched = missing(client, roots, limits).await;
    let has_faulty_root = match &searched {
        Ok(found) => !found.missing.is_empty(),
        Err(error) => matches!(error, MissingBlockSearchError::Links { .. }),
    };
    if has_faulty_root && roots.len() > 1 && !arguments.no_pin {
        add_whole_roots(client, roots, limits, whole, output).await?;
    }
    let (missing, error, exit) = match searched {
        Ok(found) if found.missing.is_empty() => {
            whole.extend(roots.iter().cloned());
            (Some(found.missing), None, CliExitCode::Done)
        }
        Ok(found) => (Some(found.missing), None, CliExitCode::Absent),
        // The DAG is too large to check here, so pin it anyway: pinning checks DAGs of any size, and reports the
        // missing blocks.
        Err(MissingBlockSearchError::TooLarge { blocks_max }) if !arguments.no_pin => {
            let source = escaped(&source);
            output.remark(format_args!(
                "{source}: more than {blocks_max} blocks, so missing blocks are only detected while pinning"
            ));
            whole.extend(roots.iter().cloned());
            (None, None, CliExitCode::Done)
        }
        Err(error) => {
            let failure = file_failure(format_args!("looking for missing blocks of {}", escaped(&source)), &error);
            output.complain_of(&failure);
            (None, Some(failure.message), failure.exit)
        }
    };
    if let Some([first, ..]) = missing.as_deref() {
        let count = missing.as_ref().map_or(0, Vec::len);
        let least = if count == MissingBlockSearchLimits::default().missing_max { "at least " } else { "" };
        output.complain(format_args!(
            "{}: all its blocks were put, but the DAG lacks {least}{count} more, such as {first}",
            escaped(&source)
        ));
    }
    let texts = |cids: &[Cid]| cids.iter().map(Cid::to_string).collect::<Vec<_>>();
    let object = || {
        json!({
            "source": source, "roots": texts(roots), "blocks": written.blocks(), "created": written.created,
            "bytes": written.bytes, "missing": missing.as_deref().map(texts), "error": error,
        })
    };
    match output.format() {
        crate::output::OutputFormat::Json => output.line("", object)?,
        crate::output::OutputFormat::Text => {
            for root in roots {
                output.line(format_args!("{root}  {}", escaped(&source)), || json!(null))?;
            }
        }
    }
    let created = written.created;
    let present = written.present;
    output.remark(format_args!(
        "{} in {} blocks: {created} created, {present} already present",
        size::human(written.bytes),
        written.blocks()
    ));
    Ok(exit)
}

/// Searches each root's DAG separately for missing blocks, adds the roots that can be pinned to `whole`, and reports
/// the roots that can't.
async fn add_whole_roots(
    client: &Client,
    roots: &[Cid],
    limits: MissingBlockSearchLimits,
    whole: &mut Vec<Cid>,
    output: &Output,
) -> Result<(), CommandError> {
    for root in roots {
        match missing(client, std::slice::from_ref(root), MissingBlockSearchLimits { missing_max: 1, ..limits }).await {
            Ok(found) => match found.missing.first() {
                None => whole.push(root.clone()),
                Some(first) => output.complain(format_args!("{root} isn't pinned: its DAG lacks {first}")),
            },
            Err(MissingBlockSearchError::TooLarge { .. }) => whole.push(root.clone()),
            Err(error @ MissingBlockSearchError::Links { .. }) => {
                output.complain(format_args!("{root} isn't pinned: {}", causes(&error)));
            }
            Err(error) => return Err(file_failure(format_args!("looking for missing blocks of {root}"), &error)),
        }
    }
    Ok(())
}

/// The maximum number of blocks, not counting raw leaves, that the check for missing blocks visits before pinning. This
/// limits memory use.
const SEARCHED_BEFORE_PIN_MAX: usize = 1 << 18;

const AFTER_HELP: &str = "\
Import CAR files:
  blockraft import site.car
  ipfs dag export bafybei… | blockraft import
  blockraft import --ref site site.car
  blockraft import part1.car part2.car            one DAG split across files

Migrate from Kubo or IPFS Cluster:
  blockraft import --from http://127.0.0.1:5001   pins, their blocks, and MFS
  blockraft import --from ~/.ipfs                 all blocks, under one pin
  blockraft import --pinset pins.json --from http://kubo1:5001 --from http://kubo2:5001

A migration does not change Kubo's data. After a failure, run the command again:
it skips the blocks and pins that the cluster already has. Pins and their names
can only be read from a running Kubo. The blocks of a repository on disk get one
pin, named kubo-repository. Pin each root with `blockraft pin add CID`, then
remove that pin. Blocks over the size limit are listed and skipped, and the exit
code is then 1.

Kubo's credentials are sent unencrypted. A URL with percent-encoded
`USER:PASSWORD@` or `TOKEN@` before its host uses those instead of the file's.
MFS needs the `admin` credentials.
A path that conflicts with the cluster's MFS is skipped, with exit code 1.

A pin that the cluster already has keeps its creation time, and gets the later
expiry. It fails if the source has new metadata, so remove it first. At the end,
the command compares both sides, and exits with 1 if the cluster lacks a pin.
Pins that only the cluster has, or with another expiry, are only reported.

With a repository in --from or --keys, the command first stores each of Kubo's
*.deny files as http_denylist.kubo-NAME. That needs the `admin` credentials.

--pinset also reads the output of `ipfs pin ls --stream --names --enc=json` and
`ipfs pin remote ls --enc=json`. A pin fails if its name is reserved or exceeds
255 bytes, or if it has too much metadata. Nothing is truncated.

--keys reports each key as `stored`, `present`, `would be stored` or, with exit
code 1, `stays behind`. --peer-id needs a response from every member. The chosen
member keeps its old key as former-PEER_ID, and continues to publish its name.

Prints `CID  file` for each root.
Exit code 3: all blocks in the files were stored, but a DAG is incomplete.
Complete DAGs are still pinned, and the reference is not changed.

JSON for each file: {\"source\", \"roots\", \"blocks\", \"created\", \"bytes\", \"missing\",
  \"error\"}. For DAGs of more than 262144 blocks, not counting raw leaves,
  missing blocks are only detected by pinning: \"missing\" is null, so check the
  exit code.
JSON for each pin of a running Kubo: {\"cid\", \"type\", \"name\", \"outcome\": \"pinned\"
  | \"present\" | \"skipped\" | \"failed\", \"error\"}
JSON totals, at the end of a migration: {\"source\", \"blocks\", \"bytes\", \"present\",
  \"left_out\"}. A running Kubo adds \"pinned\" and \"failed\" and, unless they are 0,
  \"skipped\", \"paths_left\" (MFS paths not migrated), and the pin counts of the
  final comparison: \"lacking\", \"only_in_cluster\" and \"other_expiry\".
A repository adds \"pin\", the root of its pin, unless it has no blocks.
In a dry run, each object has \"dry_run\": true.";
