//! The file that records lifted [fences](crate::RemovalFence), so that they aren't raised again.
//!
//! It has one line for each voter whose forced recovery the operator has undone: `v1 recovery of node 7`.

use std::collections::BTreeSet;
use std::io;

use blockraft_log::DataDamageError;
use blockraft_types::NodeId;

/// The name of the file in a node's directory.
pub const NAME: &str = "undone-recoveries";

/// Parses the `contents` of the file into the voters whose forced recovery was undone. A missing file yields an empty
/// set.
///
/// # Errors
/// The file is unreadable or damaged.
pub fn decode(contents: io::Result<Vec<u8>>) -> io::Result<BTreeSet<NodeId>> {
    let bytes = match contents {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
        contents => contents?,
    };
    let node = |line: &str| line.strip_prefix(PREFIX)?.strip_suffix('\n')?.parse().ok().map(NodeId);
    let nodes = str::from_utf8(&bytes).ok().and_then(|text| text.split_inclusive('\n').map(node).collect());
    nodes.ok_or_else(|| {
        let text =
            format!("the file `{NAME}` is damaged. Wipe the node whose forced recovery you undid, then delete it");
        io::Error::new(io::ErrorKind::InvalidData, DataDamageError::new(text))
    })
}

/// Returns the file's new contents, with the voter `by` added. Write them before deleting the fence file that records
/// `by` as the reporter of this node's removal.
///
/// # Errors
/// As [`decode`].
pub fn add(contents: io::Result<Vec<u8>>, by: NodeId) -> io::Result<Vec<u8>> {
    let mut nodes = decode(contents)?;
    nodes.insert(by);
    Ok(encode(&nodes))
}

pub(crate) fn encode(nodes: &BTreeSet<NodeId>) -> Vec<u8> {
    nodes.iter().flat_map(|node| format!("{PREFIX}{}\n", node.0).into_bytes()).collect()
}

const PREFIX: &str = "v1 recovery of node ";

#[cfg(test)]
mod tests {
    use std::io::ErrorKind;

    use blockraft_types::NodeId;

    use super::{add, decode};

    const GOLDEN: &[u8] = b"v1 recovery of node 3\nv1 recovery of node 17\n";

    #[test]
    fn the_format_is_stable() {
        let first = add(Err(ErrorKind::NotFound.into()), NodeId(17));
        assert_eq!(add(first, NodeId(3)).unwrap(), GOLDEN);
        assert_eq!(decode(Ok(GOLDEN.to_vec())).unwrap(), [NodeId(3), NodeId(17)].into());
        assert!(decode(Ok(Vec::new())).unwrap().is_empty());
    }

    #[test]
    fn an_unreadable_file_or_a_cut_line_is_an_error() {
        assert_eq!(decode(Err(ErrorKind::PermissionDenied.into())).unwrap_err().kind(), ErrorKind::PermissionDenied);
        for cut in (1..GOLDEN.len()).map(|length| &GOLDEN[..length]).filter(|cut| !cut.ends_with(b"\n")) {
            assert_eq!(decode(Ok(cut.to_vec())).unwrap_err().kind(), ErrorKind::InvalidData);
        }
    }
}
