//! The Rust blocks of the user docs of release 0.7.0, compiled against the current crates.
//!
//! `programs` has a directory for each page. `main.rs` is the page's complete program, and `dependencies.toml` has the
//! dependencies that the page tells its readers to add; `cargo xtask ci --only released-programs` compiles these pairs outside
//! the workspace. The other files are the page's shorter examples.
//!
//! **If one of them stops compiling, fix your change.** A file may change only together with an upgrade step, as [`changes`]
//! checks. The files are included, so that rustfmt leaves them alone.
#![allow(
    dead_code,
    clippy::all,
    clippy::print_stdout,
    reason = "most of these programs need a cluster, and none may change"
)]

mod changes;

mod block_groups_adopt {
    include!("programs/block-groups/adopt.rs");
}

mod block_state {
    include!("programs/block-state/main.rs");
}

mod block_store {
    include!("programs/block-store/main.rs");
}

mod block_store_segment_store {
    include!("programs/block-store/segment_store.rs");
}

mod embedding {
    include!("programs/embedding/main.rs");
}

mod embedding_member {
    include!("programs/embedding/member.rs");
}

mod embedding_own_store {
    include!("programs/embedding/own_store.rs");
}

mod embedding_serve {
    include!("programs/embedding/serve.rs");
}

mod fault_tests {
    include!("programs/fault-tests/main.rs");
}

mod many_groups {
    include!("programs/many-groups/main.rs");
}

mod raft_groups_relocate {
    include!("programs/raft-groups/relocate.rs");
}

mod raft_groups_replace {
    include!("programs/raft-groups/replace.rs");
}

mod raft_groups_start {
    include!("programs/raft-groups/start.rs");
}

mod readme {
    include!("programs/readme/main.rs");

    #[test]
    fn the_readme_program_of_fb72db49_succeeds() {
        main().unwrap();
    }
}

mod state_machine_deduplicated {
    include!("programs/state-machine/deduplicated.rs");
}

mod state_machine_in_memory {
    include!("programs/state-machine/in_memory.rs");
}

mod state_machine {
    include!("programs/state-machine/main.rs");
}

mod transports_raft_node {
    include!("programs/transports/raft_node.rs");
}

mod transports_server {
    include!("programs/transports/server.rs");
}
