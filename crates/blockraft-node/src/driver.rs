//! The driver of a node: the catalog as its state machine, the data plane at its gate.

use blockraft_blocks::VouchedBlock;
use blockraft_driver::DriverHandle;
use blockraft_member::machine::CatalogMachine;

use crate::plane::group_gate::GroupGate;

/// The handle of the node's driver.
pub(crate) type NodeDriver = DriverHandle<CatalogMachine<VouchedBlock>, GroupGate>;
