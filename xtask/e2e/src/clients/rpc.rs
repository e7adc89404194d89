//! Calls of Kubo's RPC without the start of a client program.

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::Value;
use xtask::live::reply::{FORM, Reply, form};

/// The RPC of a node, or of Kubo.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rpc(pub(crate) SocketAddr);

/// A file of an upload: its path, and its bytes.
pub(crate) type File = (String, Vec<u8>);

impl Rpc {
    /// The body of a success, or the message of a refusal. The outer error means that no response came.
    pub(crate) fn ask(self, command: &str, files: &[File]) -> Result<Result<Vec<u8>, String>> {
        let parts = files.iter().map(|(path, bytes)| {
            let kind = if path.ends_with('/') { "application/x-directory" } else { "application/octet-stream" };
            (path.trim_end_matches('/').replace('/', "%2F"), Some(kind), bytes.as_slice())
        });
        let (header, body) = if files.is_empty() { Default::default() } else { (format!(" | {FORM}"), form(parts)) };
        let mut reply = Reply::send(self.0, &format!("POST /api/v0/{command}{header}"), &body, TIMEOUT)?;
        if let Some(message) = reply.headers.remove("x-stream-error") {
            return Ok(Err(message));
        }
        // `files/rm` tells of failures in the body of a success.
        let is_refused = reply.status != 200 || (command.starts_with("files/rm") && !reply.body.is_empty());
        Ok(if is_refused { Err(reply.text().trim().to_owned()) } else { Ok(reply.body) })
    }

    /// The body of a command that has to succeed.
    pub(crate) fn call(self, command: &str, files: &[File]) -> Result<Vec<u8>> {
        match self.ask(command, files).with_context(|| format!("no answer to {command}"))? {
            Ok(body) => Ok(body),
            Err(message) => bail!("{command} was refused: {message}"),
        }
    }

    /// The last line of the response.
    pub(crate) fn json(self, command: &str, files: &[File]) -> Result<Value> {
        let text = String::from_utf8(self.call(command, files)?)?;
        serde_json::from_str(text.lines().last().unwrap_or_default()).with_context(|| format!("{command}: {text}"))
    }

    /// The CID in the response of `add` or `files/stat`.
    pub(crate) fn hash(self, command: &str, files: &[File]) -> Result<String> {
        Ok(self.json(command, files)?["Hash"].as_str().with_context(|| format!("{command} told no CID"))?.to_owned())
    }

    /// The names in an MFS directory, each with whether the entry is a directory.
    pub(crate) fn entries(self, dir: &str) -> Result<Vec<(String, bool)>> {
        let listed = self.json(&format!("files/ls?arg={dir}&long=true"), &[])?;
        let entries = listed["Entries"].as_array().into_iter().flatten();
        Ok(entries.map(|entry| (entry["Name"].as_str().unwrap_or_default().to_owned(), entry["Type"] == 1)).collect())
    }
}

const TIMEOUT: Duration = Duration::from_secs(600);
