//! Private keys in files and pipes.

use std::fs::{File, Permissions};
use std::io::{self, IsTerminal, Read};
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use blockraft_client::PrivateKey;
use blockraft_protocol::client::swarm::PRIVATE_KEY_BYTES_MAX;
use blockraft_transport_quic::pki::files::write_secret;

use crate::exit::{CliExitCode, CommandError};
use crate::output::{Output, OutputFormat};

/// Reads a key from a file, or from standard input for `-`.
pub(crate) fn read(path: &Path) -> Result<PrivateKey, CommandError> {
    let mut bytes = Vec::new();
    let limit = PRIVATE_KEY_BYTES_MAX as u64 + 1;
    let read = match path == Path::new("-") {
        true => io::stdin().take(limit).read_to_end(&mut bytes),
        false => File::open(path).and_then(|file| file.take(limit).read_to_end(&mut bytes)),
    };
    read.map_err(|error| CommandError::failed(format_args!("reading {}", path.display()), &error))?;
    PrivateKey::new(bytes).filter(|key| !key.expose().is_empty()).ok_or_else(|| {
        CommandError::new(CliExitCode::Failed, format!("{} contains no private key", path.display()))
            .hint("use the file of `blockraft key export` or `ipfs key export`, or PEM")
    })
}

/// Writes a new file that only its owner can read.
pub(crate) fn write(key: &PrivateKey, path: &Path) -> Result<(), CommandError> {
    write_secret(path, key.expose())
        .map_err(|error| CommandError::failed(format_args!("writing {}", path.display()), &error))
}

/// Fails if a private key must not be printed: standard output is a terminal, or the format is JSON.
pub(crate) fn check_stdout(format: OutputFormat) -> Result<(), CommandError> {
    let reason = match format {
        OutputFormat::Json => "a private key can't be printed as JSON",
        OutputFormat::Text if io::stdout().is_terminal() => "refusing to write a private key to a terminal",
        OutputFormat::Text => return Ok(()),
    };
    Err(CommandError::usage(reason).hint("name a new file with --output FILE"))
}

/// Writes a key to standard output.
pub(crate) fn print(key: &PrivateKey, output: &mut Output) -> Result<(), CommandError> {
    restrict_stdout()?;
    output.bytes(key.expose())
}

/// If standard output is a file, makes it private. Every command calls this before it prints a secret.
pub(crate) fn restrict_stdout() -> Result<(), CommandError> {
    let restrict = || {
        let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let found = file.metadata()?;
        // Change the file's mode only if other users have access, because the change can fail: only the owner may make
        // it, and under `sudo -u` the file belongs to the shell's user.
        let is_exposed = found.is_file() && found.permissions().mode() & 0o077 != 0;
        if is_exposed { file.set_permissions(Permissions::from_mode(0o600)) } else { Ok(()) }
    };
    restrict().map_err(|error| {
        CommandError::failed("restricting the permissions of the output file", &error)
            .hint("other users could read the secret: run `chmod 600` on the file, and repeat the command")
    })
}
