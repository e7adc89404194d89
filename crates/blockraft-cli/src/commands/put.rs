//! `blockraft put`.

mod batches;
mod pieces;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_client::{Client, PutError, PutOutcome, UnknownOutcomePolicy};
use blockraft_input::escape::escaped;
use clap::Args;
use futures::{StreamExt, stream};
use serde_json::{Value, json};

use crate::commands::full_disks;
use crate::connection::ConnectionArguments;
use crate::exit::{CliExitCode, CommandError, causes, of_unavailable};
use crate::output::Output;
use crate::progress::TransferProgress;
use crate::size;
use crate::value_parsers;

use self::batches::{BatchStream, PieceBatch};
use self::pieces::{FilePiece, FileToBlockError};

/// Put files, or standard input, as blocks and print their CIDs.
///
/// A file becomes one block with the same bytes; an empty file becomes the empty block, as in IPFS. Files above the
/// cluster's block limit (2 MiB by default) need --chunk, which cuts a file into pieces. Each piece is a raw block with
/// its own CID, and only the order of the printed CIDs connects the pieces.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct PutArguments {
    /// The files to store. Reads standard input if you give `-` or no file
    #[arg(value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Store every file under the given directories, following symbolic links to files
    #[arg(short, long)]
    recursive: bool,
    /// Split files into raw blocks of this size, such as 256KiB or 1MiB
    #[arg(long, value_name = "SIZE", value_parser = size::parse)]
    chunk: Option<u64>,
    /// The codec of the data: raw, dag-pb, dag-cbor, dag-json, cbor, json or a number such as 0x55
    #[arg(long, default_value = "raw", value_parser = value_parsers::word::<Codec>)]
    codec: Codec,
    /// The hash function: sha2-256, sha2-512, sha3-256, blake3 or blake2b-256
    #[arg(long, default_value = "sha2-256", value_parser = value_parsers::word::<HashCode>)]
    hash: HashCode,
    /// The number of concurrent requests. Each carries one large block or many small ones
    #[arg(short, long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=256))]
    jobs: u16,
    /// Print only CIDs
    #[arg(short, long)]
    quiet: bool,
    #[command(flatten)]
    connection: ConnectionArguments,
}

pub(crate) async fn run(arguments: PutArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let connection = arguments.connection.clone();
    full_disks::explain(upload(arguments, output).await, &connection, output).await
}

async fn upload(arguments: PutArguments, output: &mut Output) -> Result<CliExitCode, CommandError> {
    check(&arguments)?;
    if arguments.chunk.is_some_and(|chunk| chunk > u64::from(BLOCK_BYTES_MAX)) {
        output.warn(format_args!("--chunk is lowered to {BLOCK_BYTES_MAX} bytes, the most that any block may have"));
    }
    let files = pieces::find(&arguments.files, arguments.recursive)?;
    let client = arguments.connection.connect().await?;
    let progress = Arc::new(TransferProgress::new(files.bytes, output.format()));
    let batches = BatchStream::read(files, arguments.chunk, arguments.hash);
    // Set once the cluster is unreachable, to stop reading files: a directory may have a hundred thousand of them, and
    // each further put would only time out.
    let gone = AtomicBool::new(false);
    let next = |mut batches: BatchStream| async {
        if gone.load(Ordering::Relaxed) { None } else { batches.next().await.map(|batch| (batch, batches)) }
    };
    let puts =
        stream::unfold(batches, next).map(|batch| put(&client, batch, &progress)).buffered(arguments.jobs.into());
    let mut puts = std::pin::pin!(puts);
    let mut total = PutTotals::default();
    while let Some(puts) = puts.next().await {
        progress.suspend(|| puts.iter().try_for_each(|put| total.print(put, &arguments, output)))?;
        gone.store(total.is_unreachable, Ordering::Relaxed);
    }
    progress.finish();
    if total.is_unreachable {
        output.complain("no member can be reached: any input not listed above was not tried; repeat the command later");
    }
    client.close().await;
    if total.blocks > 1 {
        output.remark(&total);
    }
    Ok(total.exit)
}

/// The outcome of putting one piece of an input file as a block.
struct PiecePutOutcome {
    source: String,
    offset: u64,
    block: Option<Block>,
    outcome: Result<PutOutcome, PutFailure>,
}

enum PutFailure {
    Unread(FileToBlockError),
    Unput(PutError),
}

#[derive(Default)]
struct PutTotals {
    blocks: u64,
    bytes: u64,
    created: u64,
    present: u64,
    failed: u64,
    /// Whether a put failed because no member could be reached.
    is_unreachable: bool,
    exit: CliExitCode,
}

/// Puts a batch of blocks with a single request, or with a few if the blocks are large. Returns an outcome for each
/// piece.
async fn put(client: &Client, batch: PieceBatch, progress: &TransferProgress) -> Vec<PiecePutOutcome> {
    let blocks = batch.iter().filter_map(|piece| piece.as_ref().ok()).map(|piece| piece.block.clone()).collect();
    let mut outcomes = client.put_many(blocks, UnknownOutcomePolicy::Resolve).await.into_iter();
    let mut put = |piece: Result<FilePiece, FileToBlockError>| match piece {
        Err(error) => PiecePutOutcome {
            source: error.source_name().to_owned(),
            offset: 0,
            block: None,
            outcome: Err(PutFailure::Unread(error)),
        },
        Ok(FilePiece { source, offset, block }) => {
            let outcome = outcomes.next().expect("there is an outcome for each block");
            progress.advance(block.bytes().len() as u64);
            PiecePutOutcome { source, offset, block: Some(block), outcome: outcome.map_err(PutFailure::Unput) }
        }
    };
    batch.into_iter().map(&mut put).collect()
}

impl PutTotals {
    fn print(
        &mut self,
        put: &PiecePutOutcome,
        arguments: &PutArguments,
        output: &mut Output,
    ) -> Result<(), CommandError> {
        self.blocks += 1;
        let bytes = put.block.as_ref().map(|block| block.bytes().len() as u64);
        let word = match &put.outcome {
            Ok(PutOutcome::Created) => {
                self.created += 1;
                "created"
            }
            Ok(PutOutcome::AlreadyPresent) => {
                self.present += 1;
                "already_present"
            }
            Err(PutFailure::Unput(PutError::Unknown { .. })) => "unknown",
            Err(PutFailure::Unput(_) | PutFailure::Unread(_)) => "failed",
        };
        let cid = put.block.as_ref().map(|block| block.cid(arguments.codec).to_string());
        let error = put.outcome.as_ref().err().map(|error| self.complain(put, error, output));
        if error.is_none() {
            self.bytes += bytes.unwrap_or(0);
        }
        let object = || -> Value {
            json!({
                "source": put.source, "offset": put.offset, "cid": cid, "bytes": bytes, "outcome": word, "error": error,
            })
        };
        let text = match (&cid, &error) {
            (Some(cid), None) if arguments.quiet => cid.clone(),
            (Some(cid), None) if arguments.chunk.is_some() => {
                format!("{cid}  {}  {}", escaped(&put.source), put.offset)
            }
            (Some(cid), None) => format!("{cid}  {}", escaped(&put.source)),
            _ if output.format() == crate::output::OutputFormat::Text => return Ok(()),
            _ => String::new(),
        };
        output.line(text, object)
    }

    fn complain(&mut self, put: &PiecePutOutcome, error: &PutFailure, output: &Output) -> String {
        self.failed += 1;
        if let PutFailure::Unput(error) = error {
            output.note_cause(error);
        }
        let (exit, message) = match error {
            PutFailure::Unread(error) => (CliExitCode::Failed, causes(error)),
            PutFailure::Unput(error @ PutError::Unknown { .. }) => {
                let advice = "check with `blockraft has`, or put it again: that is harmless unless somebody deletes it";
                (CliExitCode::Unknown, format!("{}; {advice}", causes(error)))
            }
            PutFailure::Unput(PutError::BlockTooLong { bytes, bytes_max, .. }) => {
                let advice = "cut it with --chunk, or serve with a larger --block-max (at most 64MiB)";
                (
                    CliExitCode::Failed,
                    format!("{bytes} bytes are over the cluster's limit of {bytes_max} per block; {advice}"),
                )
            }
            PutFailure::Unput(PutError::Unavailable(unavailable)) => {
                (of_unavailable(unavailable), format!("the block was not put: {unavailable}"))
            }
            PutFailure::Unput(error) => (CliExitCode::Failed, causes(error)),
        };
        self.exit = self.exit.max(exit);
        self.is_unreachable |= exit == CliExitCode::Unreachable;
        output.complain(format_args!("putting {}: {message}", escaped(&put.source)));
        message
    }
}

impl std::fmt::Display for PutTotals {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { created, present, failed, .. } = self;
        write!(f, "{} in {} blocks: ", size::human(self.bytes), created + present)?;
        write!(f, "{created} created, {present} already present, {failed} failed")
    }
}

fn check(arguments: &PutArguments) -> Result<(), CommandError> {
    value_parsers::check_stdin_once(&arguments.files)?;
    match arguments.chunk {
        Some(0) => Err(CommandError::usage("--chunk must be at least 1 byte")),
        Some(_) if arguments.codec != Codec::RAW => {
            Err(CommandError::usage("--chunk makes raw blocks, so it can't be used with another --codec"))
        }
        Some(_) | None => Ok(()),
    }
}

const AFTER_HELP: &str = "\
Examples:
  echo hello | blockraft put
  blockraft put --quiet --hash blake3 notes.txt
  blockraft put --codec dag-cbor node.cbor
  blockraft put --recursive --jobs 32 photos
  blockraft put --chunk 1MiB movie.mkv > movie.cids
  blockraft get $(cut -d' ' -f1 movie.cids) > movie.mkv

Like `ipfs block put`, this stores each file as one block. Files over the block
size limit (2 MiB by default) need --chunk, and nothing links the resulting
blocks. To store a file of any size under one CID, use `blockraft add`.

Prints `CID  file`, or `CID  file  offset` with --chunk.
JSON: {\"source\", \"offset\", \"cid\", \"bytes\", \"outcome\": \"created\" |
  \"already_present\" | \"unknown\" | \"failed\", \"error\"}";
