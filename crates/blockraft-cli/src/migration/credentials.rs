//! Reads Kubo's credentials from a file, which keeps them out of the process list and the shell's history.

use std::fs::File;
use std::path::PathBuf;

use blockraft_input::escape::escaped;
use blockraft_input::{text, value};
use clap::Args;
use multibase::Base;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::exit::CommandError;
use crate::value_parsers;

#[derive(Debug, Args)]
pub(crate) struct KuboCredentials {
    /// A file with the credentials for Kubo's RPC: `USER:PASSWORD`, a token, or an `AuthSecret` of Kubo's configuration
    #[arg(long, value_name = "FILE", requires = "from", conflicts_with_all = ["files", "no_pin", "reference", "keep"], value_parser = value_parsers::path())]
    credentials_file: Option<PathBuf>,
}

impl KuboCredentials {
    /// Returns the source URLs, with the credentials inserted into each URL that has none of its own.
    pub(crate) fn add_to(&self, sources: &[String]) -> Result<Vec<String>, CommandError> {
        let Some(path) = &self.credentials_file else { return Ok(sources.to_vec()) };
        let shown = escaped(path.display());
        let read = File::open(path).and_then(|file| text::read(file, FILE_BYTES_MAX));
        let read = read.map_err(|error| CommandError::failed(format_args!("reading {shown}"), &error))?;
        let credentials = user_info(&read).ok_or_else(|| {
            CommandError::usage(format!("{shown} has no valid credentials"))
                .hint("write one line: USER:PASSWORD, a token, or an AuthSecret of Kubo's API.Authorizations")
        })?;
        let with_credentials = |source: &String| match source.split_once("://") {
            Some((scheme, rest)) if !rest.contains('@') => format!("{scheme}://{credentials}@{rest}"),
            Some(_) | None => source.clone(),
        };
        Ok(sources.iter().map(with_credentials).collect())
    }
}

/// Converts the credentials file's line to a URL's user info (the part before `@`). A colon in it selects basic
/// authentication.
fn user_info(file: &str) -> Option<String> {
    let encoded = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    let basic = |text: &str| text.split_once(':').map(|(user, password)| [user, password].map(encoded).join(":"));
    let line = Some(value::clean(file)).filter(|line| !line.contains(char::is_control))?;
    let user_info = match line.split_once(':') {
        Some(("bearer", token)) => encoded(token),
        Some(("basic", login)) if login.contains(':') => basic(login)?,
        Some(("basic", base64)) => basic(&String::from_utf8(Base::Base64Pad.decode(base64).ok()?).ok()?)?,
        Some(_) => basic(line)?,
        None => encoded(line),
    };
    (!user_info.is_empty()).then_some(user_info)
}

const FILE_BYTES_MAX: u64 = 16 << 10;
