//! The limits on the paths of an upload. Paths and CIDs stay in memory until the response is sent.

use blockraft_files::TreeBuilder;
use bytes::Bytes;

use crate::rpc::error::RpcError;

/// Counts the multipart parts of an upload, to enforce the limits.
#[derive(Debug, Default)]
pub(crate) struct UploadPartCount {
    parts: usize,
    name_bytes: usize,
}

impl UploadPartCount {
    pub(crate) fn admit(&mut self, path: &[u8]) -> Result<(), RpcError> {
        self.parts += 1;
        if self.parts > PARTS_MAX {
            return Err(RpcError::new(format!("more than {PARTS_MAX} files in one upload")));
        }
        self.name_bytes += path.len();
        if self.name_bytes > NAME_BYTES_MAX {
            return Err(RpcError::bad_request(format!("more than {NAME_BYTES_MAX} bytes of names in one upload")));
        }
        Ok(())
    }
}

/// Removes empty and `.` segments from a path. Fails if the path exceeds the limits.
pub(crate) fn clean_path(path: &[u8]) -> Result<Bytes, RpcError> {
    if path.len() > PATH_BYTES_MAX {
        return Err(RpcError::bad_request(format!("a path in an upload may have at most {PATH_BYTES_MAX} bytes")));
    }
    let names: Vec<&[u8]> = path.split(|byte| *byte == b'/').filter(|name| !matches!(*name, b"" | b".")).collect();
    if names.contains(&&b".."[..]) || names.len() > DEPTH_MAX {
        let path = String::from_utf8_lossy(path);
        return Err(RpcError::bad_request(format!("{path:?} is not a valid path in an upload")));
    }
    Ok(names.join(&b'/').into())
}

/// Fails if an upload has too many directories, counting those that only appear in paths and have no multipart part of
/// their own. Each directory takes far more memory than its name, and adds a line to the response.
pub(crate) fn check_directories(tree: &TreeBuilder<'_>) -> Result<(), RpcError> {
    if tree.directory_count() > DIRECTORIES_MAX {
        return Err(RpcError::bad_request(format!("more than {DIRECTORIES_MAX} directories in one upload")));
    }
    if tree.directory_path_bytes() > ALL_PATH_BYTES_MAX {
        let refusal = format!("more than {ALL_PATH_BYTES_MAX} bytes of paths for the directories in one upload");
        return Err(RpcError::bad_request(refusal));
    }
    Ok(())
}

const PARTS_MAX: usize = 1 << 20;

/// The maximum total length of the paths of all parts.
const NAME_BYTES_MAX: usize = 64 << 20;

const DIRECTORIES_MAX: usize = 1 << 17;

const PATH_BYTES_MAX: usize = 4096;

const ALL_PATH_BYTES_MAX: usize = 32 << 20;

/// The maximum number of segments in a path.
const DEPTH_MAX: usize = 128;
