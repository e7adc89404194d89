//! `blockraft backup keygen`.

use std::path::{Path, PathBuf};

use blockraft_server::backup::repository::EncryptionKey;
use blockraft_transport_quic::pki::files::write_secret;
use clap::Args;
use serde_json::json;

use crate::exit::{CliExitCode, CommandError};
use crate::output::Output;
use crate::{key_file, value_parsers};

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct KeygenArguments {
    /// The key file to create, or `-` for standard output. An existing file is never overwritten
    #[arg(value_parser = value_parsers::path())]
    file: PathBuf,
}

pub(super) fn run(
    KeygenArguments { file }: &KeygenArguments,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let shown = file.display().to_string();
    let key = EncryptionKey::generate().to_key_file();
    if file == Path::new("-") {
        key_file::restrict_stdout()?;
        output.line(key.trim_end(), || json!({ "file": shown, "key": key }))?;
    } else {
        write_secret(file, key.as_bytes())
            .map_err(|error| CommandError::failed(format_args!("creating the key file {shown}"), &error))?;
        output.line(&shown, || json!({ "file": shown }))?;
    }
    output.remark("Keep a copy away from the cluster and the backups. Without this key, no backup can be restored.");
    Ok(CliExitCode::Done)
}

const AFTER_HELP: &str = "\
The file has the format of `age-keygen`, and only its owner can read it. Pass it
to the other backup commands with --encryption-key or BLOCKRAFT_BACKUP_KEY_FILE.
You can append several keys to one file: each location then uses the key that it
was created with, and a new location gets the last one.

Prints the path, or the key for `-`.
JSON: {\"file\"}; `-` adds \"key\"";
