//! Finds and reads the input files of `blockraft put`, splits them into pieces, and hashes each piece into a block.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use blockraft_blocks::limits::BLOCK_BYTES_MAX;
use blockraft_blocks::{Block, HashCode};
use blockraft_input::escape::escaped;
use thiserror::Error;

use crate::exit::CommandError;

/// The files to put, in order.
#[derive(Debug)]
pub(super) struct InputFiles {
    sources: Vec<InputSource>,
    /// The total size of the files in bytes; `None` if standard input is among them.
    pub(super) bytes: Option<u64>,
}

#[derive(Debug)]
enum InputSource {
    File(PathBuf),
    /// An entry of a directory that is neither a file nor a link to a file.
    NoFile(PathBuf),
    /// A directory or an entry that can't be read.
    Unreadable(PathBuf, io::Error),
    Stdin,
}

/// One block of an input file, with the file's name and the block's offset in it.
#[derive(Debug)]
pub(super) struct FilePiece {
    pub(super) source: String,
    pub(super) offset: u64,
    pub(super) block: Block,
}

/// Why a file couldn't be turned into a block.
#[derive(Debug, Error)]
pub(super) enum FileToBlockError {
    /// The file can't be read.
    #[error("reading")]
    Io {
        /// The name of the input file.
        name: String,
        /// The error of the file system.
        source: io::Error,
    },
    /// The entry is a pipe, a device, a link to a directory, or a broken link.
    #[error("left out: not a regular file or a link to one")]
    NoFile {
        /// The path of the entry.
        name: String,
    },
    /// The file exceeds the maximum block size, and --chunk wasn't given.
    #[error("more than {BLOCK_BYTES_MAX} bytes, the most that any block may have; cut it with --chunk")]
    TooLong {
        /// The name of the input file.
        name: String,
    },
}

/// Finds all files to put, including the targets of links to files. Directories are searched in name order.
///
/// Links to directories aren't followed, because they may form a cycle.
pub(super) fn find(paths: &[PathBuf], recursive: bool) -> Result<InputFiles, CommandError> {
    let mut sources = Vec::new();
    let mut bytes = Some(0);
    if paths.is_empty() {
        sources.push(InputSource::Stdin);
        bytes = None;
    }
    for path in paths {
        if path == Path::new("-") {
            sources.push(InputSource::Stdin);
            bytes = None;
            continue;
        }
        let metadata = match fs::metadata(path) {
            Ok(metadata) => metadata,
            Err(error) if paths.len() > 1 => {
                sources.push(InputSource::Unreadable(path.clone(), error));
                continue;
            }
            Err(error) => {
                return Err(CommandError::failed(format_args!("putting {}", escaped(path.display())), &error));
            }
        };
        if metadata.is_dir() && !recursive {
            let hint = "--recursive puts every file below it";
            let message = format!("putting {}: it is a directory", escaped(path.display()));
            return Err(CommandError::usage(message).hint(hint));
        }
        let mut found = Vec::new();
        if metadata.is_dir() {
            walk(path, &mut found);
        } else {
            found.push((InputSource::File(path.clone()), metadata.len()));
        }
        for (source, length) in found {
            bytes = bytes.map(|bytes| bytes + length);
            sources.push(source);
        }
    }
    Ok(InputFiles { sources, bytes })
}

fn walk(dir: &Path, found: &mut Vec<(InputSource, u64)>) {
    let mut dirs = vec![dir.to_owned()];
    while let Some(dir) = dirs.pop() {
        let mut entries = match fs::read_dir(&dir).and_then(Iterator::collect::<io::Result<Vec<_>>>) {
            Ok(entries) => entries,
            Err(error) => {
                found.push((InputSource::Unreadable(dir, error), 0));
                continue;
            }
        };
        entries.sort_by_key(fs::DirEntry::file_name);
        let mut below = Vec::new();
        for entry in entries {
            let path = entry.path();
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                below.push(path);
                continue;
            }
            found.push(match fs::metadata(&path) {
                Ok(metadata) if metadata.is_file() => (InputSource::File(path), metadata.len()),
                Err(error) if error.kind() != io::ErrorKind::NotFound => (InputSource::Unreadable(path, error), 0),
                Ok(_) | Err(_) => (InputSource::NoFile(path), 0),
            });
        }
        dirs.extend(below.into_iter().rev());
    }
}

/// The error that stops the reading of files because the consumer of the pieces is gone.
pub(super) struct ReceiverClosed;

/// Reads all files, splits them into pieces of `chunk` bytes if given, and passes each piece to `take` until `take`
/// returns [`ReceiverClosed`].
pub(super) fn read(
    files: InputFiles,
    chunk: Option<u64>,
    hash: HashCode,
    take: impl FnMut(Result<FilePiece, FileToBlockError>) -> Result<(), ReceiverClosed>,
) -> Result<(), ReceiverClosed> {
    let mut unnamed = UnhashedPieces { hash, pieces: Vec::new(), bytes: 0, take };
    files.sources.into_iter().try_for_each(|source| read_source(source, chunk, &mut unnamed))?;
    unnamed.name_all()
}

/// Buffers file pieces so that they can be hashed together, which takes little more time than hashing one.
struct UnhashedPieces<F> {
    hash: HashCode,
    /// The file name, the offset in the file, and the bytes of each piece.
    pieces: Vec<(String, u64, Vec<u8>)>,
    bytes: usize,
    take: F,
}

impl<F: FnMut(Result<FilePiece, FileToBlockError>) -> Result<(), ReceiverClosed>> UnhashedPieces<F> {
    fn add(&mut self, source: String, offset: u64, bytes: Vec<u8>) -> Result<(), ReceiverClosed> {
        self.bytes += bytes.len();
        self.pieces.push((source, offset, bytes));
        let is_full = self.bytes >= UNNAMED_BYTES_MAX || self.pieces.len() >= UNNAMED_MAX;
        if is_full { self.name_all() } else { Ok(()) }
    }

    fn name_all(&mut self) -> Result<(), ReceiverClosed> {
        self.bytes = 0;
        let (positions, bodies): (Vec<_>, Vec<_>) =
            self.pieces.drain(..).map(|(source, offset, bytes)| ((source, offset), bytes)).unzip();
        let mut named = positions.into_iter().zip(Block::hash_many(self.hash, bodies));
        named.try_for_each(|((source, offset), block)| (self.take)(Ok(FilePiece { source, offset, block })))
    }

    fn fail(&mut self, error: FileToBlockError) -> Result<(), ReceiverClosed> {
        self.name_all()?;
        (self.take)(Err(error))
    }
}

fn read_source<F: FnMut(Result<FilePiece, FileToBlockError>) -> Result<(), ReceiverClosed>>(
    source: InputSource,
    chunk: Option<u64>,
    unnamed: &mut UnhashedPieces<F>,
) -> Result<(), ReceiverClosed> {
    let is_stdin = matches!(source, InputSource::Stdin);
    let (name, opened): (_, io::Result<Box<dyn Read>>) = match source {
        InputSource::File(path) => (path.display().to_string(), File::open(path).map(|file| Box::new(file) as _)),
        InputSource::NoFile(path) => {
            return unnamed.fail(FileToBlockError::NoFile { name: path.display().to_string() });
        }
        InputSource::Unreadable(path, error) => (path.display().to_string(), Err(error)),
        InputSource::Stdin => ("-".to_owned(), Ok(Box::new(io::stdin().lock()))),
    };
    match opened {
        Ok(reader) => read_pieces(name, reader, is_stdin, chunk, unnamed),
        Err(source) => unnamed.fail(FileToBlockError::Io { name, source }),
    }
}

fn read_pieces<F: FnMut(Result<FilePiece, FileToBlockError>) -> Result<(), ReceiverClosed>>(
    name: String,
    mut reader: impl Read,
    is_stdin: bool,
    chunk: Option<u64>,
    unnamed: &mut UnhashedPieces<F>,
) -> Result<(), ReceiverClosed> {
    let piece_bytes = chunk.unwrap_or(u64::MAX).min(u64::from(BLOCK_BYTES_MAX));
    let mut offset = 0;
    loop {
        let mut bytes = Vec::new();
        if let Err(source) = reader.by_ref().take(piece_bytes).read_to_end(&mut bytes) {
            return unnamed.fail(FileToBlockError::Io { name, source });
        }
        let length = bytes.len() as u64;
        // Emit an empty block only for an empty file, not after the last full chunk of any other file.
        if length == 0 && offset > 0 {
            return Ok(());
        }
        if chunk.is_none() && length == piece_bytes {
            match reader.by_ref().take(1).read_to_end(&mut Vec::new()) {
                Ok(0) => {}
                Ok(_) => return unnamed.fail(FileToBlockError::TooLong { name }),
                Err(source) => return unnamed.fail(FileToBlockError::Io { name, source }),
            }
        }
        unnamed.add(name.clone(), offset, bytes)?;
        if is_stdin {
            // Hash and pass on the buffered pieces now, because more data may take a long time to arrive on standard
            // input.
            unnamed.name_all()?;
        }
        if length < piece_bytes {
            return Ok(());
        }
        offset += length;
    }
}

impl FileToBlockError {
    /// The name of the input file that caused the error.
    pub(super) fn source_name(&self) -> &str {
        match self {
            Self::Io { name, .. } | Self::NoFile { name } | Self::TooLong { name } => name,
        }
    }
}

/// The maximum number of pieces that are buffered to be hashed together.
const UNNAMED_MAX: usize = 32;

/// The buffered pieces are hashed once they total at least this many bytes, so the last piece may exceed the limit.
const UNNAMED_BYTES_MAX: usize = 8 << 20;

#[cfg(test)]
mod tests;
