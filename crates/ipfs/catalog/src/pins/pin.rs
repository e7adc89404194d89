//! Pin modes, and the limits on the work that one pin command may do.

use serde::{Deserialize, Serialize};

/// Whether a pin protects only its root block or the entire DAG.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PinMode {
    /// The root's block alone.
    Direct,
    /// The root's block and every block below it.
    Recursive,
}

/// The maximum size of a DAG that one command can pin recursively (an immediate pin).
///
/// All replicas must have the same limits from the first entry on, since the result of commands depends on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PinLimits {
    /// The maximum number of DAG nodes, including the root.
    pub dag_nodes_max: usize,
    /// The maximum number of links of all DAG nodes together.
    pub links_max: usize,
}

impl PinLimits {
    /// The limits that all releases use: 65,536 DAG nodes with 1,048,576 links.
    pub const FORMAT: Self = Self { dag_nodes_max: 1 << 16, links_max: 1 << 20 };
}

/// The limits for one step of a gradual pin.
///
/// All replicas must have the same limits from the first entry on, since the result of commands depends on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PinStepLimits {
    /// The maximum number of DAG nodes that a step examines.
    pub dag_nodes_max: usize,
    /// A step ends once it has processed at least this many links. It always finishes the current DAG node.
    pub links_max: usize,
}

impl PinStepLimits {
    /// The limits that all releases use: a step ends after 1,024 DAG nodes, or after the DAG node with which it reaches
    /// 10,000 links.
    pub const FORMAT: Self = Self { dag_nodes_max: 1_024, links_max: 10_000 };
}
