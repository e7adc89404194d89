//! The clients, each with a programming language and scripts.

use std::path::Path;
use std::process::Command;

use crate::clients::kit::Kit;

/// An unmodified client of Kubo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Client {
    JavaScript,
    Python,
}

/// The purpose of a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// Uses every part of the client's interface, and checks the responses.
    UseAll,
    /// Stores blocks, files and directories, and lists the acknowledged ones.
    Store,
}

impl Client {
    /// The name of the client's package.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::JavaScript => "kubo-rpc-client",
            Self::Python => "ipfshttpclient",
        }
    }

    /// The script for `task`, ready to run; the arguments are still missing.
    pub(crate) fn command(self, kit: &Kit, task: Task) -> Command {
        match (self, task) {
            (Self::JavaScript, Task::UseAll) => kit.node("kubo-rpc-client.js"),
            (Self::JavaScript, Task::Store) => kit.node("store.js"),
            (Self::Python, Task::UseAll) => kit.python("ipfshttpclient_scenario.py"),
            (Self::Python, Task::Store) => kit.python("store.py"),
        }
    }
}

/// The script that reads the CAR files of `list` through a gateway.
pub(crate) fn read_cars(kit: &Kit, gateway: &str, list: &Path) -> Command {
    let mut command = kit.node("read_cars.js");
    command.arg(gateway).arg(list);
    command
}
