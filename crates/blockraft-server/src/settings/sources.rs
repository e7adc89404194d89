//! Merges the settings file, environment variables and flags, and reports where an invalid value came from.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::path::Path;

use blockraft_catalog::settings_records::PIN_EXPIRY_PAUSED;
use blockraft_driver::RaftConfig;
use blockraft_input::{text, value};
use serde::de::Error as _;
use toml::{Spanned, Table, Value};
use tracing::warn;

use crate::input_rules::{is_quotable, refuse_secret};
use crate::settings::forms::RawValue;
use crate::settings::keys::{InvalidSetting, SettingKeys};
use crate::settings::node::{Settings, SettingsError};
use crate::settings::raft;
use crate::settings::report::{Report, ReportedSetting, SettingSource, without_credentials};
use crate::settings::services::ServiceSettings;
use crate::settings::swarm::SwarmSettings;

/// The flags and environment variables that override the settings file, plus the embedding application's Raft defaults.
#[derive(Clone, Default)]
pub(crate) struct SettingOverrides {
    values: BTreeMap<String, (SettingSource, OsString)>,
    warnings: Vec<String>,
    requires_private_network: bool,
    pub(crate) raft: Option<RaftConfig>,
}

/// The settings from all sources.
#[derive(Debug)]
pub(crate) struct LoadedSettings {
    pub(crate) settings: Settings,
    pub(crate) services: ServiceSettings,
    pub(crate) report: Report,
}

type RawSettings = BTreeMap<String, (SettingSource, RawValue)>;

impl Settings {
    /// Reads the file at `path`.
    ///
    /// # Errors
    /// The file is missing or can't be parsed. The error names the line and the setting.
    pub fn read(path: &Path) -> Result<Self, SettingsError> {
        Ok(SettingOverrides::default().over(Some(path))?.settings)
    }
}

impl SettingOverrides {
    pub(crate) fn set(&mut self, setting: &str, text: String) {
        self.values.insert(setting.to_owned(), (SettingSource::Flag, text.into()));
    }

    /// Adds the settings given by environment variables, unless they already have an override. An empty variable counts
    /// as unset.
    pub(crate) fn add_variables(&mut self, variables: impl Iterator<Item = (OsString, OsString)>) {
        for (name, text) in variables.filter(|(_, text)| !text.is_empty()) {
            let variable = name.to_string_lossy().into_owned();
            if variable == FORCE_PRIVATE_NETWORK {
                let text = text.to_string_lossy();
                self.requires_private_network = !value::clean(&text).is_empty() && value::flag(&text).unwrap_or(true);
            }
            let Some(key) = variable.strip_prefix(PREFIX).map(str::to_ascii_lowercase) else { continue };
            // Don't warn about the variables that Kubernetes sets for every service, such as BLOCKRAFT_PORT and
            // BLOCKRAFT_SERVICE_HOST.
            let is_service_link = variable.contains("_PORT") || variable.contains("_SERVICE_HOST");
            if SettingKeys::names().contains(&key.as_str()) || key == PIN_EXPIRY_PAUSED {
                self.values.entry(key).or_insert((SettingSource::Variable(variable), text));
            } else if !is_service_link && !CLI_VARIABLES.contains(&key.as_str()) {
                // Suggest the variable that the user probably meant. Encryption is a special case: the variable for
                // --encryption-key is BLOCKRAFT_BACKUP_KEY_FILE, which a search for similar names wouldn't find.
                let meant =
                    if key.contains("encrypt") { Some("backup_key_file") } else { nearest(&key, &CLI_VARIABLES) };
                let advice = advice(meant.map(|key| format!("{PREFIX}{}", key.to_uppercase())));
                warn!(variable, advice, "variable_names_no_setting");
                self.warnings.push(format!("{} doesn't match any setting; {advice}", variable.escape_debug()));
            }
        }
    }

    /// Loads the settings from `file`, and applies these overrides on top.
    pub(crate) fn over(&self, file: Option<&Path>) -> Result<LoadedSettings, SettingsError> {
        self.over_defaults(file, |_, _| false)
    }

    /// As [`over`](Self::over), for a node that may listen on the default HTTP addresses.
    pub(crate) fn over_defaults(
        &self,
        file: Option<&Path>,
        has_default_addresses: impl FnOnce(&Settings, &ServiceSettings) -> bool,
    ) -> Result<LoadedSettings, SettingsError> {
        let mut entries = file.map(read).transpose()?.unwrap_or_default();
        for (key, (source, text)) in &self.values {
            let typed = text.to_str().ok_or_else(|| refusal(source, format!("{key} must be UTF-8")))?;
            let text = value::clean(typed);
            let given = RawValue::Text(text.to_owned());
            // A variable that is empty after cleaning overrides the file only if the setting accepts an empty value, as
            // a list does. Even then, it must be a literal `""`; plain whitespace is enough only for `swarm_` settings.
            let may_be_empty = !typed.trim().is_empty() || key.starts_with("swarm_");
            if !text.is_empty()
                || *source == SettingSource::Flag
                || may_be_empty && SettingKeys::read(vec![(key, &given)]).is_ok()
            {
                entries.insert(key.clone(), (source.clone(), given));
            }
        }
        let source = |key: &str| entries.get(key).map_or(SettingSource::Default, |(source, _)| source.clone());
        let refuse = |InvalidSetting { key, problem }| {
            // Don't print a key that may contain a password: TOML parses a one-URL list on a line of its own as a
            // section header, which turns the URL into a key.
            let shown = if !key.contains(':') || is_quotable(&key) { key.as_str() } else { "the key" };
            refusal(&source(&key), format!("{} {problem}", shown.escape_debug()))
        };
        entries.iter().try_for_each(|(key, (_, given))| screen(key, given)).map_err(refuse)?;
        let mut keys = SettingKeys::read(entries.iter().map(|(key, (_, given))| (key.as_str(), given)).collect())
            .map_err(refuse)?;
        let given: Vec<&str> = entries.keys().map(String::as_str).collect();
        let services = ServiceSettings::of(&mut keys, &given, file.and_then(Path::parent).unwrap_or(Path::new("")))
            .map_err(refuse)?;
        if self.requires_private_network && services.swarm.as_ref().is_some_and(SwarmSettings::is_public) {
            let problem = "a private network is required: set swarm_key_file to its swarm.key, or unset the variable";
            return Err(refusal(&SettingSource::Variable(FORCE_PRIVATE_NETWORK.to_owned()), problem.to_owned()));
        }
        if let Some(config) = &self.raft {
            config.driver_config().map_err(|error| refusal(&SettingSource::Default, format!("RaftConfig: {error}")))?;
            raft::fill(&mut keys, config);
        }
        let settings = Settings::of(&mut keys);
        if !has_default_addresses(&settings, &services) {
            services.require_addresses(&given).map_err(refuse)?;
        }

        let mut values = Table::try_from(keys).expect("the setting parsers accept only values that TOML can represent");
        let setting =
            |&key| ReportedSetting { key, value: values.remove(key).map(without_credentials), source: source(key) };
        let all = SettingKeys::names().iter().map(setting).collect();
        let report = Report { file: file.map(Path::to_owned), settings: all, warnings: self.warnings.clone() };
        Ok(LoadedSettings { settings, services, report })
    }
}

/// Returns a warning for each `BLOCKRAFT_…` variable that nothing reads, for commands that don't load a node's
/// settings.
#[must_use]
pub fn unknown_variables() -> Vec<String> {
    let mut overrides = SettingOverrides::default();
    overrides.add_variables(std::env::vars_os());
    overrides.warnings
}

fn read(path: &Path) -> Result<RawSettings, SettingsError> {
    let text = File::open(path).and_then(|file| text::read(file, FILE_BYTES_MAX));
    let text = text.map_err(|source| SettingsError::Io { path: path.to_owned(), source })?;
    let ends: Vec<usize> = text.match_indices('\n').map(|(offset, _)| offset).collect();
    let lines_before = |offset| ends.partition_point(|end| *end < offset);
    let at = |offset| SettingSource::File { path: path.to_owned(), line: lines_before(offset) + 1 };
    let table: BTreeMap<Spanned<String>, Value> = toml::from_str(&text).map_err(|error| {
        // Build a new message, because the parser's full report quotes the offending line, which may contain a secret.
        let offset = error.span().map_or(0, |span| span.start);
        let key = text.lines().nth(lines_before(offset)).and_then(|line| line.split(['=', ':']).next()).map(str::trim);
        let subject = key.filter(|key| SettingKeys::names().contains(key)).unwrap_or("the line");
        let form = "write each key once, as key = 1 or key = \"text\"";
        refusal(&at(offset), format!("{subject} is not valid TOML: {}; {form}", error.message()))
    })?;
    Ok(table
        .into_iter()
        .map(|(key, value)| (key.get_ref().clone(), (at(key.span().start), RawValue::Toml(value))))
        .collect())
}

/// Runs the checks that apply to every setting: the key must be known, and the value must contain neither a secret nor
/// a misplaced setting.
pub(super) fn screen(key: &str, given: &RawValue) -> Result<(), InvalidSetting> {
    if key == PIN_EXPIRY_PAUSED {
        return Err(InvalidSetting::new(key, "applies only to the whole cluster: use `blockraft config set`"));
    }
    if !SettingKeys::names().contains(&key) {
        if matches!(given, RawValue::Toml(Value::Table(_))) && nearest(key, &[]) != Some("http_sites") {
            return Err(InvalidSetting::new(
                key,
                "is not a setting, and keys have no sections: write http_api = \"off\" and so on",
            ));
        }
        return Err(InvalidSetting::new(
            key,
            format!("is not a setting; {}", advice(nearest(key, &[PIN_EXPIRY_PAUSED]).map(str::to_owned))),
        ));
    }
    refuse_secret(&format!("{given:?}"))
        .map_err(|problem| InvalidSetting::new(key, format!("is invalid: {problem}")))?;
    let is_setting =
        |name: &&String| SettingKeys::names().contains(&name.as_str()) || (name.contains('_') && !name.contains('.'));
    if let RawValue::Toml(Value::Table(table)) = given
        && let Some(inner) = table.keys().find(is_setting)
    {
        return Err(InvalidSetting::new(key, format!("contains {inner:?}: move the setting above the line [{key}]")));
    }
    Ok(())
}

fn refusal(source: &SettingSource, message: String) -> SettingsError {
    match source {
        SettingSource::File { path, line } => SettingsError::Malformed {
            path: path.clone(),
            source: toml::de::Error::custom(format!("line {line}: {message}")),
        },
        SettingSource::Variable(name) => SettingsError::Override { message: format!("{name}: {message}") },
        SettingSource::Flag | SettingSource::Default => SettingsError::Override { message },
    }
}

/// Returns the setting key, or the name in `others`, that is most similar to `typed`, if any is similar enough.
fn nearest(typed: &str, others: &[&'static str]) -> Option<&'static str> {
    let typed = typed.to_lowercase().replace('-', "_");
    let typed = typed.trim_start_matches("blockraft_");
    let scores = SettingKeys::names().iter().chain(others).map(|key| (strsim::jaro(typed, key), *key));
    scores.filter(|(score, _)| *score > SIMILARITY_MIN).max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, key)| key)
}

fn advice(nearest: Option<String>) -> String {
    nearest.map_or_else(
        || "docs/reference/settings.md lists all settings".to_owned(),
        |name| format!("did you mean {name}?"),
    )
}

const PREFIX: &str = "BLOCKRAFT_";

/// The environment variable with which Kubo users forbid starting without a private network key.
const FORCE_PRIVATE_NETWORK: &str = "LIBP2P_FORCE_PNET";

/// The environment variables that supply command-line arguments of `blockraft`, in lower case and without the prefix.
const CLI_VARIABLES: [&str; 10] = [
    "backup_key_file",
    "bucket_credentials_file",
    "client",
    "config",
    "data",
    "host_state",
    "members",
    "name",
    "secret_file",
    "threads",
];

const SIMILARITY_MIN: f64 = 0.75;

/// The size limit for the settings file: enough for a large table of sites.
const FILE_BYTES_MAX: u64 = 16 << 20;
