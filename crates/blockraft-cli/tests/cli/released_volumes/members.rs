//! Starts the three members of an archive on free ports, with `client` as the directory of their client.

use std::fs;

use blockraft_server::{ClusterPlan, ClusterSecret, Server};
use blockraft_types::{MembershipChange, NodeId};

use crate::harness::{TEST_TIMEOUT, wait_until};
use crate::released_volumes::Archive;
use crate::trio::free_addresses;

impl Archive {
    pub(super) fn start_members(&self) -> Vec<Server> {
        let addresses = self.relocate_client();
        let servers = Vec::from(NAMES.map(|name| self.start_member(name, &addresses)));
        wait_for_addresses(&servers, &addresses);
        servers
    }

    /// Starts two members, checks each with `assert_state`, and makes a write that needs the current cluster version.
    /// Then starts the third member, which must have the write and the same state.
    pub(super) fn open_two_then_the_third(&self, assert_state: impl Fn(&Server)) -> Vec<Server> {
        let addresses = self.relocate_client();
        let [first, second, third] = NAMES;
        let mut servers = Vec::from([first, second].map(|name| self.start_member(name, &addresses)));
        wait_for_addresses(&servers, &addresses[..2]);
        self.move_third_member(&servers[0], &addresses[2]);
        wait_for_addresses(&servers, &addresses);
        servers.iter().for_each(&assert_state);
        self.run("owner set quorum --client client --node 1");

        servers.push(self.start_member(third, &addresses));
        wait_for_addresses(&servers, &addresses);
        let owners = self.run("owner ls --json --client client --node 3").objects();
        assert!(owners.iter().any(|owner| owner["name"] == "quorum"), "{owners:?}");
        self.run("owner rm quorum --client client --node 3");
        assert_state(&servers[2]);
        servers
    }

    /// Returns the new addresses of the members.
    fn relocate_client(&self) -> [String; 3] {
        let addresses: [String; 3] = free_addresses(3).try_into().unwrap();
        let [first, second, third] = &addresses;
        fs::rename(self.path("m1/client"), self.path("client")).unwrap();
        self.run(&format!("members relocate --client client 1={first} 2={second} 3={third}"));
        addresses
    }

    fn start_member(&self, name: &str, [first, second, third]: &[String; 3]) -> Server {
        let secret = ClusterSecret::read(self.path("cluster.secret")).unwrap();
        let plan = ClusterPlan::new(name, &format!("m1={first},m2={second},m3={third}"), secret).unwrap();
        self.start_with_swarm(self.builder(name).member_of(plan))
    }

    /// A member reports its new address only while it runs.
    fn move_third_member(&self, server: &Server, address: &str) {
        let node = NodeId(3);
        let incarnation = server.node().memberships().borrow().membership.incarnation(node).unwrap();
        let change = MembershipChange::AddLearner { node, incarnation, address: Some(address.to_owned()) };
        self.runtime.block_on(server.node().change_members(change)).unwrap();
    }
}

/// Waits until all servers know these addresses of the first members. Until then, a client would learn the stored
/// addresses from the servers, and dial them.
fn wait_for_addresses(servers: &[Server], addresses: &[String]) {
    let has_addresses = |server: &Server| {
        server.node().memberships().borrow().membership.addresses.values().take(addresses.len()).eq(addresses)
    };
    wait_until("the new addresses", TEST_TIMEOUT, || servers.iter().all(has_addresses));
}

const NAMES: [&str; 3] = ["m1", "m2", "m3"];
