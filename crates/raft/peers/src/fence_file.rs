//! The file that persists a [fence](crate::RemovalFence) across restarts.
//!
//! It is one line, with the version of the format and the voter that reported the removal: `v1 reported by node 7`.

use std::io;

use blockraft_log::DataDamageError;
use blockraft_types::NodeId;

/// The name of the file in a node's directory.
pub const NAME: &str = "fenced";

/// Parses the `contents` of the fence file, and returns the voter that reported this node's removal; `None` only if the
/// file doesn't exist.
///
/// # Errors
/// The file is unreadable or damaged. The node must not start, since it may be fenced.
pub fn decode(contents: io::Result<Vec<u8>>) -> io::Result<Option<NodeId>> {
    let bytes = match contents {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        contents => contents?,
    };
    let id = str::from_utf8(&bytes).ok().and_then(|text| text.strip_prefix(PREFIX)?.strip_suffix('\n')?.parse().ok());
    let damaged = || {
        let text = format!(
            "the file `{NAME}` is damaged. It records that this node was removed from its cluster, so delete it only to \
             undo a mistaken forced recovery"
        );
        io::Error::new(io::ErrorKind::InvalidData, DataDamageError::new(text))
    };
    id.map(|id| Some(NodeId(id))).ok_or_else(damaged)
}

pub(crate) fn encode(by: NodeId) -> Vec<u8> {
    format!("{PREFIX}{}\n", by.0).into_bytes()
}

const PREFIX: &str = "v1 reported by node ";

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use blockraft_types::NodeId;

    use super::{decode, encode};

    const GOLDEN: &[u8] = b"v1 reported by node 17\n";

    #[test]
    fn the_format_is_stable() {
        assert_eq!(encode(NodeId(17)), GOLDEN);
        assert_eq!(decode(Ok(GOLDEN.to_vec())).unwrap(), Some(NodeId(17)));
    }

    #[test]
    fn only_a_missing_file_means_no_fence() {
        assert_eq!(decode(Err(ErrorKind::NotFound.into())).unwrap(), None);
        assert_eq!(decode(Err(ErrorKind::PermissionDenied.into())).unwrap_err().kind(), ErrorKind::PermissionDenied);
        for length in 0..GOLDEN.len() {
            assert_eq!(decode(Ok(GOLDEN[..length].to_vec())).unwrap_err().kind(), ErrorKind::InvalidData);
        }
    }
}
