//! `blockraft get`.

mod content;

use std::collections::BTreeMap;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use blockraft_blocks::{Cid, Codec};
use blockraft_client::{Client, Consistency, GetError};
use blockraft_files::disk::{Existing, Unfinished};
use blockraft_graph::node::UnixFsNode;
use blockraft_graph::path::ContentPath;
use blockraft_input::shown::escaped;
use clap::Args;
use futures::StreamExt;
use serde_json::{Value, json};

use crate::connection::{ConnectionArguments, ConsistencyArgument, parse_cid, parse_path};
use crate::exit::{Exit, Failure, causes, of_unavailable};
use crate::interrupt::interruptible;
use crate::output::{Format, Output};
use crate::reach::Reach;
use crate::typed;

/// Get blocks, or write a file or folder to the disk.
///
/// A CID alone means the bytes of the block; several blocks are written one after the other. A path, such as CID/name,
/// CID/, /ipfs/CID or ipfs://CID, means the file or folder there.
///
/// Every block is verified. Without --continue, a file or folder appears only when all blocks were fetched. For blocks, a
/// pipe, a device or a link's target receives the bytes as they arrive.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct GetArguments {
    /// Paths of files or directories (CID/ or CID/name), or bare CIDs of single blocks
    #[arg(value_name = "CID", required = true, value_parser = parse_wanted)]
    wanted: Vec<Wanted>,
    /// The output path, or `-` for standard output. By default, blocks go to standard output, and files and directories
    /// are named after the last component of their path
    #[arg(short, long, visible_alias = "out", value_name = "FILE", value_parser = typed::path())]
    output: Option<PathBuf>,
    /// Overwrite an existing file when downloading a path. Single blocks always overwrite the output file
    #[arg(short, long)]
    force: bool,
    /// Resume the download of a path: write in place, and keep partial output after a failure. With --force, also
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

/// An argument of the command.
#[derive(Clone, Debug)]
enum Wanted {
    /// The bytes of a block.
    Block(Cid),
    /// A file or folder.
    Content(ContentPath),
}

fn parse_wanted(text: &str) -> Result<Wanted, String> {
    if text.contains('/') { parse_path(text).map(Wanted::Content) } else { parse_cid(text).map(Wanted::Block) }
}

pub(crate) async fn run(arguments: GetArguments, output: &mut Output) -> Result<Exit, Failure> {
    let (mut cids, mut paths) = (Vec::new(), Vec::new());
    for wanted in &arguments.wanted {
        match wanted {
            Wanted::Block(cid) => cids.push(cid.clone()),
            Wanted::Content(path) => paths.push(path.clone()),
        }
    }
    let to = arguments.output.as_deref();
    if arguments.resumes && (!cids.is_empty() || to == Some(Path::new("-"))) {
        return Err(Failure::usage("--continue only resumes downloads of files and directories on the disk")
            .hint("write CID/ --output PATH"));
    }
    match (cids.is_empty(), paths.is_empty()) {
        (_, true) => {
            let blocks = Blocks { cids: &cids, consistency: arguments.consistency.get(), warns_of_roots: true };
            get_blocks(&blocks, to, &arguments.connection, output).await
        }
        (true, false) => get_content(paths, to, &arguments, output).await,
        (false, false) => {
            let hint = "a bare CID means one block; write CID/ for the whole file or directory";
            Err(Failure::usage("one command can't get both blocks and paths").hint(hint))
        }
    }
}

async fn get_content(
    paths: Vec<ContentPath>,
    to: Option<&Path>,
    arguments: &GetArguments,
    output: &mut Output,
) -> Result<Exit, Failure> {
    if to.is_some() && 1 < paths.len() {
        return Err(Failure::usage("--output can't be used with several paths"));
    }
    if arguments.force || arguments.resumes {
        refuse_equal_names(&paths)?;
    }
    let to_stdout = to == Some(Path::new("-"));
    if to_stdout && output.format() == Format::Json {
        return Err(Failure::usage(
            "--json needs another --output: JSON and file data can't both go to standard output",
        ));
    }
    let client = arguments.connection.connect().await?;
    let access = arguments.consistency.access(&client);
    let existing = if arguments.force { Existing::Replaced } else { Existing::Kept };
    let getting = async {
        let mut exit = Exit::Done;
        for path in paths {
            let got = match to {
                Some(_) if to_stdout => content::print(&access, path, output).await,
                to => content::write(&access, path, to, existing, arguments.resumes, output).await,
            };
            if let Err(failure) = got {
                exit = exit.max(output.skip(failure)?);
            }
        }
        Ok(exit)
    };
    // Standard output needs no cleaning up, and a full pipe would delay the signal.
    let exit = if to_stdout { getting.await? } else { interruptible(getting).await? };
    client.close().await;
    Ok(exit)
}

/// Refuses paths of which one would replace the other on the disk.
fn refuse_equal_names(paths: &[ContentPath]) -> Result<(), Failure> {
    let mut names = BTreeMap::new();
    for path in paths {
        if let Some(other) = names.insert(content::last_name(path), path).filter(|other| *other != path) {
            let message = format!("{} and {} would get the same name", escaped(other), escaped(path));
            return Err(Failure::usage(message).hint("get them one by one, with --output"));
        }
    }
    Ok(())
}

/// Writes blocks to a file, by default to standard output.
pub(super) async fn get_blocks(
    blocks: &Blocks<'_>,
    to: Option<&Path>,
    connection: &ConnectionArguments,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let path = to.unwrap_or(Path::new("-"));
    let to_stdout = path == Path::new("-");
    if to_stdout && output.format() == Format::Json {
        return Err(Failure::usage("--json needs --output FILE: JSON and block data can't both go to standard output"));
    }
    let client = connection.connect().await?;
    let exit = if to_stdout {
        let mut printed = |bytes: &[u8], output: &mut Output| output.bytes(bytes);
        write_all(&client, blocks, output, &mut printed).await?
    } else {
        match target(path)? {
            Target::File => {
                interruptible(write_file(&client, blocks, path, Some(Unfinished::beside(path)), output)).await?
            }
            Target::InPlace => write_file(&client, blocks, path, None, output).await?,
        }
    };
    client.close().await;
    Ok(exit)
}

/// The blocks to get.
pub(super) struct Blocks<'a> {
    pub(super) cids: &'a [Cid],
    pub(super) consistency: Consistency,
    /// Whether the user may have meant the files or directories with these roots.
    pub(super) warns_of_roots: bool,
}

type Sink<'a> = dyn FnMut(&[u8], &mut Output) -> Result<(), Failure> + 'a;

async fn write_file(
    client: &Client,
    blocks: &Blocks<'_>,
    path: &Path,
    unfinished: Option<Unfinished>,
    output: &mut Output,
) -> Result<Exit, Failure> {
    let failed = |error: io::Error| Failure::failed(format_args!("writing {}", escaped(path.display())), &error);
    // A file behind a link keeps its bytes until the first block has arrived.
    let mut open = OpenOptions::new();
    let open = open.write(true).create(true).truncate(unfinished.is_some());
    let mut file = open.open(unfinished.as_ref().map_or(path, Unfinished::path)).map_err(failed)?;
    let mut holds_old_bytes = unfinished.is_none() && file.metadata().map_err(failed)?.is_file();
    let mut written = |bytes: &[u8], _: &mut Output| {
        if std::mem::take(&mut holds_old_bytes) {
            file.set_len(0).map_err(failed)?;
        }
        file.write_all(bytes).map_err(failed)
    };
    let exit = write_all(client, blocks, output, &mut written).await?;
    if let (Some(unfinished), Exit::Done) = (&unfinished, exit) {
        std::fs::rename(unfinished.path(), path).map_err(failed)?;
    }
    Ok(exit)
}

/// How the output file is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Target {
    /// A new file replaces the name once complete.
    File,
    /// The name is a device, a pipe or a link and stays one: blocks are written into it as they arrive.
    InPlace,
}

fn target(path: &Path) -> Result<Target, Failure> {
    match std::fs::symlink_metadata(path) {
        Ok(found) if found.is_dir() => {
            Err(Failure::usage(format!("writing {}: it is a folder", escaped(path.display())))
                .hint("name a file in it"))
        }
        Ok(found) if !found.is_file() => Ok(Target::InPlace),
        // If the metadata can't be read, creating the file reports the cause.
        Ok(_) | Err(_) => Ok(Target::File),
    }
}

async fn write_all(
    client: &Client,
    blocks: &Blocks<'_>,
    output: &mut Output,
    sink: &mut Sink<'_>,
) -> Result<Exit, Failure> {
    let Blocks { cids, consistency, warns_of_roots } = *blocks;
    let reach = Reach::default();
    let getting = reach.while_there(cids).map(|cid| async move { (cid, client.get(cid, consistency).await) });
    let mut getting = std::pin::pin!(getting.buffered(BLOCKS_AHEAD));
    let (mut exit, mut file_root) = (Exit::Done, None);
    while let Some((cid, got)) = getting.next().await {
        let (ended, error) = match got {
            Ok(Some(block)) => {
                // After a missing block, further bytes would be at a wrong offset.
                if exit == Exit::Done {
                    sink(block.bytes(), output)?;
                }
                if file_root.is_none() && cid.codec() == Codec::DAG_PB && UnixFsNode::read(cid, block.bytes()).is_ok() {
                    file_root = Some(cid);
                }
                print(output, cid, Some(block.bytes().len()), None)?;
                continue;
            }
            Ok(None) => (Exit::Absent, "absent".to_owned()),
            Err(GetError::Unavailable(unavailable)) => {
                output.note_cause(&unavailable);
                (of_unavailable(&unavailable), unavailable.to_string())
            }
            Err(error) => (Exit::Failed, causes(&error)),
        };
        reach.heard(ended);
        output.complain(format_args!("getting {cid}: {error}"));
        print(output, cid, None, (ended != Exit::Absent).then_some(error))?;
        exit = exit.max(ended);
    }
    reach.report(cids.len(), output);
    if let Some(cid) = file_root.filter(|_| warns_of_roots) {
        output.warn(format_args!(
            "a bare CID gets only the root block, not the content of the file or directory.\n  \
             To download the content, add a slash: blockraft get {cid}/\n  \
             To get the block without this warning: blockraft block get {cid}"
        ));
    }
    Ok(exit)
}

fn print(output: &mut Output, cid: &Cid, bytes: Option<usize>, error: Option<String>) -> Result<(), Failure> {
    match output.format() {
        Format::Text => Ok(()),
        Format::Json => output.line("", || -> Value {
            json!({ "cid": cid.to_string(), "present": error.is_none().then_some(bytes.is_some()), "bytes": bytes, "error": error })
        }),
    }
}

/// How many blocks are fetched at once.
const BLOCKS_AHEAD: usize = 8;

const AFTER_HELP: &str = "\
Unlike `ipfs get`, a bare CID fetches only that one block. To download a whole
file or directory, add a slash (CID/). To print a file, use `blockraft cat CID`.
For raw blocks, prefer `blockraft block get CID`.

Examples:
  blockraft get bafybei…/ --output movie.mkv    a whole file
  blockraft get bafybei…/photos/may             a directory, saved as ./may
  blockraft get ipfs://bafybei… --output site
  blockraft get --continue bafybei…/data        a resumable download

JSON for blocks, with --output FILE: {\"cid\", \"present\", \"bytes\", \"error\"}
JSON for paths: {\"path\", \"output\", \"files\", \"bytes\"}
Exit code 3: at least one block is missing, or the path does not exist.";
