//! The directories of three hosts of `blockraft-groups` that release 0.7.0 left without a shutdown, and a backup.
//!
//! All logs are `FileLog`s. The groups `names` and `counter` ran programs of the user docs, and the tests open them with the
//! types of those programs. The group `gone` was deleted on every host.

mod counter;
mod hosts;
mod names;

use blockraft_groups::Error;
use blockraft_raft::NodeId;

use crate::stored::groups::hosts::Hosts;

#[tokio::test]
async fn the_hosts_of_fb72db49_list_their_groups_and_refuse_the_deleted_one() {
    let hosts = Hosts::unpack();
    for id in 1..=3 {
        let host = hosts.start(id).await;
        let mut groups = host.groups();
        groups.sort();
        assert_eq!(groups, ["counter", "names"].map(|name| (name.to_owned(), NodeId(id))));
        let error = host.group("gone", NodeId(id)).await.unwrap_err();
        assert!(matches!(error, Error::Deleted { deleted, .. } if deleted == NodeId(id)), "{error}");
        host.shutdown().await;
    }
}
