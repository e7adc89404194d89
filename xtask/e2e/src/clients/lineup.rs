//! Decides which scripts run, given what this machine could install.

use std::path::PathBuf;

use anyhow::Result;

use crate::clients::browser::Browser;
use crate::clients::client::Client;
use crate::clients::registry::Unavailable;

/// What runs against the cluster. Reading back through the gateway needs no tool, and always runs.
#[derive(Debug)]
pub(crate) struct Lineup {
    pub(crate) clients: Vec<Client>,
    /// Whether IPLD's JavaScript packages read the gateway's CAR files too.
    pub(crate) has_car_reader: bool,
    pub(crate) promtool: Option<PathBuf>,
    pub(crate) browser: Option<Browser>,
    /// A `skipped:` line for everything else.
    pub(crate) skipped: Vec<String>,
}

/// The result of each installation.
#[derive(Debug)]
pub(crate) struct Installed {
    pub(crate) javascript: Result<()>,
    pub(crate) python: Result<()>,
    pub(crate) promtool: Result<PathBuf>,
    pub(crate) browser: Result<Browser>,
}

impl Lineup {
    /// Skips what is [`Unavailable`], and fails on any other error.
    pub(crate) fn decide(installed: Installed) -> Result<Self> {
        let mut skipped = Vec::new();
        let javascript = sift(installed.javascript, &[Client::JavaScript.name(), CAR_READER], &mut skipped)?;
        let python = sift(installed.python, &[Client::Python.name()], &mut skipped)?;
        let promtool = sift(installed.promtool, &["the check of metrics and alert rules"], &mut skipped)?;
        let browser = sift(installed.browser, &["the sites test", "the web console test"], &mut skipped)?;
        let clients = [javascript.map(|()| Client::JavaScript), python.map(|()| Client::Python)];
        let clients = clients.into_iter().flatten().collect();
        Ok(Self { clients, has_car_reader: javascript.is_some(), promtool, browser, skipped })
    }
}

/// Returns what was installed for `user`. If that is [`Unavailable`], prints a `skipped:` line and returns `None`.
pub(crate) fn or_skip<T>(installed: Result<T>, user: &str) -> Result<Option<T>> {
    let mut skipped = Vec::new();
    let installed = sift(installed, &[user], &mut skipped)?;
    for line in skipped {
        println!("{line}");
    }
    Ok(installed)
}

fn sift<T>(installed: Result<T>, users: &[&str], skipped: &mut Vec<String>) -> Result<Option<T>> {
    match installed {
        Ok(installed) => Ok(Some(installed)),
        Err(error) if error.is::<Unavailable>() => {
            skipped.extend(users.iter().map(|user| format!("skipped: {user} can't run: {error}")));
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

pub(crate) const CAR_READER: &str = "@ipld/car";

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use anyhow::{Result, anyhow};

    use super::{Browser, Client, Installed, Lineup, Unavailable, or_skip};

    fn everything() -> Installed {
        Installed { javascript: Ok(()), python: Ok(()), promtool: Ok(PathBuf::new()), browser: Ok(Browser::default()) }
    }

    fn lacking<T>(tool: &str) -> Result<T> {
        Err(Unavailable(format!("no {tool}")).into())
    }

    #[test]
    fn with_all_tools_nothing_is_skipped() {
        let lineup = Lineup::decide(everything()).unwrap();
        assert_eq!(lineup.clients, [Client::JavaScript, Client::Python]);
        assert!(lineup.has_car_reader && lineup.promtool.is_some() && lineup.browser.is_some());
        assert!(lineup.skipped.is_empty());
    }

    #[test]
    fn without_npm_only_the_javascript_clients_are_skipped() {
        let lineup = Lineup::decide(Installed { javascript: lacking("npm"), ..everything() }).unwrap();
        assert_eq!(lineup.clients, [Client::Python]);
        assert!(!lineup.has_car_reader && lineup.promtool.is_some() && lineup.browser.is_some());
        let expected = ["skipped: kubo-rpc-client can't run: no npm", "skipped: @ipld/car can't run: no npm"];
        assert_eq!(lineup.skipped, expected);
    }

    #[test]
    fn without_pypi_the_javascript_clients_and_promtool_still_run() {
        let installed = Installed { python: lacking("PyPI"), browser: lacking("PyPI"), ..everything() };
        let lineup = Lineup::decide(installed).unwrap();
        assert_eq!(lineup.clients, [Client::JavaScript]);
        assert!(lineup.has_car_reader && lineup.promtool.is_some() && lineup.browser.is_none());
        assert_eq!(lineup.skipped.len(), 3);
    }

    #[test]
    fn without_promtool_the_browser_still_runs() {
        let lineup = Lineup::decide(Installed { promtool: lacking("promtool"), ..everything() }).unwrap();
        assert!(lineup.promtool.is_none() && lineup.browser.is_some());
        assert_eq!((lineup.clients.len(), lineup.skipped.len()), (2, 1));
    }

    #[test]
    fn any_other_error_of_an_installation_fails() {
        assert!(Lineup::decide(Installed { javascript: Err(anyhow!("broken lock file")), ..everything() }).is_err());
        assert!(Lineup::decide(Installed { browser: Err(anyhow!("no such version")), ..everything() }).is_err());
        assert!(or_skip::<()>(Err(anyhow!("broken lock file")), "Helia").is_err());
        assert_eq!(or_skip(Ok(1), "Helia").unwrap(), Some(1));
    }
}
