//! What the members of a Raft group do with each other besides consensus.
