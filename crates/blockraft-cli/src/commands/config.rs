//! `blockraft config`.

use blockraft_server::settings::{ReportedSetting, SettingSource};
use clap::Subcommand;
use serde_json::json;

use crate::commands::cluster_config::{self, ClusterCommand};
use crate::commands::serve::{ServeArguments, StartOptions};
use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print the settings that `serve` would use with these options and variables, and their sources
    #[command(long_about = None, after_help = SHOW_HELP)]
    Show(ServeArguments),
    /// Validate the settings and the files that they name, without starting the node
    #[command(long_about = None, after_help = CHECK_HELP)]
    Check(ServeArguments),
    #[command(flatten)]
    Cluster(ClusterCommand),
}

pub(crate) async fn run(command: &ConfigCommand, output: &mut Output) -> Result<CliExitCode, CommandError> {
    let start = match command {
        ConfigCommand::Show(arguments) | ConfigCommand::Check(arguments) => StartOptions::of(arguments)?,
        ConfigCommand::Cluster(command) => return cluster_config::run(command, output).await,
    };
    let shows = matches!(command, ConfigCommand::Show(_));
    let report = if shows { start.builder().read_settings() } else { start.builder().check_settings() };
    let report = report.map_err(|error| CommandError::failed("reading the settings", &error))?;
    report.warnings.iter().for_each(|warning| output.warn(warning));
    if shows {
        report.settings.iter().try_for_each(|setting| show(setting, output))?;
    } else {
        let file = report.file.map(|file| file.display().to_string());
        let text = format!("the settings are valid; file: {}", file.as_deref().unwrap_or("none"));
        output.line(text, || json!({ "file": file, "warnings": report.warnings }))?;
        if file.is_none() {
            output.flush()?;
            output.remark(format_args!("To change settings, create {}.", start.settings_path().display()));
        }
    }
    Ok(CliExitCode::Done)
}

fn show(ReportedSetting { key, value, source, .. }: &ReportedSetting, output: &mut Output) -> Result<(), CommandError> {
    let text = value.as_ref().map_or_else(|| format!("{key} is unset"), |value| format!("{key} = {}", json!(value)));
    output.line(format_args!("{text:<48} # {source}"), || {
        let mut object = match source {
            SettingSource::File { path, line, .. } => {
                json!({ "source": "file", "file": path.to_string_lossy(), "line": line })
            }
            SettingSource::Variable(name) => json!({ "source": "variable", "variable": name }),
            other => json!({ "source": other.to_string() }),
        };
        (object["key"], object["value"]) = (json!(key), json!(value));
        object
    })
}

const SHOW_HELP: &str = "\
Examples:
  blockraft config show --data /srv/blockraft

The command reads local files and variables only. A running node still uses the settings that it started with, and the \
cluster-wide settings of `blockraft config ls` override these.

JSON, for each setting: {\"key\", \"value\", \"source\"}
The source is \"default\", \"flag\", \"variable\" with the field \"variable\", or \"file\" with the fields \"file\" and \"line\".";

const CHECK_HELP: &str = "\
Examples:
  blockraft config check --data /srv/blockraft
  blockraft config check --data /srv/blockraft --config new.toml

Run the command as the node's user, with the node's options and variables. The node may be running: no port is bound, and \
no store is opened.

JSON: {\"file\", \"warnings\"}";
