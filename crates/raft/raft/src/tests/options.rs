//! The options of a member as people type them.

use blockraft_driver::RaftConfig;
use blockraft_types::NodeId;

use crate::error::ErrorKind;
use crate::member_list::parse;
use crate::node::RaftNode;
use crate::storage::memory::MemoryStorage;
use crate::tests::group::{Group, assert_error};
use crate::tests::list::List;

#[test]
fn lists_may_have_spaces_lines_and_any_order() {
    let members = [(1, "a:7"), (2, "[::1]:8")].map(|(id, address)| (NodeId(id), address.parse().unwrap()));
    for list in ["1=a:7,2=[::1]:8", " 2 = [::1]:8 , 1 = a:7, ", "1=a:7\r\n2=[::1]:8\r\n", "01=a:7;\t2=[::1]:8"] {
        assert_eq!(parse(list).unwrap(), members.clone().into());
    }
}

#[test]
fn a_wrong_list_is_refused_with_its_wrong_part() {
    for wrong in ["a:7", "1=a", "1=a:0", "0=a:7", "-1=a:7", "x=a:7", "1=http://a:7", "1=::1:7", "1=a:70000", "1="] {
        assert_error(&parse(&format!("5=b:7,{wrong}")).unwrap_err(), ErrorKind::Invalid, wrong);
    }
    assert_error(&parse("1=a:7,1=b:7").unwrap_err(), ErrorKind::Invalid, "twice");
    let of_size = |size| parse(&(1..=size).map(|id| format!("{id}=a:{id}")).collect::<Vec<_>>().join(","));
    assert_eq!(of_size(16).unwrap().len(), 16);
    assert_error(&of_size(17).unwrap_err(), ErrorKind::Invalid, "more than 16");
}

#[tokio::test(start_paused = true)]
async fn a_missing_or_wrong_option_is_named() {
    let mut group = Group::of(1).await;
    group.shut_down(1).await;
    let bare = || RaftNode::builder(NodeId(1), List::default());
    let stored = || bare().in_memory(&MemoryStorage::new());
    for (builder, words) in [
        (bare(), "`on_disk`"),
        (stored(), "`transport`"),
        (stored().transport(group.network.clone()).members("2=b:7"), "`1=host:port`"),
        (group.builder(1).config(RaftConfig::default().with_max_log_entries(0)), "max_log_entries"),
        (group.builder(2).in_memory(&group.storages[&1]), "belongs to member 1"),
    ] {
        assert_error(&builder.start().await.unwrap_err(), ErrorKind::Invalid, words);
    }
}
