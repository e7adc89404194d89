//! The clients, each with a programming language and scripts.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::clients::kit::Kit;
use crate::clients::registry::Unavailable;

/// An unmodified client of Kubo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Client {
    JavaScript,
    Python,
}

/// The purpose of a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Task {
    /// Uses every part of the client's interface, and checks the answers.
    UseAll,
    /// Stores blocks, files and directories, and lists the acknowledged ones.
    Store,
}

impl Client {
    /// Returns the clients that `install` could install, and a `skipped:` line for each one that is [`Unavailable`].
    pub(crate) fn available(install: impl Fn(Self) -> Result<()>) -> Result<(Vec<Self>, Vec<String>)> {
        let (mut clients, mut skipped) = (Vec::new(), Vec::new());
        for (client, part) in [
            (Self::JavaScript, "JavaScript part (kubo-rpc-client, reading back, promtool, Chromium)"),
            (Self::Python, "Python part (ipfshttpclient)"),
        ] {
            match install(client) {
                Ok(()) => clients.push(client),
                Err(error) if error.is::<Unavailable>() => {
                    skipped.push(format!("skipped: the {part} can't run: {error}"));
                }
                Err(error) => return Err(error),
            }
        }
        Ok((clients, skipped))
    }

    pub(crate) fn install(self, kit: &Kit) -> Result<()> {
        match self {
            Self::JavaScript => kit.install_javascript(),
            Self::Python => kit.install_python(),
        }
    }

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

/// The script for reading all files of `list` through a gateway.
pub(crate) fn read_back(kit: &Kit, gateway: &str, list: &Path) -> Command {
    let mut command = kit.node("read_back.js");
    command.arg(gateway).arg(list);
    command
}

#[cfg(test)]
mod tests {
    use anyhow::{bail, ensure};

    use super::{Client, Unavailable};

    #[test]
    fn an_unavailable_client_is_reported_and_the_other_still_runs() {
        for (missing, other) in [(Client::JavaScript, Client::Python), (Client::Python, Client::JavaScript)] {
            let install = |client: Client| {
                ensure!(client != missing, Unavailable("no registry".to_owned()));
                Ok(())
            };
            let (clients, skipped) = Client::available(install).unwrap();
            assert_eq!((clients, skipped.len()), (vec![other], 1));
            assert!(skipped[0].starts_with(&format!("skipped: the {missing:?} part")), "{skipped:?}");
            assert!(skipped[0].ends_with("no registry"), "{skipped:?}");
        }
    }

    #[test]
    fn any_other_error_of_an_installation_fails() {
        assert!(Client::available(|_| bail!("broken lock file")).is_err());
        assert!(Client::available(|_| Ok(())).unwrap().1.is_empty());
    }
}
