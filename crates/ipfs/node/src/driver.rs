//! The node's Raft driver types: the catalog is the state machine, and the data plane is the gate.

use blockraft_blocks::VouchedBlock;
use blockraft_driver::DriverHandle;
use blockraft_node_core::member::machine::CatalogMachine;
use blockraft_peers::PeerRequests;

use crate::data_plane::group_gate::BatchedInputGate;

/// The handle of the node's driver.
pub(crate) type NodeDriver = DriverHandle<CatalogMachine<VouchedBlock>, BatchedInputGate>;

/// The requests between the node and its peers.
pub(crate) type NodeRequests = PeerRequests<CatalogMachine<VouchedBlock>, BatchedInputGate>;
