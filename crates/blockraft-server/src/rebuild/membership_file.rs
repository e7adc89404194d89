//! The file `membership`: a copy of the current Raft configuration, for a start at which the catalog is unusable.
//!
//! The copy decides only whether a rebuild begins and whom the node dials. The copy is never used to count votes.

use core::time::Duration;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use blockraft_node::Node;
use blockraft_types::Membership;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::warn;

use crate::durable_file;

/// Reads the saved Raft configuration from a data directory. Returns `None` if the file is missing or damaged.
pub(crate) fn read(directory: &Path) -> io::Result<Option<Membership>> {
    let mut bytes = Vec::new();
    match File::open(directory.join(FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?.take(BYTES_MAX).read_to_end(&mut bytes)?,
    };
    let body = bytes.get(MAGIC.len() + Membership::default().digest().as_bytes().len()..);
    Ok(body.and_then(|body| Membership::decode(body).ok()).filter(|membership| encode(membership) == bytes))
}

/// Saves the Raft configuration of `node` to the file whenever it changes, until the node stops.
pub(crate) async fn keep(node: &Node, directory: PathBuf) {
    let mut memberships = node.memberships();
    loop {
        let directory = directory.clone();
        let membership = memberships.borrow_and_update().membership.clone();
        let write = move || match read(&directory) {
            Ok(Some(kept)) if kept == membership => Ok(()),
            Ok(_) | Err(_) => durable_file::replace(&directory.join(FILE), &encode(&membership))
                // If the write fails, delete the outdated file: it could allow a rebuild although no other member can
                // supply the catalog.
                .inspect_err(|_| drop(durable_file::remove(&directory.join(FILE)))),
        };
        if let Ok(Err(error)) = spawn_blocking(write).await {
            warn!(error = &error as &dyn std::error::Error, "membership_not_kept");
            sleep(RETRY_INTERVAL).await;
        } else if memberships.changed().await.is_err() {
            return;
        }
    }
}

fn encode(membership: &Membership) -> Vec<u8> {
    [MAGIC, membership.digest().as_bytes(), &membership.encode()].concat()
}

const FILE: &str = "membership";
/// The file's magic bytes. The last byte is the format version.
const MAGIC: &[u8] = b"brmembr\x01";
const BYTES_MAX: u64 = 1 << 20;
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

#[cfg(test)]
mod tests {
    use blockraft_types::{Incarnation, Membership, NodeId};

    use super::{FILE, encode, read};
    use crate::tests::mutated::check_file;

    #[test]
    fn mutated_membership_files_never_give_another_membership() {
        let mut kept = Membership::of_voters([1, 2].map(|id| (NodeId(id.into()), Incarnation::from_bytes([id; 16]))));
        kept.addresses.insert(NodeId(1), "a.test:4001".to_owned());
        check_file(FILE, &[encode(&kept)], |dir, _| {
            read(dir).unwrap().inspect(|read| assert_eq!(*read, kept)).is_some()
        });
    }
}
