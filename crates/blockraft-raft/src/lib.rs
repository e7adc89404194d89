//! Replicates your state machine with Raft: members, snapshots, forwarding and reads included.
