//! Futures that were `Sync` in release 0.3.0, which a plain `BoxFuture` below them would end.

use blockraft_client::{Client, ClientConfig};
use blockraft_node::{Consistency, Node};

fn is_sync(_: impl Sync) {}

const _: fn(&Node, ClientConfig) = |node, config| {
    is_sync(Client::connect(config));
    is_sync(node.count(Consistency::Local));
    is_sync(node.has_many(&[], Consistency::Local));
    is_sync(node.batch(Vec::new(), Consistency::Local));
    is_sync(node.references(String::new(), None, 1, Consistency::Local));
};
