//! `blockraft get`.

mod content;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use blockraft_blocks::{Cid, Codec};
use blockraft_client::{Client, Consistency, GetError};
use blockraft_files::dag::path::ContentPath;
use blockraft_files::disk::{DownloadTarget, Existing, RestoreError};
use blockraft_input::escape::escaped;
use clap::Args;
use futures::StreamExt;
use serde_json::{Value, json};

use crate::connection::{ConnectionArguments, ConsistencyArgument, parse_path};
use crate::exit::{CliExitCode, CommandError, causes, of_unavailable};
use crate::interrupt::interruptible;
use crate::output::{Output, OutputFormat};
use crate::output_file::{self, OutputStream};
use crate::reachability::MemberReachability;
use crate::value_parsers;

/// Download a file or directory.
///
/// Every block is verified. Without --continue, a file or directory appears only when all blocks were fetched. A pipe or
/// a device receives the bytes as they arrive.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct GetArguments {
    /// The files or directories: a CID, CID/name, /ipfs/CID/name, ipfs://CID/name or a gateway URL
    #[arg(value_name = "CID", required = true, value_parser = parse_wanted)]
    wanted: Vec<GetTarget>,
    /// The output path, or `-` for standard output. By default, the file of a bare CID goes to standard output, and
    /// anything else is named after the last component of its path
    #[arg(short, long, visible_alias = "out", value_name = "FILE", value_parser = value_parsers::path())]
    output: Option<PathBuf>,
    /// Overwrite an existing file
    #[arg(short, long)]
    force: bool,
    /// Resume a download: write in place, and keep partial output after a failure. With --force, also
    /// overwrite files whose content differs.
    ///
    /// The output is complete only after exit code 0. Existing files are hashed, and a partial file resumes from its
    /// last byte. Extra files are left alone, and symbolic links are never followed. If one file fails, the others are
    /// still written.
    #[arg(short = 'c', long = "continue")]
    resumes: bool,
    #[command(flatten)]
    consistency: ConsistencyArgument,
    #[command(flatten)]
    connection: ConnectionArguments,
}

/// One CID or content path that the user asked to get.
#[derive(Clone, Debug)]
struct GetTarget {
    path: ContentPath,
    /// Whether the argument is a CID without any slash.
    is_bare: bool,
}

fn parse_wanted(text: &str) -> Result<GetTarget, String> {
    Ok(GetTarget { path: parse_path(text)?, is_bare: !text.contains('/') })
}

pub(crate) async fn run(arguments: GetArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let GetArguments { wanted, resumes, .. } = &arguments;
    let to = arguments.output.as_deref();
    let existing = output_file::existing(arguments.force);
    if *resumes && to == Some(Path::new("-")) {
        return Err(CommandError::usage("--continue only resumes downloads of files and directories on the disk")
            .hint("name a path with --output"));
    }
    // Fast path: if all arguments are bare CIDs and none is dag-pb, write the blocks as they are. Only a dag-pb block's
    // file content differs from its bytes.
    if !resumes && wanted.iter().all(|wanted| wanted.is_bare && wanted.path.root.codec() != Codec::DAG_PB) {
        let cids = Vec::from_iter(wanted.iter().map(|wanted| wanted.path.root.clone()));
        let blocks = RequestedBlocks { cids: &cids, consistency: arguments.consistency.get() };
        return get_blocks(&blocks, to, existing, &arguments.connection, output).await;
    }
    get_content(&arguments, existing, output).await
}

async fn get_content(
    arguments: &GetArguments,
    existing: Existing,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let GetArguments { wanted, resumes, .. } = arguments;
    let to = arguments.output.as_deref();
    if to.is_some() && wanted.len() > 1 {
        return Err(CommandError::usage("--output can't be used with several paths")
            .hint("get them one by one; to write several blocks to one file, use `blockraft block get`"));
    }
    if wanted.iter().any(|wanted| wanted.is_bare) && !wanted.iter().all(|wanted| wanted.is_bare) {
        return Err(CommandError::usage("one command can't get both bare CIDs and paths")
            .hint("write CID/ to save a file under its CID"));
    }
    if arguments.force || *resumes {
        refuse_equal_names(wanted.iter().map(|wanted| &wanted.path))?;
    }
    let mut stream = match to {
        Some(to) if !resumes => OutputStream::open(to, existing, output.format())?,
        Some(_) | None => None,
    };
    let client = arguments.connection.connect().await?;
    let access = arguments.consistency.access(&client);
    let mut exit = CliExitCode::Done;
    let mut saved = Vec::new();
    for GetTarget { path, is_bare } in wanted {
        let printing = async {
            // A bare CID of a file is written to standard output by default, so that a multi-block file behaves like a
            // single block.
            if *is_bare && to.is_none() && !resumes {
                if !content::is_file(&access, &path.root).await? {
                    return Ok(false);
                }
                stream = Some(OutputStream::stdout(output.format())?);
            }
            let Some(stream) = &mut stream else { return Ok(false) };
            // Print nothing more after a failure, because later files would appear at the wrong offset in the output.
            if exit == CliExitCode::Done {
                content::print(&access, path.clone(), stream, output).await?;
            }
            Ok::<_, CommandError>(true)
        };
        match printing.await {
            Ok(true) => {}
            Ok(false) => saved.push(path.clone()),
            Err(failure) => exit = exit.max(output.skip(failure)?),
        }
    }
    // Catch signals only while saving to disk. Output to a stream needs no cleanup, and a full pipe would delay the
    // handling of the signal.
    if !saved.is_empty() {
        let saving = async {
            for path in saved {
                if let Err(failure) = content::write(&access, path, to, existing, *resumes, output).await {
                    exit = exit.max(output.skip(failure)?);
                }
            }
            Ok(exit)
        };
        exit = interruptible(saving).await?;
    }
    client.close().await;
    Ok(exit)
}

/// Refuses paths that would overwrite each other on disk.
fn refuse_equal_names<'a>(paths: impl Iterator<Item = &'a ContentPath>) -> Result<(), CommandError> {
    let mut names = BTreeMap::new();
    for path in paths {
        if let Some(other) = names.insert(content::last_name(path), path).filter(|other| *other != path) {
            let message = format!("{} and {} would be saved under the same name", escaped(other), escaped(path));
            return Err(CommandError::usage(message).hint("get them one by one, with --output"));
        }
    }
    Ok(())
}

/// Writes blocks to a file, by default to standard output.
pub(super) async fn get_blocks(
    blocks: &RequestedBlocks<'_>,
    to: Option<&Path>,
    existing: Existing,
    connection: &ConnectionArguments,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let path = to.unwrap_or(Path::new("-"));
    let stream = OutputStream::open(path, existing, output.format())?;
    let client = connection.connect().await?;
    let exit = match stream {
        Some(mut stream) => {
            write_all(&client, blocks, output, &mut |bytes, output| stream.write(bytes, output)).await?
        }
        None => interruptible(write_file(&client, blocks, path, existing, output)).await?,
    };
    client.close().await;
    Ok(exit)
}

/// The blocks to get.
pub(super) struct RequestedBlocks<'a> {
    pub(super) cids: &'a [Cid],
    pub(super) consistency: Consistency,
}

type OutputCallback<'a> = dyn FnMut(&[u8], &mut Output) -> Result<(), CommandError> + 'a;

async fn write_file(
    client: &Client,
    blocks: &RequestedBlocks<'_>,
    path: &Path,
    existing: Existing,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let failed = |error: io::Error| output_file::unwritten(path, &error);
    let refused = |error: RestoreError| match error {
        RestoreError::DirectoryExists => {
            CommandError::usage(format!("writing {}: it is a directory", escaped(path.display())))
                .hint("name a file in it")
        }
        error => content::failure(path, path, &error),
    };
    let download = DownloadTarget::begin(path, existing).map_err(refused)?;
    let mut file = File::create_new(download.path()).map_err(failed)?;
    let exit = write_all(client, blocks, output, &mut |bytes, _| file.write_all(bytes).map_err(failed)).await?;
    if exit == CliExitCode::Done {
        download.finish().map_err(refused)?;
    }
    Ok(exit)
}

async fn write_all(
    client: &Client,
    blocks: &RequestedBlocks<'_>,
    output: &mut Output,
    sink: &mut OutputCallback<'_>,
) -> Result<CliExitCode, CommandError> {
    let RequestedBlocks { cids, consistency } = *blocks;
    let reachability = MemberReachability::default();
    let getting =
        reachability.while_reachable(cids).map(|cid| async move { (cid, client.get(cid, consistency).await) });
    let mut getting = std::pin::pin!(getting.buffered(BLOCKS_AHEAD));
    let mut exit = CliExitCode::Done;
    while let Some((cid, got)) = getting.next().await {
        let (ended, error) = match got {
            Ok(Some(block)) => {
                // Write nothing more after a missing block, because later blocks would appear at the wrong offset in
                // the output.
                if exit == CliExitCode::Done {
                    sink(block.bytes(), output)?;
                }
                print(output, cid, Some(block.bytes().len()), None)?;
                continue;
            }
            Ok(None) => (CliExitCode::Absent, "absent".to_owned()),
            Err(GetError::Unavailable(unavailable)) => {
                output.note_cause(&unavailable);
                (of_unavailable(&unavailable), unavailable.to_string())
            }
            Err(error) => (CliExitCode::Failed, causes(&error)),
        };
        reachability.heard(ended);
        output.complain(format_args!("getting {cid}: {error}"));
        print(output, cid, None, (ended != CliExitCode::Absent).then_some(error))?;
        exit = exit.max(ended);
    }
    reachability.report(cids.len(), output);
    Ok(exit)
}

fn print(output: &mut Output, cid: &Cid, bytes: Option<usize>, error: Option<String>) -> Result<(), CommandError> {
    match output.format() {
        OutputFormat::Text => Ok(()),
        OutputFormat::Json => output.line("", || -> Value {
            json!({ "cid": cid.to_string(), "present": error.is_none().then_some(bytes.is_some()), "bytes": bytes, "error": error })
        }),
    }
}

/// How many blocks are fetched at once.
const BLOCKS_AHEAD: usize = 8;

const AFTER_HELP: &str = "\
Examples:
  blockraft get bafybei… --output movie.mkv     a file
  blockraft get bafybei…/photos/may             a directory, saved as ./may
  blockraft get ipfs://bafybei… --output site
  blockraft get --continue bafybei…/data        a resumable download

Bare CIDs of other codecs than dag-pb, such as raw, are single blocks, and are
written one after the other. For the bytes of a dag-pb block, use
`blockraft block get CID`.

JSON: {\"path\", \"output\", \"files\", \"bytes\"}
JSON for single blocks, with --output FILE: {\"cid\", \"present\", \"bytes\", \"error\"}
Exit code 3: at least one block is missing, or the path does not exist.";
