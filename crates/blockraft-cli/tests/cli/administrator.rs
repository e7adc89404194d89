//! Requests about imports, GC and references that only the client `admin` may make.

use blockraft_blocks::Cid;
use blockraft_client::{Client, ClientConfig, Consistency, DagError, PinOptions, ReferenceChange};
use blockraft_protocol::client::GiveUpReason;

use crate::harness::SingleNode;

#[test]
fn only_the_administrator_lists_imports_collects_and_makes_tokens() {
    let node = SingleNode::start();
    node.done(&["client", "issue", "guest", "--out", "guest"]);
    let unpinned = node.put(b"unpinned");
    let lines = ["imports ls", "imports end --all", "token add ci --scope read", "token rm ci", "gc --remove"];
    for line in ["config set collect off", "config unset collect", "owner set a", "owner rm a"].into_iter().chain(lines)
    {
        let arguments: Vec<&str> = line.split(' ').collect();
        let refused = node.run(&[&arguments[..], &["--client", "guest"]].concat());
        assert!(
            refused.code == 1 && refused.stderr.contains(&GiveUpReason::Forbidden.to_string()),
            "{line}: {}",
            refused.stderr
        );
        node.done(&["has", &unpinned, "--client", "guest"]);
        node.done(&arguments);
    }
}

#[tokio::test]
async fn only_the_administrator_changes_reserved_references() {
    let node = SingleNode::start();
    node.done(&["client", "issue", "guest", "--out", "guest"]);
    let connect = |dir| Client::connect(ClientConfig::load(&node.dir().join(dir)).unwrap());
    let guest = connect("guest").await.unwrap();
    let admin = connect("blockraft-data/client").await.unwrap();
    let root: Cid = node.put(b"root").parse().unwrap();
    guest.pin_set().add(&root, &PinOptions::default()).await.unwrap();
    let create = |name: &str| ReferenceChange { name: name.to_owned(), expected: None, target: Some(root.clone()) };
    let import = guest.open_import().await.unwrap();

    assert_forbidden(&guest.change_reference(create(RESERVED)).await);
    assert_forbidden(&import.publish(create(RESERVED)).await);
    admin.change_reference(create(RESERVED)).await.unwrap();
    let delete = ReferenceChange { name: RESERVED.to_owned(), expected: Some(root.clone()), target: None };
    assert_forbidden(&guest.change_reference(delete).await);
    assert!(admin.reference(RESERVED, Consistency::Linearizable).await.unwrap().is_some());

    guest.change_reference(create("changed")).await.unwrap();
    import.publish(create("published")).await.unwrap();
}

#[track_caller]
fn assert_forbidden(response: &Result<(), DagError>) {
    assert!(matches!(response, Err(DagError::Refused { reason: GiveUpReason::Forbidden, .. })), "{response:?}");
}

const RESERVED: &str = "blockraft/reserved";
