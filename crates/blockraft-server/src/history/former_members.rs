//! The file `former-members.toml`: the addresses of the members that a forced recovery has removed.
//!
//! A configuration drops the address of a removed member. The file has the format of `addresses.toml`.

use std::path::Path;

use blockraft_types::Membership;

use crate::address_file::{self, MemberAddresses};
use crate::data_dir::{DataDir, DataDirError};

/// Adds to the file the addresses of the other members of `before`, the configuration that a forced recovery has
/// replaced.
pub(crate) fn record(directory: &DataDir, before: &Membership) -> Result<(), DataDirError> {
    let mut former = read(directory.path());
    former.extend(address_file::of_members(directory.path(), &directory.identity, before));
    former.remove(&directory.identity.node);
    address_file::write_file(directory.path().join(FILE), &former)
}

/// Reads the former members' addresses. A damaged file is treated as empty, since the member list usually has the
/// addresses too.
pub(crate) fn read(data_dir: &Path) -> MemberAddresses {
    address_file::read_file(data_dir.join(FILE)).unwrap_or_default()
}

const FILE: &str = "former-members.toml";

#[cfg(test)]
mod tests {
    use std::fs;
    use std::net::SocketAddr;

    use blockraft_types::NodeId;

    use super::{read, record};
    use crate::data_dir::DataDir;
    use crate::init::{self, InitOptions};

    const GOLDEN: &str =
        "[[member]]\nnode = 2\naddress = \"127.0.0.1:2\"\n\n[[member]]\nnode = 3\naddress = \"db-3.example:4001\"\n";

    #[test]
    fn the_format_is_stable_and_a_repeated_recovery_keeps_the_addresses() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = temporary.path().join("cluster");
        let addresses = [1, 2, 3].map(|port| SocketAddr::from(([127, 0, 0, 1], port))).to_vec();
        init::run(InitOptions { dir: dir.clone(), addresses }).unwrap();
        let directory = DataDir::open(&dir.join("node-1")).unwrap();
        let mut membership = directory.identity.genesis();
        membership.addresses.insert(NodeId(3), "db-3.example:4001".to_owned());
        record(&directory, &membership).unwrap();
        membership.voters.retain(|node, _| *node == NodeId(1));
        record(&directory, &membership).unwrap();
        assert_eq!(fs::read_to_string(directory.path().join("former-members.toml")).unwrap(), GOLDEN);
        assert_eq!(Vec::from_iter(read(directory.path()).into_keys()), [NodeId(2), NodeId(3)]);
    }
}
