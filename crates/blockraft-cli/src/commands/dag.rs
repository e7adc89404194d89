//! `blockraft dag`.

use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};

use blockraft_blocks::cid::ParseCodecError;
use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_client::ClientWithConsistency;
use blockraft_files::dag::path::ContentPath;
use blockraft_files::dag::value::Value;
use blockraft_files::dag::{codec, dag_jose, dag_json};
use blockraft_files::{AbsentBlock, BlockAccess, resolve};
use blockraft_input::escape::escaped;
use blockraft_input::text;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::connection::{ConnectionArguments, ConsistencyArgument, parse_path};
use crate::exit::{CliExitCode, CommandError, causes};
use crate::file_failure::file_failure;
use crate::output::{Output, visible_json};
use crate::value_parsers;

/// Commands on structured data.
#[derive(Debug, Subcommand)]
pub(crate) enum DagCommand {
    /// Print a block, or a part of it, as dag-json
    Get(DagGetArguments),
    /// Store a value as a block and print its CID
    Put(DagPutArguments),
}

/// Print a block, or a part of it, as dag-json.
///
/// A path leads through folders, maps, lists and links.
#[derive(Debug, Args)]
#[command(after_help = GET_AFTER_HELP)]
pub(crate) struct DagGetArguments {
    /// The IPLD path: a CID, CID/name/0, /ipfs/CID/name or ipfs://CID/name
    #[arg(value_name = "PATH", value_parser = parse_path)]
    path: ContentPath,
    #[command(flatten)]
    consistency: ConsistencyArgument,
    #[command(flatten)]
    connection: ConnectionArguments,
}

/// Put a value as a block and print its CID.
#[derive(Debug, Args)]
#[command(after_help = PUT_AFTER_HELP)]
pub(crate) struct DagPutArguments {
    /// The file that contains the value, or `-` for standard input
    #[arg(value_name = "FILE", default_value = "-", value_parser = value_parsers::path())]
    file: PathBuf,
    /// The codec of the input: dag-json, dag-cbor, dag-jose, dag-pb or raw
    #[arg(long, default_value = "dag-json", value_parser = codec_named)]
    input_codec: Codec,
    /// The codec of the stored block: dag-cbor, dag-json, dag-jose, dag-pb or raw
    #[arg(long, default_value = "dag-cbor", value_parser = codec_named)]
    store_codec: Codec,
    #[command(flatten)]
    connection: ConnectionArguments,
}

fn codec_named(text: &str) -> Result<Codec, ParseCodecError> {
    if value_parsers::word::<String>(text).is_ok_and(|name| name == "dag-jose") {
        Ok(dag_jose::CODEC)
    } else {
        value_parsers::word(text)
    }
}

pub(crate) async fn run(command: DagCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    match command {
        DagCommand::Get(arguments) => get(arguments, output).await,
        DagCommand::Put(arguments) => put(arguments, output).await,
    }
}

async fn get(arguments: DagGetArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let client = arguments.connection.connect().await?;
    let attempt = format!("getting {}", escaped(&arguments.path));
    let value = find(&arguments.consistency.access(&client), arguments.path, &attempt).await?;
    let json = dag_json::encode(&value).map_err(|error| CommandError::failed(&attempt, &error))?;
    // Escape invisible characters only on a terminal. Other programs get the canonical bytes, since the CID depends on
    // them.
    let json =
        if std::io::stdout().is_terminal() { visible_json(&String::from_utf8_lossy(&json)).into_bytes() } else { json };
    // The output is the same with and without --json, because dag-json is already a one-line JSON value.
    output.bytes(&json)?;
    output.bytes(b"\n")?;
    client.close().await;
    Ok(CliExitCode::Done)
}

async fn find(access: &ClientWithConsistency, path: ContentPath, attempt: &str) -> Result<Value, CommandError> {
    let ContentPath { mut root, mut names } = path;
    loop {
        if root.codec() == Codec::DAG_PB && !names.is_empty() {
            let name = names.remove(0);
            let step = ContentPath { root, names: vec![name] };
            root = resolve(access, step).await.map_err(|error| file_failure(attempt, &error))?;
            continue;
        }
        let value = read(access, &root, attempt).await?;
        let steps: Vec<String> = names.iter().map(|name| String::from_utf8_lossy(name).into_owned()).collect();
        let steps: Vec<&str> = steps.iter().map(String::as_str).collect();
        let resolved = value
            .resolve(&steps)
            .map_err(|error| CommandError::new(CliExitCode::Absent, format!("{attempt}: {}", causes(&error))))?;
        // Follow a link even if the path ends at it, since such a path refers to the linked block. If no path segments
        // are left, return the block's value even if it is a link.
        match resolved.value.as_link() {
            Some(link) if !steps.is_empty() => {
                names = names.split_off(names.len() - resolved.rest.len());
                root = link.clone();
            }
            _ if resolved.rest.is_empty() => return Ok(resolved.value.clone()),
            _ => {
                return Err(CommandError::usage(format!(
                    "{attempt}: the path leads through a block that can't be verified here"
                )));
            }
        }
    }
}

async fn read(access: &ClientWithConsistency, cid: &Cid, attempt: &str) -> Result<Value, CommandError> {
    let bytes = match cid.target() {
        blockraft_blocks::CidTarget::Inline(bytes) => bytes.clone(),
        blockraft_blocks::CidTarget::Stored(multihash) => {
            let found = access.get_blocks(&[*multihash]).await.map_err(|error| file_failure(attempt, &error))?;
            let absent = || file_failure(attempt, &AbsentBlock { cid: cid.clone() });
            found.into_iter().flatten().next().ok_or_else(absent)?.into_bytes()
        }
    };
    codec::decode(cid.codec(), &bytes).map_err(|error| CommandError::failed(attempt, &error))
}

async fn put(arguments: DagPutArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let attempt = format!("putting {}", escaped(arguments.file.display()));
    let bytes =
        input(&arguments.file, arguments.input_codec).map_err(|error| CommandError::failed(&attempt, &error))?;
    let value = codec::decode(arguments.input_codec, &bytes).map_err(|error| CommandError::failed(&attempt, &error))?;
    let body = codec::encode(arguments.store_codec, &value).map_err(|error| CommandError::failed(&attempt, &error))?;
    let block = Block::hash(HashCode::Sha2_256, body);
    let cid = block.cid(arguments.store_codec);
    let bytes = block.bytes().len();
    let client = arguments.connection.connect().await?;
    client.put_blocks(vec![block]).await.map_err(|error| file_failure(&attempt, &error))?;
    client.close().await;
    output.line(&cid, || json!({ "cid": cid.to_string(), "bytes": bytes }))?;
    Ok(CliExitCode::Done)
}

/// Reads the encoded value from `file`, or from standard input for `-`. The size limit exceeds the size of any block,
/// and of nearly any value's text form.
fn input(file: &Path, codec: Codec) -> std::io::Result<Vec<u8>> {
    let reader: Box<dyn Read> =
        if file == Path::new("-") { Box::new(std::io::stdin()) } else { Box::new(std::fs::File::open(file)?) };
    let mut bytes = Vec::new();
    reader.take(INPUT_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > INPUT_BYTES_MAX {
        return Err(std::io::Error::other(format!(
            "the input has more than {INPUT_BYTES_MAX} bytes, too much for a block"
        )));
    }
    if !matches!(codec, Codec::DAG_JSON | Codec::JSON) {
        return Ok(bytes);
    }
    text::read(&bytes[..], INPUT_BYTES_MAX).map(String::into_bytes)
}

/// The maximum input size in bytes: twice the largest block, because a value is longer in JSON than in CBOR.
const INPUT_BYTES_MAX: u64 = 128 << 20;

const GET_AFTER_HELP: &str = "\
Examples:
  blockraft dag get bafyrei…
  blockraft dag get bafyrei…/authors/0/name

Prints dag-json, with or without --json.
Exit code 3: the path does not exist, or a block is missing.";

const PUT_AFTER_HELP: &str = "\
Examples:
  echo '{\"name\": \"Ada\"}' | blockraft dag put
  blockraft dag put --input-codec raw --store-codec raw notes.txt

Prints the CID. JSON: {\"cid\", \"bytes\"}";
