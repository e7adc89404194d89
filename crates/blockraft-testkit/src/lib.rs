//! Tests your state machine or transport in whole Raft groups under faults.
