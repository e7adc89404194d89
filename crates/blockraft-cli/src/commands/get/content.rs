//! Writes the files and directories at content paths to disk, or a single file to a stream.

use std::io;
use std::path::{Path, PathBuf};

use blockraft_blocks::{Cid, Codec};
use blockraft_client::ClientWithConsistency;
use blockraft_files::dag::node::UnixFsNode;
use blockraft_files::dag::path::ContentPath;
use blockraft_files::disk::{Existing, RestoreError, RestoreSummary, restore, resume_with};
use blockraft_files::{BlockAccess, Content, cat, open, resolve};
use blockraft_input::escape::escaped;
use futures::StreamExt;
use serde_json::json;

use crate::exit::{CliExitCode, CommandError};
use crate::file_failure::file_failure;
use crate::output::{Output, OutputFormat};
use crate::output_file::{FORCE_HINT, OutputStream};
use crate::progress::TransferProgress;
use crate::size;

/// Whether `root` is a file, and not a directory or a symbolic link.
pub(super) async fn is_file(access: &ClientWithConsistency, root: &Cid) -> Result<bool, CommandError> {
    let content = open(access, root).await.map_err(|error| file_failure(format_args!("getting {root}"), &error))?;
    Ok(matches!(content, Content::File { .. }))
}

/// Writes the file of a path to a stream.
pub(super) async fn print(
    access: &ClientWithConsistency,
    path: ContentPath,
    stream: &mut OutputStream,
    output: &mut Output,
) -> Result<(), CommandError> {
    let shown = path.to_string();
    let attempt = format!("getting {}", escaped(&shown));
    let root = resolve(access, path).await.map_err(|error| file_failure(&attempt, &error))?;
    let access = access.clone().reading_ahead();
    let mut pieces = cat(&access, root, 0..u64::MAX);
    let mut bytes = 0;
    while let Some(piece) = pieces.next().await {
        let piece = piece.map_err(|error| file_failure(&attempt, &error))?;
        stream.write(&piece, output)?;
        bytes += piece.len() as u64;
    }
    report(&shown, &stream.path().to_string_lossy(), 1, bytes, output)
}

/// Writes the file or directory at a content path to `to`, by default under the path's last segment.
pub(super) async fn write(
    access: &ClientWithConsistency,
    path: ContentPath,
    to: Option<&Path>,
    existing: Existing,
    resumes: bool,
    output: &mut Output,
) -> Result<(), CommandError> {
    let name = last_name(&path);
    let to = to.unwrap_or(&name);
    let shown = path.to_string();
    let attempt = format!("getting {}", escaped(&shown));
    let root = resolve(access, path).await.map_err(|error| file_failure(&attempt, &error))?;
    // Show no total when resuming a download: progress counts only newly written bytes, and it is unknown how many
    // remain.
    let shows_total = TransferProgress::is_visible(output.format()) && !(resumes && to.try_exists().unwrap_or(true));
    let total = if shows_total { total_bytes(access, &root).await } else { None };
    let progress = TransferProgress::new(total, output.format());
    let access = access.clone().reading_ahead();
    let watch = |bytes| progress.advance(bytes);
    let mut skipped = 0_u64;
    let mut exit = CliExitCode::Done;
    let mut hint = None;
    let mut skip = |error: RestoreError| {
        let failure = failure(to, &name, &error);
        if failure.exit == CliExitCode::Unreachable || is_disk_unusable(&error) {
            return Err(error);
        }
        progress.suspend(|| output.complain_of(&failure));
        (skipped, exit, hint) = (skipped + 1, exit.max(failure.exit), hint.take().or(failure.hint));
        Ok(())
    };
    let restored = if resumes {
        resume_with(&access, root, to, existing, &watch, &mut skip).await
    } else {
        restore(&access, root, to, existing, &watch).await
    };
    progress.finish();
    let RestoreSummary { files, bytes, found_bytes, has_skipped_metadata, .. } =
        restored.map_err(|error| failure(to, &name, &error))?;
    let to = to.display().to_string();
    let noun = if files == 1 { "file" } else { "files" };
    output.remark(format_args!("{}: {} in {files} {noun}", escaped(&to), size::human(bytes)));
    if found_bytes > 0 {
        output.remark(format_args!("Already on the disk: {}", size::human(found_bytes)));
    }
    if has_skipped_metadata {
        output.remark("Some stored modes or times weren't applied. Setuid and setgid never are.");
    }
    if skipped > 0 {
        let noun = if skipped == 1 { "entry" } else { "entries" };
        return Err(CommandError {
            hint,
            ..CommandError::new(exit, format!("{} is incomplete: {skipped} {noun} failed", escaped(&to)))
        });
    }
    report(&shown, &to, files, bytes, output)
}

fn report(path: &str, to: &str, files: u64, bytes: u64, output: &mut Output) -> Result<(), CommandError> {
    match output.format() {
        OutputFormat::Text => Ok(()),
        OutputFormat::Json => output.line("", || json!({ "path": path, "output": to, "files": files, "bytes": bytes })),
    }
}

/// Returns the content size that the root block declares, for the progress bar. Returns `None` on errors, which the
/// download itself reports.
async fn total_bytes(access: &ClientWithConsistency, root: &Cid) -> Option<u64> {
    let name = *root.multihash().filter(|_| root.codec() == Codec::DAG_PB)?;
    let block = access.get_blocks(&[name]).await.ok()?.pop()??;
    claimed_bytes(&UnixFsNode::read(root, block.bytes()).ok()?)
}

/// Returns the size in bytes that a UnixFS node declares. For a directory this is an overestimate, since it includes
/// the blocks that only contain links.
fn claimed_bytes(node: &UnixFsNode) -> Option<u64> {
    node.message.file_size.or_else(|| node.links.iter().try_fold(0_u64, |sum, link| sum.checked_add(link.size?)))
}

/// Whether the error means that the disk is full or read-only, so that writing the remaining entries would fail too.
fn is_disk_unusable(error: &RestoreError) -> bool {
    let kinds = [io::ErrorKind::StorageFull, io::ErrorKind::QuotaExceeded, io::ErrorKind::ReadOnlyFilesystem];
    matches!(error, RestoreError::Write { source, .. } if kinds.contains(&source.kind()))
}

/// The error for a failure to write the file or directory `name` to `target`.
pub(super) fn failure(target: &Path, name: &Path, error: &RestoreError) -> CommandError {
    // Report an entry's path under `target`, not under the temporary copy next to it, which has already been removed.
    let attempt = |path: &Path| {
        let path: PathBuf = target.iter().chain(path.iter().skip(target.iter().count())).collect();
        format!("writing {}", escaped(path.display()))
    };
    let failure = CommandError::failed(attempt(target), error);
    match error {
        RestoreError::FileExists => failure.hint(FORCE_HINT),
        RestoreError::DirectoryExists => failure.hint(format!(
            "a directory is never replaced: resume the download with --continue, or name a new path with \
             --output, such as {}",
            escaped(target.join(name).display())
        )),
        RestoreError::TooManyEntries => failure.hint("get the subdirectories one at a time"),
        RestoreError::Read { path, source } => file_failure(attempt(path), &**source),
        RestoreError::Write { path, source } => CommandError::failed(attempt(path), source),
        RestoreError::OtherContent { path } => {
            CommandError::failed(attempt(path), &io::Error::other("the file exists with different content"))
                .hint("replace it with --force")
        }
        RestoreError::OtherKind { path } => {
            CommandError::failed(attempt(path), &io::Error::other("an entry of another type exists there"))
                .hint("specify another path with --output, or move the entry away")
        }
        _ => failure,
    }
}

/// Returns the default output name for a content path: its last segment, or the root CID if it has no segments. The
/// result is never `.` or `..`, and contains no `/`.
pub(super) fn last_name(path: &ContentPath) -> PathBuf {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;
    path.names.last().map_or_else(|| path.root.to_string().into(), |name| OsStr::from_bytes(name).into())
}

#[cfg(test)]
mod tests {
    use blockraft_blocks::Cid;
    use blockraft_files::dag::dag_pb::PbLink;
    use blockraft_files::dag::node::UnixFsNode;
    use blockraft_files::dag::unixfs::UnixFs;
    use blockraft_files::disk::RestoreError;

    use super::{claimed_bytes, failure};

    #[test]
    fn the_total_is_the_size_of_a_file_or_the_sum_of_the_links_of_a_directory() {
        let total = |message: &'static [u8], sizes: [Option<u64>; 2]| {
            let links = sizes.map(|size| PbLink { name: None, cid: "bafkqaaa".parse::<Cid>().unwrap(), size });
            claimed_bytes(&UnixFsNode { links: links.into(), message: UnixFs::decode(&message.into()).unwrap() })
        };
        let file_of_5_bytes = b"\x08\x02\x18\x05";
        let directory = b"\x08\x01";
        assert_eq!(total(file_of_5_bytes, [Some(3), Some(4)]), Some(5));
        assert_eq!(total(directory, [Some(3), Some(4)]), Some(7));
        assert_eq!([None, Some(u64::MAX)].map(|size| total(directory, [Some(3), size])), [None; 2]);
    }

    #[test]
    fn an_existing_directory_gets_a_hint_with_a_path_inside() {
        let hint = failure("Documents".as_ref(), "may.txt".as_ref(), &RestoreError::DirectoryExists).hint.unwrap();
        assert!(hint.contains("Documents/may.txt") && !hint.contains("remove"), "{hint}");
    }
}
