//! Cuts the files below a directory into blocks, and never writes there.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use anyhow::{Context, Result, ensure};

/// The first bytes of the regular files below a directory, in the order of their paths.
#[derive(Default)]
pub(crate) struct Files {
    pub(crate) pieces: Vec<Piece>,
    pub(crate) count: usize,
    pub(crate) bytes: u64,
    /// Whether there is more than the limit.
    pub(crate) is_cut_off: bool,
    /// Symbolic links, special files, and what can't be read.
    pub(crate) skipped: usize,
}

/// The part of a file that becomes one block.
pub(crate) struct Piece {
    path: Rc<Path>,
    offset: u64,
    pub(crate) length: u64,
}

impl Files {
    pub(crate) fn list(directory: &Path, bytes_max: u64) -> Result<Self> {
        let mut pending = entries(directory).with_context(|| format!("can't list {}", directory.display()))?;
        let mut files = Self::default();
        while !files.is_cut_off
            && let Some(path) = pending.pop()
        {
            match path.symlink_metadata() {
                Ok(found) if found.is_dir() => match entries(&path) {
                    Ok(entries) => pending.extend(entries),
                    Err(_) => files.skipped += 1,
                },
                Ok(found) if found.is_file() && File::open(&path).is_ok() => files.add(&path, found.len(), bytes_max),
                Ok(_) | Err(_) => files.skipped += 1,
            }
        }
        ensure!(files.bytes > 0, "{} has no readable file with content: choose another directory", directory.display());
        Ok(files)
    }

    fn add(&mut self, path: &Path, file_length: u64, bytes_max: u64) {
        let length = file_length.min(bytes_max - self.bytes);
        self.is_cut_off = length < file_length;
        if length > 0 || !self.is_cut_off {
            self.count += 1;
        }
        self.bytes += length;
        let path = Rc::from(path);
        for offset in (0..length).step_by(BLOCK_BYTES as usize) {
            self.pieces.push(Piece { path: Rc::clone(&path), offset, length: BLOCK_BYTES.min(length - offset) });
        }
    }
}

impl Piece {
    pub(crate) fn read(&self) -> Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(self.length)?];
        let read = File::open(&self.path).and_then(|file| file.read_exact_at(&mut bytes, self.offset));
        read.with_context(|| format!("can't read {}; was it changed meanwhile?", self.path.display()))?;
        Ok(bytes)
    }
}

/// The paths in a directory, with the first at the end.
fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = fs::read_dir(directory)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort_by(|left, right| right.cmp(left));
    Ok(paths)
}

/// The size of Kubo's blocks.
const BLOCK_BYTES: u64 = 256 << 10;
