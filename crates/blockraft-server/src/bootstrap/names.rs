//! Maps member names to node ids, in a cluster that was bootstrapped from a shared secret.
//!
//! Each member is started with a member list, which maps names to addresses, and the Raft configuration maps those
//! addresses to node ids. So a name passes on to a replacement member, and any one member knows all names. Records in
//! the catalog supply the names that the lists lack.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use blockraft_client::ClientConfig;
use blockraft_protocol::health::NodeNames;
use blockraft_transport::PeerAddress;
use blockraft_types::{Membership, NodeId};
use futures::future::join_all;

use crate::address_file::{self, MemberAddresses};
use crate::bootstrap::inquiry::{BootstrapInquiryResponse, ask};
use crate::bootstrap::volume::MemberVolume;
use crate::data_dir::NodeFile;

/// Maps each name from the member lists, in lower case, to node ids and addresses. If the members' lists differ, one
/// name can match several members.
#[derive(Clone, Debug, Default)]
pub struct MemberNames(BTreeMap<String, MemberNameMatches>);

#[derive(Clone, Debug, Default)]
struct MemberNameMatches {
    nodes: BTreeSet<NodeId>,
    addresses: BTreeSet<String>,
}

impl MemberNames {
    /// Collects the names by asking each member in `config` for its member list. Members that don't respond, or have no
    /// list, are skipped.
    pub async fn ask(config: &ClientConfig) -> Self {
        let asking = config.members.iter().map(|member| ask(&member.address, &config.credentials, config.cluster));
        let responses = join_all(asking).await;
        let running = || responses.iter().flatten().filter_map(BootstrapInquiryResponse::running);
        let mut names = Self::default();
        let Some(newest) = running().max_by_key(|running| running.index) else { return names };
        for running in running() {
            let mut addresses = running.addresses();
            // Drop node ids that aren't in the newest configuration: a lagging member may still report the id of a
            // replaced one.
            addresses.retain(|node, _| newest.members.iter().any(|member| member.node == *node));
            names.add(&running.listed, &addresses);
        }
        names
    }

    /// Reads the member list from the volume that contains `data_dir`, and matches its names to the node ids in
    /// `membership`.
    ///
    /// # Errors
    /// A file can't be read.
    pub fn read(data_dir: &Path, membership: &Membership) -> Result<Self, anyhow::Error> {
        let addresses = address_file::of_members(data_dir, &NodeFile::read(data_dir)?, membership);
        let mut names = Self::default();
        names.add(&MemberVolume::listed_around(data_dir)?, &addresses);
        Ok(names)
    }

    fn add(&mut self, listed: &BTreeMap<String, String>, addresses: &MemberAddresses) {
        // Skip numeric names: commands parse a number as a node id, which may belong to another member.
        for (name, address) in listed.iter().filter(|(name, _)| name.parse::<u64>().is_err()) {
            let holders = addresses.iter().filter(|(_, held)| held.as_str().eq_ignore_ascii_case(address));
            let meanings = self.0.entry(name.clone()).or_default();
            meanings.nodes.extend(holders.map(|(node, _)| *node));
            meanings.addresses.insert(address.clone());
        }
    }

    /// Adds the names `recorded` in the catalog for members that are in no member list. The lists are more recent, so a
    /// listed name is never reassigned.
    pub fn complete(&mut self, recorded: &NodeNames, is_member: impl Fn(NodeId) -> bool) {
        let is_listed = |(node, name)| self.members().any(|listed| listed.0 == name || listed.1 == node);
        let missing: Vec<_> = recorded.iter().filter(|it| is_member(it.0) && !is_listed(*it)).collect();
        for (node, name) in missing {
            self.0.entry(name.to_owned()).or_default().nodes.insert(node);
        }
    }

    /// Returns the name of each member whose name is unambiguous.
    #[must_use]
    pub fn unique(&self) -> NodeNames {
        self.members().filter_map(|(_, node)| Some((node, self.of(node)?.to_owned()))).collect()
    }

    /// Iterates over all pairs of a member name and a node id. An ambiguous name occurs once for each member that it
    /// may refer to.
    pub fn members(&self) -> impl Iterator<Item = (&str, NodeId)> {
        self.0.iter().flat_map(|(name, meanings)| meanings.nodes.iter().map(move |node| (name.as_str(), *node)))
    }

    /// Returns a member name that refers to `node` and to no other member.
    #[must_use]
    pub fn of(&self, node: NodeId) -> Option<&str> {
        self.0.iter().find(|(_, meanings)| meanings.nodes.iter().eq([&node])).map(|(name, _)| name.as_str())
    }

    /// The addresses that the member lists give for `name`, whether or not a current member has them.
    #[must_use]
    pub fn addresses(&self, name: &str) -> Vec<PeerAddress> {
        let listed = self.0.get(name).into_iter().flat_map(|meanings| &meanings.addresses);
        listed.filter_map(|address| address.parse().ok()).collect()
    }
}

#[cfg(test)]
mod tests {
    use blockraft_types::NodeId;

    use super::MemberNames;

    #[test]
    fn records_name_only_the_members_that_the_lists_miss() {
        let mut names = MemberNames::default();
        let listed = [("a".to_owned(), "a:1".to_owned()), ("b".to_owned(), "moved:1".to_owned())].into();
        names.add(&listed, &[(NodeId(1), "a:1".parse().unwrap())].into());
        let recorded = [(1, "renamed"), (2, "b"), (3, "a"), (4, "twice"), (5, "twice"), (6, "removed")];
        let recorded = recorded.into_iter().map(|(node, name)| (NodeId(node), name.to_owned())).collect();
        names.complete(&recorded, |node| node != NodeId(6));
        assert_eq!(names.unique().iter().collect::<Vec<_>>(), [(NodeId(1), "a"), (NodeId(2), "b")]);
    }
}
