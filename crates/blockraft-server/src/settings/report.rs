//! The settings in force, with their sources.

use core::fmt;
use std::path::PathBuf;

use toml::Value;

/// The effective settings that a server would start with, and their sources.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Report {
    /// The settings file, if one was read.
    pub file: Option<PathBuf>,
    /// Every setting.
    pub settings: Vec<ReportedSetting>,
    /// Likely mistakes that don't prevent a start.
    pub warnings: Vec<String>,
}

/// One setting of a [`Report`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ReportedSetting {
    /// The key in the settings file.
    pub key: &'static str,
    /// The value, in the unit that the key states, such as bytes or seconds. `None` if the setting is unset and has no
    /// fixed default.
    ///
    /// In a URL, the credentials and the query string are replaced by `***`.
    pub value: Option<Value>,
    /// Where the value comes from.
    pub source: SettingSource,
}

/// Where the value of a setting comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SettingSource {
    /// Nothing sets the value.
    Default,
    /// The settings file.
    #[non_exhaustive]
    File {
        /// The path of the settings file.
        path: PathBuf,
        /// The line of the key, from 1.
        line: usize,
    },
    /// The environment variable of this name.
    Variable(String),
    /// A command-line flag, or [`ServerBuilder::set`](crate::ServerBuilder::set).
    Flag,
}

impl Report {
    /// Records a default that depends on the data directory.
    pub(crate) fn set_default(&mut self, key: &str, value: impl fmt::Display) {
        if let Some(setting) =
            self.settings.iter_mut().find(|found| found.key == key && found.source == SettingSource::Default)
        {
            setting.value = Some(value.to_string().into());
        }
    }

    /// Adds context to `error` that says where the offending settings were set. These are the settings whose keys
    /// appear in the error message or, if there are none, those whose values appear in it.
    pub(crate) fn blame(&self, error: anyhow::Error) -> anyhow::Error {
        let said = format!("{error:#}");
        let words: Vec<&str> = said.split([' ', ',', ':', '`']).collect();
        let is_quoted =
            |value: &Value| value.as_str().is_some_and(|text| text.contains(['/', ':']) && said.contains(text));
        let given = self.settings.iter().filter(|setting| setting.source != SettingSource::Default);
        let mut named: Vec<_> = given.clone().filter(|setting| words.contains(&setting.key)).collect();
        if named.is_empty() {
            named.extend(given.filter(|setting| setting.value.as_ref().is_some_and(is_quoted)));
        }
        let named: Vec<_> =
            named.iter().map(|ReportedSetting { key, source, .. }| format!("{key} ({source})")).collect();
        if named.is_empty() { error } else { error.context(format!("{} can't be used", named.join(" and "))) }
    }
}

impl fmt::Display for SettingSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File { path, line } => write!(f, "{}:{line}", path.display()),
            Self::Variable(name) => f.write_str(name),
            Self::Flag => f.write_str("flag"),
        }
    }
}

/// Replaces the user info and the query string of URLs with `***`, since they may contain passwords or tokens.
pub(super) fn without_credentials(value: Value) -> Value {
    if let Value::Array(items) = value {
        return Value::Array(items.into_iter().map(without_credentials).collect());
    }
    let Some((scheme, rest)) = value.as_str().and_then(|text| text.split_once("://")) else { return value };
    let (user, rest) = rest.rsplit_once('@').map_or(("", rest), |(_, rest)| ("***@", rest));
    let (rest, query) = rest.split_once('?').map_or((rest, ""), |(rest, _)| (rest, "?***"));
    format!("{scheme}://{user}{rest}{query}").into()
}
