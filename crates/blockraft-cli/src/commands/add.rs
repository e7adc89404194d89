//! `blockraft add`.

mod shape;
mod site;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf, absolute};

use blockraft_files::dag::metadata::Metadata;
use blockraft_files::disk::{AddPathError, FileCache, ReadPathError, insert_changed, insert_path, measure};
use blockraft_files::{
    AddedEntry, AddedTree, BlockAccess, BlockSink, DiscardingBlockAccess, EntryKind, TreeBuilder, TreeError,
    TreeOptions, add_file_with, write,
};
use blockraft_input::escape::escaped;
use bytes::Bytes;
use clap::Args;
use serde_json::json;

use crate::commands::add::shape::DagLayoutArguments;
use crate::commands::full_disks;
use crate::commands::pin::NAME_BYTES_MAX;
use crate::commands::pin::expiry::{self, Expiry};
use crate::commands::reference::parse_name;
use crate::commands::status::responses::has_lost_blocks;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError};
use crate::file_failure::file_failure;
use crate::import_session::ImportSession;
use crate::output::{Output, OutputFormat};
use crate::progress::TransferProgress;
use crate::{size, value_parsers, versions};

/// Add files, directories or standard input, with the same CIDs as `ipfs add --cid-version=1`.
///
/// The content is pinned, which protects it from garbage collection until the pin is removed. CIDs are printed once all
/// blocks are stored. After a failure, repeat the command: only the missing blocks are sent. Symbolic links are stored as
/// links.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct AddArguments {
    /// The files, directories and pipes; `-` or no path is standard input
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Accepted for compatibility with `ipfs add`; directories are always added recursively
    #[arg(short = 'r', long = "recursive")]
    _recursive: bool,
    /// Wrap all paths in a directory, which preserves their names
    #[arg(short, long)]
    wrap_with_directory: bool,
    /// Include files and directories whose names begin with a dot
    #[arg(short = 'H', long)]
    hidden: bool,
    /// Compute the CIDs, and store nothing
    #[arg(short = 'n', long)]
    only_hash: bool,
    /// Don't pin what is added, so that `gc` may remove it
    #[arg(long)]
    no_pin: bool,
    /// Name the pin. With several paths and no --wrap-with-directory, each gets a pin with this name
    #[arg(long, value_name = "NAME", value_parser = parse_pin_name, conflicts_with_all = WITHOUT_OWN_PIN)]
    pin_name: Option<String>,
    /// Let the pin expire at a date, or after a duration such as 30d, counted from the start of the command
    #[arg(long, value_name = "WHEN", value_parser = expiry::parse, conflicts_with_all = WITHOUT_OWN_PIN)]
    expires: Option<Expiry>,
    /// Point the reference NAME at the new CID, once everything is stored and pinned
    #[arg(long = "ref", value_name = "NAME", value_parser = parse_name, conflicts_with_all = ["only_hash", "no_pin"])]
    reference: Option<String>,
    /// From now on, the reference keeps its last N versions pinned, and releases older ones
    #[arg(long, value_name = "N", requires = "reference", conflicts_with_all = ["only_hash", "no_pin"], value_parser = versions::number(1))]
    keep: Option<u8>,
    /// Remember the CIDs of the files in FILE, and read only the files that changed since the last run with FILE.
    ///
    /// A file is skipped if its path, inode, size, modification time, change time and the options match a recent run,
    /// and the cluster still has its blocks. While a member reports blocks without a good copy, every file is read.
    /// Don't use a cache where content can change without new timestamps, as with memory-mapped databases or a file
    /// server whose clock is behind. FILE takes 35 bytes per block and about 80 per file, and is safe to delete.
    #[arg(long, value_name = "FILE", value_parser = value_parsers::path())]
    cache: Option<PathBuf>,
    /// Print only the last CID
    #[arg(short, long, visible_short_alias = 'Q', visible_alias = "quieter")]
    quiet: bool,
    #[command(flatten)]
    shape: DagLayoutArguments,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: AddArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let connection = arguments.connection.clone();
    full_disks::explain(upload(arguments, output).await, &connection, output).await
}

async fn upload(arguments: AddArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let paths = if arguments.paths.is_empty() { vec![PathBuf::from("-")] } else { arguments.paths.clone() };
    if arguments.reference.is_some() && paths.len() > 1 && !arguments.wrap_with_directory {
        return Err(CommandError::usage(
            "a reference points to a single CID: add --wrap-with-directory, or specify only one path",
        ));
    }
    value_parsers::check_stdin_once(&paths)?;
    let options = arguments.shape.options()?.wrap(arguments.wrap_with_directory).include_hidden(arguments.hidden);
    let bytes = total_bytes(&paths, options).await?;
    if bytes.is_none() && (arguments.shape.preserve_mode || arguments.shape.preserve_mtime) {
        output.warn("standard input and pipes have no mode or time to preserve; set them with --mode and --mtime");
    }
    let bytes = bytes.filter(|_| arguments.cache.is_none());
    let mut cache = match &arguments.cache {
        Some(path) => Some(open_cache(path, &paths, &arguments, output).await?),
        None => None,
    };
    let client = if arguments.only_hash { None } else { Some(arguments.connection.connect().await?) };
    if let (Some(client), Some(_)) = (&client, &cache)
        && has_lost_blocks(client).await
    {
        output.warn("a member has blocks without a good copy, so --cache is ignored and all files are read again");
        cache = None;
    }
    let access: &dyn BlockAccess = client.as_ref().map_or(&DiscardingBlockAccess, |client| client);
    let session = match &client {
        Some(client) if arguments.pin_name.is_some() || arguments.expires.is_some() => {
            let expires = arguments.expires.unwrap_or(Expiry::Never).resolve(client).await?;
            Some(ImportSession::begin_with(client, arguments.pin_name.clone().unwrap_or_default(), expires).await?)
        }
        Some(client) if !arguments.no_pin => {
            Some(ImportSession::begin(client, arguments.reference.clone(), arguments.keep).await?)
        }
        _ => None,
    };
    let progress = TransferProgress::new(bytes, output.format());
    let writing = async {
        if let Some(cache) = cache.as_mut().filter(|_| !arguments.only_hash) {
            cache.forget_missing(access).await?;
        }
        let cache = cache.as_mut();
        write(access, &|done| progress.show(done), |sink| add(sink, &paths, options, cache, &arguments)).await
    };
    let written = writing.await;
    progress.finish();
    let written = written.map_err(|error| file_failure("adding", &error));
    let (AddedTree { entries, roots, .. }, written) = match written.and_then(|(added, written)| Ok((added?, written))) {
        Ok(done) => done,
        Err(failure) => {
            if let Some(session) = session {
                session.abandon().await;
            }
            save_cache(cache, output).await;
            return Err(failure);
        }
    };
    // Pin before printing, because the reader of the output may close the pipe after the first line.
    let exit = match session {
        Some(session) => session.pin(&roots, output).await,
        None => CliExitCode::Done,
    };
    if let (Some(client), Some(_), CliExitCode::Done) = (&client, &arguments.reference, exit) {
        site::warn(client, &entries, output).await;
    }
    if let Some((files, bytes)) = cache.as_ref().map(FileCache::reused).filter(|_| !arguments.quiet) {
        output.remark(format_args!("Unchanged files: {files} ({})", size::human(bytes)));
    }
    save_cache(cache, output).await;
    print(&entries, &arguments, output)?;
    if let Some(client) = client {
        client.close().await;
        let created = written.created;
        let present = written.present;
        if written.blocks() > 1 && !arguments.quiet {
            let all = size::human(written.bytes);
            output.remark(format_args!(
                "{all} in {} blocks: {created} created, {present} already present",
                created + present
            ));
        }
    }
    Ok(exit)
}

async fn open_cache(
    cache: &Path,
    paths: &[PathBuf],
    arguments: &AddArguments,
    output: &Output,
) -> Result<FileCache, CommandError> {
    if cache == Path::new("-") || paths.iter().all(|path| path == Path::new("-")) {
        return Err(
            CommandError::usage("--cache doesn't work with standard input").hint("write --cache FILE DIRECTORY")
        );
    }
    let location = || Some(absolute(cache).ok()?.parent()?.canonicalize().ok()?.join(cache.file_name()?));
    let location = cache.canonicalize().ok().or_else(location).unwrap_or_default();
    let is_added =
        |below: &Path| arguments.hidden || below.iter().all(|name| !name.as_encoded_bytes().starts_with(b"."));
    let is_in_tree = |location: &Path| {
        paths.iter().flat_map(|path| path.canonicalize()).any(|path| location.strip_prefix(path).is_ok_and(is_added))
    };
    let hint = "put it in another directory";
    if is_in_tree(&location) {
        return Err(CommandError::usage("the cache would be added too, and change the CID").hint(hint));
    }
    if arguments.shape.preserve_mtime && location.parent().is_some_and(is_in_tree) {
        output.warn(format_args!("the cache changes its directory's time, and so the CID, in every run; {hint}"));
    }
    FileCache::open(cache).await.map_err(|error| {
        CommandError::failed(format_args!("opening {}", escaped(cache.display())), &error)
            .hint("give --cache a new file")
    })
}

async fn save_cache(cache: Option<FileCache>, output: &Output) {
    if let Some(cache) = cache
        && let Err(error) = cache.save().await
    {
        output.warn(format_args!("the cache wasn't saved, so the next run reads the changed files again: {error}"));
    }
}

/// Returns the total size in bytes of all files below `paths`, or `None` if one of them is standard input or a pipe.
async fn total_bytes(paths: &[PathBuf], options: TreeOptions) -> Result<Option<u64>, CommandError> {
    let mut total = Some(0);
    for path in paths {
        let bytes = if path == Path::new("-") { None } else { measure(path, options).await.map_err(unreadable)? };
        total = total.zip(bytes).map(|(total, bytes)| total + bytes);
    }
    Ok(total)
}

async fn add(
    sink: BlockSink,
    paths: &[PathBuf],
    options: TreeOptions,
    mut cache: Option<&mut FileCache>,
    arguments: &AddArguments,
) -> Result<AddedTree, CommandError> {
    let mut tree = TreeBuilder::new(&sink, options);
    let mut names = BTreeSet::new();
    for path in paths {
        let name = if path == Path::new("-") {
            let metadata = options.stored_metadata(Metadata::NONE);
            let file = add_file_with(&sink, tokio::io::stdin(), options.unixfs_options(), metadata).await;
            let file = file.map_err(|error| CommandError::failed("reading standard input", &error))?;
            // Standard input has no file name, so use its CID as the name, as Kubo does.
            let name = Bytes::from(file.cid.to_string());
            tree.insert_file(name.clone(), file).await.map_err(failure)?;
            name
        } else if let Some(cache) = &mut cache {
            insert_changed(&mut tree, path, cache).await.map_err(failure)?
        } else {
            insert_path(&mut tree, path).await.map_err(failure)?
        };
        if arguments.wrap_with_directory
            && let Some(name) = names.replace(name)
        {
            return Err(named_twice(&name));
        }
    }
    let added = tree.finish().await.map_err(failure)?;
    if arguments.reference.is_some() {
        site::refuse_link(&added.entries)?;
    }
    Ok(added)
}

fn failure(error: impl Into<AddPathError>) -> CommandError {
    match error.into() {
        AddPathError::Read(error) => unreadable(error),
        AddPathError::Tree(TreeError::Duplicate { path } | TreeError::FileAndDirectory { path }) => named_twice(&path),
        error => file_failure("adding", &error),
    }
}

fn unreadable(error: ReadPathError) -> CommandError {
    let failure = CommandError::failed(format_args!("adding {}", escaped(error.path.display())), &error.source);
    match error.source.kind() {
        io::ErrorKind::Unsupported => failure.hint("remove it, or add the other files by name"),
        _ => failure,
    }
}

fn named_twice(path: &[u8]) -> CommandError {
    let name = String::from_utf8_lossy(path.split(|byte| *byte == b'/').next().unwrap_or_default());
    CommandError::usage(format!("two paths are named {}, and one directory can't hold both", escaped(name)))
}

fn print(added: &[AddedEntry], arguments: &AddArguments, output: &mut Output) -> Result<(), CommandError> {
    let is_short = arguments.quiet && output.format() == OutputFormat::Text;
    let shown = if is_short { added.len().saturating_sub(1) } else { 0 };
    for AddedEntry { path, cid, kind, total_size: bytes, .. } in added.iter().skip(shown) {
        let name = String::from_utf8_lossy(path);
        let kind = match kind {
            EntryKind::File => "file",
            EntryKind::Directory => "folder",
            EntryKind::Link => "link",
        };
        let text = if is_short { cid.to_string() } else { format!("added {cid} {}", escaped(&name)) };
        output.line(text, || json!({ "name": name, "cid": cid.to_string(), "kind": kind, "bytes": bytes }))?;
    }
    Ok(())
}

fn parse_pin_name(text: &str) -> Result<String, String> {
    value_parsers::check_label(text)?;
    let fits = (1..=NAME_BYTES_MAX).contains(&text.len());
    fits.then(|| text.to_owned()).ok_or_else(|| format!("a pin name has 1 to {NAME_BYTES_MAX} bytes"))
}

/// The arguments with which `add` creates no pin of its own: either nothing is pinned, or a reference owns the pin.
const WITHOUT_OWN_PIN: [&str; 4] = ["only_hash", "no_pin", "reference", "keep"];

const AFTER_HELP: &str = "\
Examples:
  blockraft add photos
  cid=$(blockraft add --quiet photos) && blockraft get \"$cid\" --output copy
  blockraft add --pin-name logs --expires 30d logs
  tar c . | blockraft add
  blockraft add --only-hash movie.mkv
  blockraft add --chunker buzhash disk.img   versions of the file share most blocks
  blockraft add --preserve-mode --preserve-mtime tools
  blockraft add --cache data.cache data      the next run reads only changed files
  blockraft add --ref site public            `blockraft ref get site` prints the newest CID

--pin-name and --expires cannot be combined with --ref. Use --keep to limit a reference's pins.

Prints `added CID name`, with each directory after its files. Prints nothing if any file cannot be
read or stored.
JSON: {\"name\", \"cid\", \"kind\": \"file\" | \"folder\" | \"link\", \"bytes\": the size of the whole DAG}";
