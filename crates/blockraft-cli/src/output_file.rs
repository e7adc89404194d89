//! The outputs of a download that aren't files: standard output, pipes and devices.
//!
//! Every other output is a [`DownloadTarget`](blockraft_files::disk::DownloadTarget), which replaces a file only with `--force`.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

use blockraft_files::disk::Existing;
use blockraft_input::escape::escaped;

use crate::exit::{CliExitCode, CommandError};
use crate::output::{Output, OutputFormat};

/// An output that receives bytes as they arrive.
#[derive(Debug)]
pub(crate) enum OutputStream {
    Stdout,
    Opened { file: File, path: PathBuf },
}

impl OutputStream {
    /// Opens `path` if it is `-`, a pipe, a device or an open descriptor. Returns `None` for any other path.
    pub(crate) fn open(path: &Path, existing: Existing, format: OutputFormat) -> Result<Option<Self>, CommandError> {
        if path == Path::new("-") {
            return Self::stdout(format).map(Some);
        }
        // If the metadata can't be read, treat the path as an ordinary output file. Creating that file then reports any
        // real problem.
        let Ok(kind) = fs::metadata(path).map(|found| found.file_type()) else { return Ok(None) };
        if kind.is_dir() || (kind.is_file() && !DESCRIPTORS.iter().any(|prefix| path.starts_with(prefix))) {
            return Ok(None);
        }
        if kind.is_block_device() && existing == Existing::Kept {
            let message = format!("writing {}: it is a block device", escaped(path.display()));
            return Err(CommandError::new(CliExitCode::Failed, message).hint(FORCE_HINT));
        }
        // A regular file here is the target of a shell redirection, reached through a descriptor path. Append to it:
        // the shell has already truncated it, unless the user wrote `>>`.
        let file = File::options().write(true).append(kind.is_file()).open(path);
        let file = file.map_err(|error| unwritten(path, &error))?;
        Ok(Some(Self::Opened { file, path: path.to_owned() }))
    }

    /// Opens standard output as the download's output. Fails with `--json`, which prints its results there.
    pub(crate) fn stdout(format: OutputFormat) -> Result<Self, CommandError> {
        match format {
            OutputFormat::Text => Ok(Self::Stdout),
            OutputFormat::Json => {
                Err(CommandError::usage("--json needs --output FILE: JSON and data can't both go to standard output"))
            }
        }
    }

    pub(crate) fn path(&self) -> &Path {
        match self {
            Self::Stdout => Path::new("-"),
            Self::Opened { path, .. } => path,
        }
    }

    pub(crate) fn write(&mut self, bytes: &[u8], output: &mut Output) -> Result<(), CommandError> {
        match self {
            Self::Stdout => output.bytes(bytes),
            Self::Opened { file, path } => file.write_all(bytes).map_err(|error| unwritten(path, &error)),
        }
    }
}

/// Returns whether an existing output file is replaced or kept: it is replaced only with `--force`.
pub(crate) const fn existing(force: bool) -> Existing {
    if force { Existing::Replaced } else { Existing::Kept }
}

pub(crate) fn unwritten(path: &Path, error: &io::Error) -> CommandError {
    CommandError::failed(format_args!("writing {}", escaped(path.display())), error)
}

pub(crate) const FORCE_HINT: &str = "replace it with --force, or specify another path with --output";

/// Paths that refer to a process's open file descriptors.
const DESCRIPTORS: [&str; 4] = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc/self/fd"];
