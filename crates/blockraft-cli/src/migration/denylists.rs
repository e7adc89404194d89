//! Migrates Kubo's denylists, each into a named list of the cluster.
//!
//! A migration never lifts a takedown: it replaces a list only by a longer version of the same text.

use std::env;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use blockraft_client::Client;
use blockraft_http::denylist::{Denylist, ParseDenylistError};
use blockraft_input::escape::escaped;
use blockraft_input::text;
use blockraft_server::cluster_settings::{self, ClusterSettingError, DENYLIST, VALUE_BYTES_MAX};

use crate::commands::cluster_config::failure;
use crate::exit::{CliExitCode, CommandError};
use crate::migration::block_copier::MigrationRunMode;
use crate::output::Output;

/// Stores the lists that a Kubo with this repository obeys. Call it before the first block is copied.
pub(crate) async fn migrate(
    client: &Client,
    effect: MigrationRunMode,
    repository: &Path,
    output: &Output,
) -> Result<(), CommandError> {
    for file in find(repository, output)? {
        let shown = escaped(file.display());
        let Some(rules) = read(&file, output)? else { continue };
        let (key, is_present) = Box::pin(store(client, effect, &file, &rules)).await.map_err(|error| {
            let cause = failure(error);
            let message = format!("no block was copied, because {shown} wasn't migrated: {}", cause.message);
            CommandError { message, ..cause }
        })?;
        let outcome = if is_present { "is already" } else { effect.choose("was stored", "would be stored") };
        output.remark(format_args!("The denylist {shown} {outcome} in {key}."));
    }
    Ok(())
}

/// The lists of the repository, of the user and of the machine.
fn find(repository: &Path, output: &Output) -> Result<Vec<PathBuf>, CommandError> {
    let mut files = Vec::new();
    let own = repository.join("denylists");
    collect(&own, &mut files)
        .map_err(|error| CommandError::failed(format_args!("reading {}", escaped(own.display())), &error))?;
    let user = env::var_os("XDG_CONFIG_HOME").filter(|path| !path.is_empty()).map(PathBuf::from);
    let user = user.or_else(|| Some(env::home_dir()?.join(".config"))).map(|path| path.join("ipfs/denylists"));
    for directory in user.into_iter().chain([PathBuf::from("/etc/ipfs/denylists")]) {
        // The command may run as another user than Kubo did.
        if let Err(error) = collect(&directory, &mut files) {
            output.warn(format_args!("{} was not checked for denylists: {error}", escaped(directory.display())));
        }
    }
    Ok(files)
}

/// Like Kubo, takes the files `*.deny` at any depth, and enters no link to a directory.
fn collect(directory: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    let mut entries = match fs::read_dir(directory) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => return Ok(()),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        if entry.file_type()?.is_dir() {
            collect(&entry.path(), files)?;
        } else if entry.file_name().as_encoded_bytes().ends_with(b".deny") {
            files.push(entry.path());
        }
    }
    Ok(())
}

/// The text of a valid list; `None` if it has no rule.
fn read(file: &Path, output: &Output) -> Result<Option<String>, CommandError> {
    let shown = escaped(file.display());
    let rules = File::open(file).and_then(|file| text::read(file, VALUE_BYTES_MAX as u64));
    let rules = rules.map_err(|error| CommandError::failed(format_args!("reading {shown}"), &error))?;
    let list: Denylist = rules.parse().map_err(|error: ParseDenylistError| {
        let message = format!("no block was copied, because line {} of {shown} is not a valid rule", error.line);
        CommandError::new(CliExitCode::Failed, message)
            .hint("correct the line or put `#` in front of it, and run the command again")
    })?;
    for warning in list.warnings(&rules) {
        output.warn(format_args!("{shown}: {warning}"));
    }
    Ok((!list.is_empty()).then_some(rules))
}

/// Returns the key of the list, and whether the cluster already had all of `rules` there.
async fn store(
    client: &Client,
    effect: MigrationRunMode,
    file: &Path,
    rules: &str,
) -> Result<(String, bool), ClusterSettingError> {
    let mut number = 1;
    loop {
        let key = key_for(file, number);
        let stored = cluster_settings::get(client, &key).await?;
        if stored.as_deref().is_some_and(|stored| begins_with_lines(stored, rules)) {
            return Ok((key, true));
        }
        if stored.is_none_or(|stored| begins_with_lines(rules, &stored)) {
            if effect == MigrationRunMode::Move {
                cluster_settings::set(client, &key, rules).await?;
            }
            return Ok((key, false));
        }
        number += 1;
    }
}

fn begins_with_lines(text: &str, start: &str) -> bool {
    let mut lines = text.lines();
    start.trim_end().lines().all(|line| lines.next().map(str::trim_end) == Some(line.trim_end()))
}

/// `http_denylist.kubo-NAME` for `NAME.deny`, with a number from the second choice on.
fn key_for(file: &Path, number: u32) -> String {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let allowed = |letter: char| if letter.is_ascii_alphanumeric() || letter == '_' { letter } else { '-' };
    let name: String = stem.chars().take(NAME_LETTERS_MAX).map(allowed).collect();
    if number == 1 { format!("{DENYLIST}.kubo-{name}") } else { format!("{DENYLIST}.kubo-{name}-{number}") }
}

/// Leaves space for the prefix and the number in a name of 64 characters.
const NAME_LETTERS_MAX: usize = 48;
