//! Members that join and leave while a client runs.

use std::time::Duration;

use blockraft_protocol::client::{ChangeMembersOutcome, Operation, OperationResult, Request};
use blockraft_types::{MembershipChange, NodeId};
use tokio::task::yield_now;
use tokio::time::advance;

use crate::client::Client;
use crate::config::{ClientOptions, UnlistedMemberPolicy};
use crate::put::PutError;
use crate::tests::scripted::{Cluster, Life, Reply, block, honest, scripts, status, success_reply};

/// A node that reports these members as of entry `commit`, and carries out every request.
fn naming(commit: u64, members: &'static [u64]) -> impl FnMut(&Request) -> Reply + Send + 'static {
    let mut rest = honest(commit, &[]);
    move |request| match request.operation {
        Operation::Status => success_reply(commit, status(commit, members)),
        _ => rest(request),
    }
}

fn known(client: &Client) -> Vec<u64> {
    client.members().iter().map(|member| member.node.0).collect()
}

/// A client that knows node 1 alone, and was used a while ago and now.
async fn used(nodes: &Cluster, others: UnlistedMemberPolicy) -> Client {
    let client = nodes.client_of(&[1], ClientOptions { others, ..ClientOptions::default() });
    for text in ["hello", "world"] {
        client.put(block(text)).await.unwrap();
        advance(Duration::from_secs(11)).await;
    }
    client.put(block("again")).await.unwrap();
    // Lets the client's background request finish.
    for _ in 0..10 {
        yield_now().await;
    }
    client
}

#[tokio::test(start_paused = true)]
async fn a_client_goes_on_with_members_that_it_was_told_of() {
    let nodes = Cluster::new([naming(7, &[1, 2, 3]), naming(7, &[1, 2, 3]), naming(7, &[1, 2, 3])]);
    let client = used(&nodes, UnlistedMemberPolicy::Learn).await;
    assert_eq!(known(&client), [1, 2, 3]);
    nodes.becomes(1, Life::Killed);
    advance(Duration::from_secs(1)).await;
    client.put(block("elsewhere")).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_change_whose_response_was_lost_is_none_that_was_there_before() {
    let change = || MembershipChange::Reconfigure { promote: [NodeId(4)].into(), remove: [NodeId(3)].into() };
    for (lost, expected) in [(true, ChangeMembersOutcome::Changed), (false, ChangeMembersOutcome::AlreadySo)] {
        let first = move |_: &Request| if lost { Reply::Lost } else { Reply::NotSent };
        let second =
            |_: &Request| success_reply(7, OperationResult::ChangeMembers { outcome: ChangeMembersOutcome::AlreadySo });
        let nodes = Cluster::new(scripts([Box::new(first), Box::new(second)]));
        assert_eq!(nodes.client().change_members(change()).await.unwrap(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_that_is_to_ask_nobody_else_asks_nobody_else() {
    let nodes = Cluster::new([naming(7, &[1, 2]), naming(7, &[1, 2])]);
    let client = used(&nodes, UnlistedMemberPolicy::Never).await;
    assert_eq!(known(&client), [1]);
    nodes.becomes(1, Life::Killed);
    advance(Duration::from_secs(1)).await;
    let put = client.put(block("elsewhere")).await;
    assert!(matches!(put, Err(PutError::Unavailable(_))), "{put:?}");
    assert!(nodes.requests(2).is_empty());
}

#[tokio::test(start_paused = true)]
async fn members_that_are_named_no_more_are_forgotten_and_an_old_word_undoes_nothing() {
    let nodes = Cluster::new([honest(1, &[]), honest(1, &[]), honest(1, &[]), honest(1, &[])]);
    let client = nodes.client_of(&[1], ClientOptions::default());
    let told = |commit, members| {
        let OperationResult::Status(status) = status(commit, members) else { unreachable!() };
        client.pool.known_members.learn(&status);
        known(&client)
    };
    assert_eq!(told(10, &[1, 2, 3]), [1, 2, 3]);
    assert_eq!(told(5, &[1]), [1, 2, 3], "that node is behind");
    assert_eq!(told(11, &[3, 4]), [1, 3, 4], "what the configuration says stays");
}

#[tokio::test(start_paused = true)]
async fn the_status_of_all_is_that_of_those_who_are_members_now() {
    let nodes = Cluster::new([naming(9, &[1, 3]), naming(4, &[1, 2]), naming(9, &[1, 3])]);
    let client = nodes.client_of(&[1, 2], ClientOptions::default());
    let rows = async || client.status_all().await.iter().map(|(member, said)| (member.node.0, said.is_ok())).collect();
    let all: Vec<(u64, bool)> = rows().await;
    assert_eq!(all, [(1, true), (2, true), (3, true)], "whoever answers is shown");
    nodes.becomes(2, Life::Killed);
    nodes.becomes(3, Life::Killed);
    let all: Vec<(u64, bool)> = rows().await;
    assert_eq!(all, [(1, true), (3, false)], "a dead member is shown, a dead stranger isn't");
    assert!(client.status_of(NodeId(3)).await.is_err());
}
