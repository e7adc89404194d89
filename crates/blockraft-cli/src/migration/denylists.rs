//! Migrates Kubo's denylists, each into a named list of the cluster.
//!
//! A migration never unblocks content: it replaces a stored list only if the new text starts with the stored text.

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

/// Stores in the cluster all denylists that Kubo would apply with this repository. Call this before the first block is
/// copied.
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

/// Finds Kubo's denylist files in the repository, in the user's config directory and in `/etc/ipfs/denylists`.
fn find(repository: &Path, output: &Output) -> Result<Vec<PathBuf>, CommandError> {
    let mut files = Vec::new();
    let own = repository.join("denylists");
    collect(&own, &mut files)
        .map_err(|error| CommandError::failed(format_args!("reading {}", escaped(own.display())), &error))?;
    let user = env::var_os("XDG_CONFIG_HOME").filter(|path| !path.is_empty()).map(PathBuf::from);
    let user = user.or_else(|| Some(env::home_dir()?.join(".config"))).map(|path| path.join("ipfs/denylists"));
    for directory in user.into_iter().chain([PathBuf::from("/etc/ipfs/denylists")]) {
        // Only warn if a directory is unreadable: this command may run as a different user than Kubo did.
        if let Err(error) = collect(&directory, &mut files) {
            output.warn(format_args!("{} was not checked for denylists: {error}", escaped(directory.display())));
        }
    }
    Ok(files)
}

/// Recursively collects the `*.deny` files in `directory`. Like Kubo, it doesn't follow symlinks to directories.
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

/// Reads and validates a denylist file, and returns its text; `None` if it has no rules.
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

/// Stores a denylist as a cluster setting. Returns the setting's key, and whether the setting already contained all of
/// `rules`.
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

/// Returns the setting key for a denylist file: `http_denylist.kubo-NAME` for `NAME.deny`. A `number` above 1 is
/// appended, to avoid a key that is taken.
fn key_for(file: &Path, number: u32) -> String {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy().to_ascii_lowercase();
    let allowed = |letter: char| if letter.is_ascii_alphanumeric() || letter == '_' { letter } else { '-' };
    let name: String = stem.chars().take(NAME_LETTERS_MAX).map(allowed).collect();
    if number == 1 { format!("{DENYLIST}.kubo-{name}") } else { format!("{DENYLIST}.kubo-{name}-{number}") }
}

/// The maximum number of characters taken from a denylist's file name. Leaves space for the prefix and the number
/// within the 64-character limit.
const NAME_LETTERS_MAX: usize = 48;
