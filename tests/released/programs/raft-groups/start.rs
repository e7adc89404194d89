use std::path::PathBuf;

use blockraft_raft::{App, Builder, NodeId};

enum Start {
    Normal,
    Bootstrap,
    Restore(PathBuf),
    Recover(Vec<NodeId>),
}

fn configure<A: App>(builder: Builder<A>, start: Start) -> Builder<A> {
    match start {
        Start::Normal => builder.bootstrap_if(false),
        Start::Bootstrap => builder.bootstrap(),
        Start::Restore(backup) => builder.bootstrap_from(backup),
        Start::Recover(lost) => builder.force_recovery(lost),
    }
}
