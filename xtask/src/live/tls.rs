//! A self-signed certificate for servers that clients reach on loopback.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::process;

/// Writes `tls.crt` and `tls.key` for 127.0.0.1 into `directory`, with `openssl`.
pub fn write_certificate(directory: &Path) -> Result<()> {
    let arguments = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj /CN=localhost \
                     -addext subjectAltName=IP:127.0.0.1 -keyout tls.key -out tls.crt";
    process::capture(Command::new("openssl").current_dir(directory).args(arguments.split(' '))).map(drop)
}
