//! `blockraft add`.

mod tree;

use std::path::{Path, PathBuf};

use blockraft_blocks::Cid;
use blockraft_files::{BlockAccess, BlockSink, HashOnly, write};
use blockraft_graph::profile::Profile;
use clap::{Args, ValueEnum};
use serde_json::json;

use crate::commands::reference::parse_name;
use crate::connection::ConnectionArguments;
use crate::escaped::escaped;
use crate::exit::{Exit, Failure};
use crate::file_failure::file_failure;
use crate::keeping::Keeping;
use crate::output::{Format, Output};
use crate::progress::Progress;
use crate::size;

use self::tree::{Added, Kind, Tree};

/// Add files and folders, or standard input, with the CIDs of `ipfs add --cid-version=1`.
///
/// What is added is pinned, so it stays until the pin is removed. The names are printed once all blocks are stored. After a failure, repeat the command: the cluster already has most
/// blocks, and only the others are sent. Symbolic links stay links.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct AddArguments {
    /// The files and folders; `-` or no path is standard input
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// How files become blocks; equal files have equal CIDs only with the same profile
    #[arg(long, value_enum, default_value = "kubo-v1")]
    profile: ProfileName,
    /// As for `ipfs add`: 1 is the profile kubo-v1, and 0 is unixfs-v0-2015
    #[arg(long, value_name = "VERSION", value_parser = clap::value_parser!(u8).range(0..=1), conflicts_with = "profile")]
    cid_version: Option<u8>,
    /// As for `ipfs add`, and without effect: folders are always added with their content
    #[arg(short = 'r', long = "recursive")]
    _recursive: bool,
    /// Put a folder around all paths, which keeps the names
    #[arg(short, long)]
    wrap_with_directory: bool,
    /// In folders, add names with a leading dot too
    #[arg(short = 'H', long)]
    hidden: bool,
    /// Compute the CIDs, and store nothing
    #[arg(short = 'n', long)]
    only_hash: bool,
    /// Don't pin what is added, so that `gc` may remove it
    #[arg(long)]
    no_pin: bool,
    /// Give the reference NAME the new CID, once all of it is stored and pinned
    #[arg(long = "ref", value_name = "NAME", value_parser = parse_name, conflicts_with_all = ["only_hash", "no_pin"])]
    reference: Option<String>,
    /// Print the last CID alone
    #[arg(short, long, visible_short_alias = 'Q', visible_alias = "quieter")]
    quiet: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ProfileName {
    /// `ipfs add --cid-version=1`: chunks of 256 KiB
    #[value(name = "kubo-v1")]
    KuboV1,
    /// `ipfs add` with CIDs of the form Qm…
    #[value(name = "unixfs-v0-2015")]
    UnixfsV0,
    /// The profile of IPIP-499: chunks of 1 MiB
    #[value(name = "unixfs-v1-2025")]
    UnixfsV1,
}

pub(crate) async fn run(arguments: AddArguments, output: &mut Output) -> Result<Exit, Failure> {
    let paths = if arguments.paths.is_empty() { vec![PathBuf::from("-")] } else { arguments.paths.clone() };
    if arguments.reference.is_some() && 1 < paths.len() && !arguments.wrap_with_directory {
        return Err(Failure::usage("a reference names one CID: add --wrap-with-directory, or name one path"));
    }
    let bytes = tree::bytes(&paths, arguments.hidden)?;
    let client = if arguments.only_hash { None } else { Some(arguments.connection.connect().await?) };
    let access: &dyn BlockAccess = client.as_ref().map_or(&HashOnly, |client| client);
    let keeping = match &client {
        Some(client) if !arguments.no_pin => Some(Keeping::begin(client, arguments.reference.clone(), output).await?),
        _ => None,
    };
    let progress = Progress::new(bytes, output.format());
    let adding = |sink: BlockSink| add(sink, &paths, &arguments);
    let written = write(access, &|done| progress.show(done), adding).await;
    progress.finish();
    let written = written.map_err(|error| file_failure("adding", &error));
    let ((added, roots), written) = match written.and_then(|(added, written)| Ok((added?, written))) {
        Ok(done) => done,
        Err(failure) => {
            if let Some(keeping) = keeping {
                keeping.abandon().await;
            }
            return Err(failure);
        }
    };
    // The pins come first: whoever reads the output may close the pipe after a line.
    let exit = match keeping {
        Some(keeping) => keeping.pin(&roots, output).await,
        None => Exit::Done,
    };
    print(&added, &arguments, output)?;
    if let Some(client) = client {
        client.close().await;
        let (created, present) = (written.created, written.present);
        if 1 < written.blocks() && !arguments.quiet {
            let all = size::human(written.bytes);
            output.remark(format_args!(
                "{all} in {} blocks: {created} created, {present} already present",
                created + present
            ));
        }
    }
    Ok(exit)
}

async fn add(sink: BlockSink, paths: &[PathBuf], arguments: &AddArguments) -> Result<(Vec<Added>, Vec<Cid>), Failure> {
    let name = if arguments.cid_version == Some(0) { ProfileName::UnixfsV0 } else { arguments.profile };
    let mut tree = Tree::new(sink, name.profile(), arguments.hidden);
    for path in paths {
        if path == Path::new("-") {
            tree.add_stdin().await?;
        } else {
            tree.add(path).await?;
        }
    }
    if arguments.wrap_with_directory { tree.wrapped().await } else { Ok(tree.added()) }
}

fn print(added: &[Added], arguments: &AddArguments, output: &mut Output) -> Result<(), Failure> {
    let is_short = arguments.quiet && output.format() == Format::Text;
    let shown = if is_short { added.len().saturating_sub(1) } else { 0 };
    for Added { name, cid, kind, bytes } in added.iter().skip(shown) {
        let kind = match kind {
            Kind::File => "file",
            Kind::Folder => "folder",
            Kind::Link => "link",
        };
        let text = if is_short { cid.to_string() } else { format!("added {cid} {}", escaped(name)) };
        output.line(text, || json!({ "name": name, "cid": cid.to_string(), "kind": kind, "bytes": bytes }))?;
    }
    Ok(())
}

impl ProfileName {
    const fn profile(self) -> Profile {
        match self {
            Self::KuboV1 => Profile::KUBO_CID_V1,
            Self::UnixfsV0 => Profile::UNIXFS_V0_2015,
            Self::UnixfsV1 => Profile::UNIXFS_V1_2025,
        }
    }
}

const AFTER_HELP: &str = "\
Examples:
  blockraft add photos
  cid=$(blockraft add --quiet photos) && blockraft get \"$cid/\" --output copy
  tar c . | blockraft add
  blockraft add --only-hash movie.mkv
  blockraft add --ref site public            `blockraft ref get site` tells the newest CID

Prints `added CID name`, a folder after its files. Nothing is printed if anything can't be read or stored.
JSON: {\"name\", \"cid\", \"kind\": \"file\" | \"folder\" | \"link\", \"bytes\"}, with the bytes of all blocks below.";
