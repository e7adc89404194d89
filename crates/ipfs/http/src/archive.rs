//! Files and directories as a tar archive, for the gateway and for `get`.
//!
//! Entries keep their stored modes and times. The gateway names the top entry after the CID, rounds times to seconds,
//! and defaults to the modes 0644 and 0755 and the current time. `get` names it after the last path segment.

mod open_directories;
pub(crate) mod tar_header;

use blockraft_blocks::Cid;
use blockraft_files::dag::entry::{Entry, UnsafeName, is_safe_name};
use blockraft_files::{BlockAccess, BlockAccessError, CatError, Content, ListError, OpenRootError};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use thiserror::Error;

use crate::archive::open_directories::OpenDirectories;
use crate::archive::tar_header::{RECORD_BYTES, TarHeaderBuilder, padding};
use crate::opened_root::OpenedRoot;

/// Why a tar archive can't be written completely.
#[derive(Debug, Error)]
pub(crate) enum ArchiveError {
    #[error(transparent)]
    Open(#[from] OpenRootError),
    #[error(transparent)]
    List(#[from] ListError),
    #[error(transparent)]
    Cat(#[from] CatError),
    /// The caller's `check` rejected an entry, or I/O on a temporary file failed.
    #[error(transparent)]
    Refused(#[from] BlockAccessError),
    #[error("an entry would be extracted outside the archive's directory; download a CAR file instead")]
    Name(#[from] UnsafeName),
    #[error("an archive can't have both a symbolic link and a name with `../`; download a CAR file instead")]
    LinkAndClimb,
    #[error("a path has more than {PATH_BYTES_MAX} bytes")]
    LongPath,
    #[error("a file is shorter than the size in its root block")]
    ShortFile,
}

/// Streams a tar archive of the DAG at `root`, whose top-level entry is called `name`.
///
/// `check` is called for each entry below the root before it is written, with the entry's path segments and CID.
pub(crate) fn archive<A, C>(
    root: OpenedRoot<A>,
    name: Bytes,
    heads: TarHeaderBuilder,
    check: C,
) -> Result<BoxStream<'static, Result<Bytes, ArchiveError>>, ArchiveError>
where
    A: BlockAccess + Clone + 'static,
    C: FnMut(&[Bytes], &Cid) -> Result<(), BlockAccessError> + Send + 'static,
{
    if !is_safe_name(&name) {
        return Err(UnsafeName { name }.into());
    }
    let mut writer = ArchiveWriter {
        heads,
        check,
        directories: OpenDirectories::new(root.access.inner()),
        root_name: name.clone(),
        names: Vec::new(),
        file: None,
        has_link: false,
        has_climb: false,
    };
    let first = writer.begin(&name, root);
    let rest = stream::try_unfold(Some(writer), |writer| async move {
        let Some(mut writer) = writer else { return Ok::<_, ArchiveError>(None) };
        Ok(Some(match writer.next().await? {
            Some(piece) => (piece, Some(writer)),
            // Two empty records mark the end of the archive.
            None => (Bytes::from_static(&[0; 2 * RECORD_BYTES]), None),
        }))
    });
    Ok(stream::iter([Ok(first)]).chain(rest).try_filter(|piece| std::future::ready(!piece.is_empty())).boxed())
}

struct ArchiveWriter<A, C> {
    heads: TarHeaderBuilder,
    check: C,
    directories: OpenDirectories<A>,
    root_name: Bytes,
    /// The path segments from the root to the current entry.
    names: Vec<Bytes>,
    file: Option<ArchiveFile>,
    /// Whether the archive has a symbolic link so far. An archive may not have both symbolic links and names with
    /// `../`. Such a name could create a directory at the path of a link, and its entries would be extracted to the
    /// link's target.
    has_link: bool,
    has_climb: bool,
}

/// A file whose tar header has been written, and whose content follows.
struct ArchiveFile {
    pieces: BoxStream<'static, Result<Bytes, CatError>>,
    bytes: u64,
    written: u64,
}

impl<A, C> ArchiveWriter<A, C>
where
    A: BlockAccess + Clone + 'static,
    C: FnMut(&[Bytes], &Cid) -> Result<(), BlockAccessError>,
{
    async fn next(&mut self) -> Result<Option<Bytes>, ArchiveError> {
        if let Some(mut file) = self.file.take() {
            let Some(piece) = file.pieces.try_next().await? else {
                return if file.written == file.bytes {
                    Ok(Some(padding(file.bytes)))
                } else {
                    Err(ArchiveError::ShortFile)
                };
            };
            file.written += piece.len() as u64;
            self.file = Some(file);
            return Ok(Some(piece));
        }
        let Some(next) = self.directories.next().await? else { return Ok(None) };
        let (Entry { name, cid, .. }, access) = next?;
        self.names.truncate(self.directories.depth() - 1);
        self.has_climb |= name.starts_with(b"../");
        self.names.push(name);
        let path = self.path()?;
        (self.check)(&self.names, &cid)?;
        let entry = OpenedRoot::read(access, cid).await?;
        self.has_link |= matches!(entry.content, Content::Symlink { .. });
        if self.has_link && self.has_climb {
            return Err(ArchiveError::LinkAndClimb);
        }
        if entry.content == Content::Directory {
            self.directories.suspend().await?;
        }
        Ok(Some(self.begin(&path, entry)))
    }

    /// Returns the tar header of an entry, whose content or children are written next.
    fn begin(&mut self, path: &[u8], entry: OpenedRoot<A>) -> Bytes {
        let head = self.heads.of(path, &entry);
        match entry.content {
            Content::Directory => self.directories.open(entry.access, entry.cid),
            Content::File { bytes } => {
                self.file = Some(ArchiveFile { pieces: entry.access.download(entry.cid, 0..bytes), bytes, written: 0 });
            }
            Content::Symlink { .. } => {}
        }
        head
    }

    /// Builds the archive path of the current entry.
    ///
    /// A name may start with `../` components, as long as it stays within the root. Any other slash is rejected,
    /// because it could lead through a symbolic link.
    fn path(&self) -> Result<Vec<u8>, ArchiveError> {
        let mut path = self.root_name.to_vec();
        for name in &self.names {
            let unsafe_name = || UnsafeName { name: name.clone() };
            let mut rest = &name[..];
            while let Some(behind) = rest.strip_prefix(b"../") {
                path.truncate(path.iter().rposition(|byte| *byte == b'/').ok_or_else(unsafe_name)?);
                rest = behind;
            }
            if !is_safe_name(rest) {
                return Err(unsafe_name().into());
            }
            path.push(b'/');
            path.extend_from_slice(rest);
        }
        // Apply the path length limit to the summed length of the names too. A `../` shortens `path` but adds to that
        // sum, so the limit also restricts the nesting depth.
        let names: usize = self.names.iter().rev().skip(1).map(|name| name.len() + 1).sum();
        if path.len().max(names) > PATH_BYTES_MAX {
            return Err(ArchiveError::LongPath);
        }
        Ok(path)
    }
}

/// The maximum length of a path in an archive, in bytes.
const PATH_BYTES_MAX: usize = 4096;
