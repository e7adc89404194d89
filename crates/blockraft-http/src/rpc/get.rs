//! Files and directories as a tar archive: `get`.

use axum::response::Response;
use blockraft_blocks::Cid;
use blockraft_files::{Content, cat, open};
use blockraft_graph::entry::{Entry, UnsafeName, is_safe_name};
use blockraft_graph::path::ContentPath;
use futures::StreamExt;
use tar::{EntryType, Header};

use crate::rpc::call::Call;
use crate::rpc::failure::Failure;
use crate::rpc::follow::block_at;
use crate::rpc::output::{Form, Output};
use crate::rpc::read_ahead::{Entries, EntryAccess};

pub(crate) async fn get(call: Call) -> Result<Response, Failure> {
    let (access, path) = (call.access(), call.query.argument()?.to_owned());
    let root = block_at(&access, &path).await?;
    let parsed: ContentPath = path.parse()?;
    let name = parsed.names.last().cloned().unwrap_or_else(|| parsed.root.to_string().into());
    if !is_safe_name(&name) {
        return Err(UnsafeName { name }.into());
    }
    call.stream(Form::Bytes("application/x-tar"), |output| async move {
        let archive = Archive { output };
        let mut way: Vec<Directory> = Vec::new();
        way.extend(archive.add(name.to_vec(), root, EntryAccess::new(access), 0).await?);
        // The directories from the root down to here, each read as far as the archive has come.
        while let Some((path, entries)) = way.last_mut() {
            let Some(entry) = entries.next().await else {
                way.pop();
                continue;
            };
            let (Entry { name, cid, .. }, access) = entry?;
            if !is_safe_name(&name) {
                return Err(UnsafeName { name }.into());
            }
            let path = [path.as_slice(), b"/", &name].concat();
            if PATH_BYTES_MAX < path.len() {
                return Err(Failure::new(format!("a path has more than {PATH_BYTES_MAX} bytes")));
            }
            way.extend(archive.add(path, cid, access, way.len()).await?);
        }
        // Two empty records are the end.
        archive.output.bytes(vec![0; 2 * RECORD_BYTES]).await;
        Ok(())
    })
    .await
}

struct Archive {
    output: Output,
}

/// A path, and the entries yet to come.
type Directory = (Vec<u8>, Entries);

impl Archive {
    /// Writes a file or symlink, or the head of a directory with entries to follow.
    async fn add(
        &self,
        path: Vec<u8>,
        cid: Cid,
        access: EntryAccess,
        depth: usize,
    ) -> Result<Option<Directory>, Failure> {
        match open(&access, &cid).await? {
            Content::Directory => {
                self.head(EntryType::Directory, &path, b"", 0).await?;
                Ok(Some((path, access.list(cid, depth))))
            }
            Content::Symlink { target } => {
                self.head(EntryType::Symlink, &path, &target, 0).await?;
                Ok(None)
            }
            Content::File { bytes } => {
                self.head(EntryType::Regular, &path, b"", bytes).await?;
                let (mut pieces, mut written) = (cat(access, cid, 0..bytes), 0);
                while let Some(piece) = pieces.next().await {
                    let piece = piece?;
                    written += piece.len() as u64;
                    self.output.bytes(piece).await;
                }
                if written != bytes {
                    return Err(Failure::new("a file is shorter than its root says"));
                }
                self.pad(written).await;
                Ok(None)
            }
        }
    }

    async fn head(&self, kind: EntryType, path: &[u8], target: &[u8], bytes: u64) -> Result<(), Failure> {
        for (kind, long) in [(EntryType::GNULongName, path), (EntryType::GNULongLink, target)] {
            if NAME_BYTES_MAX < long.len() {
                self.output.bytes(header(kind, LONG_NAME, b"", long.len() as u64 + 1)).await;
                self.output.bytes([long, b"\0"].concat()).await;
                self.pad(long.len() as u64 + 1).await;
            }
        }
        self.output.bytes(header(kind, path, target, bytes)).await;
        Ok(())
    }

    /// Fills the last record.
    async fn pad(&self, bytes: u64) {
        let over = (bytes % RECORD_BYTES as u64) as usize;
        self.output.bytes(vec![0; (RECORD_BYTES - over) % RECORD_BYTES]).await;
    }
}

fn header(kind: EntryType, path: &[u8], target: &[u8], bytes: u64) -> Vec<u8> {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(if kind == EntryType::Directory { 0o755 } else { 0o644 });
    header.set_size(bytes);
    header.set_mtime(0);
    let old = header.as_old_mut();
    for (field, text) in [(&mut old.name, path), (&mut old.linkname, target)] {
        field.iter_mut().zip(text).for_each(|(field, byte)| *field = *byte);
    }
    header.set_cksum();
    header.as_bytes().to_vec()
}

/// Longer names stand in an entry of their own.
const NAME_BYTES_MAX: usize = 100;

const LONG_NAME: &[u8] = b"././@LongLink";

const RECORD_BYTES: usize = 512;

/// The longest path in an archive. It also bounds the depth.
const PATH_BYTES_MAX: usize = 4096;
