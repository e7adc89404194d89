//! The handles through which tasks reach a real node and the stage.

use core::time::Duration;

use blockraft_node::Node;
use blockraft_node::internal::simulation::SimulatedProcess;
use blockraft_node_core::keeper::KeeperCatalog;
use tokio::time::sleep;

use crate::environment::Environment;
use crate::parameters::{RunParameters, Span};
use crate::real::executor::with_env;

/// A real node that has started.
#[derive(Clone, Debug)]
pub(crate) struct Host {
    pub(crate) boot: Boot,
    pub(crate) node: Node,
    pub(crate) process: SimulatedProcess,
    pub(crate) rows: KeeperCatalog,
}

/// One start of a node.
#[derive(Clone, Debug)]
pub(crate) struct Boot {
    pub(crate) node_index: usize,
    pub(crate) number: u64,
}

impl Host {
    /// Waits for microseconds of the stage's clock.
    pub(crate) async fn pause(&self, micros: u64) {
        sleep(self.boot.env(|env| env.duration(micros)).unwrap_or_default()).await;
    }
}

impl Boot {
    /// Gives a task the stage, with this node's checkers; `None` during a crash. `act` must not call the node.
    pub(crate) fn env<T>(&self, act: impl FnOnce(&mut Environment) -> T) -> Option<T> {
        with_env(|env| env.before_checkers_of(self.node_index, act))
    }

    /// Draws a delay on the node's clock.
    pub(crate) fn delay(&self, span: impl FnOnce(&RunParameters) -> Span) -> Duration {
        let draw = |env: &mut Environment| {
            let micros = span(&env.parameters).draw(&mut env.delays);
            env.duration(micros)
        };
        with_env(draw).unwrap_or_default()
    }
}
