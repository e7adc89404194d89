//! Calls of Kubo's RPC without the start of a client program.

use std::io::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde_json::Value;
use xtask::live::reply::Reply;

/// The RPC of a node, or of Kubo.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rpc(pub(crate) SocketAddr);

/// A file of an upload: its path, and its bytes.
pub(crate) type File = (String, Vec<u8>);

impl Rpc {
    /// The body of a success, or the message of a refusal. The outer error means that no answer came.
    pub(crate) fn ask(self, command: &str, files: &[File]) -> Result<Result<Vec<u8>, String>> {
        let mut body = Vec::new();
        for (path, bytes) in files {
            let kind = if path.ends_with('/') { "x-directory" } else { "octet-stream" };
            let name = path.trim_end_matches('/').replace('/', "%2F");
            write!(body, "--{BOUNDARY}\r\nContent-Disposition: form-data; name=\"file\"; filename=\"{name}\"\r\n")?;
            write!(body, "Content-Type: application/{kind}\r\n\r\n")?;
            body.extend([bytes.as_slice(), b"\r\n"].concat());
        }
        let mut request = format!("POST /api/v0/{command}");
        if !files.is_empty() {
            write!(body, "--{BOUNDARY}--\r\n")?;
            request += &format!(" | Content-Type: multipart/form-data; boundary={BOUNDARY}");
        }
        let mut reply = Reply::send(self.0, &request, &body, PATIENCE)?;
        if let Some(message) = reply.headers.remove("x-stream-error") {
            return Ok(Err(message));
        }
        // `files/rm` tells of failures in the body of a success.
        let is_refused = reply.status != 200 || (command.starts_with("files/rm") && !reply.body.is_empty());
        Ok(if is_refused { Err(String::from_utf8_lossy(&reply.body).trim().to_owned()) } else { Ok(reply.body) })
    }

    /// The body of a command that has to succeed.
    pub(crate) fn call(self, command: &str, files: &[File]) -> Result<Vec<u8>> {
        match self.ask(command, files).with_context(|| format!("no answer to {command}"))? {
            Ok(body) => Ok(body),
            Err(message) => bail!("{command} was refused: {message}"),
        }
    }

    /// The last line of the answer.
    pub(crate) fn json(self, command: &str, files: &[File]) -> Result<Value> {
        let text = String::from_utf8(self.call(command, files)?)?;
        serde_json::from_str(text.lines().last().unwrap_or_default()).with_context(|| format!("{command}: {text}"))
    }

    /// The CID in the answer of `add` or `files/stat`.
    pub(crate) fn hash(self, command: &str, files: &[File]) -> Result<String> {
        Ok(self.json(command, files)?["Hash"].as_str().with_context(|| format!("{command} told no CID"))?.to_owned())
    }

    /// The names in a mutable folder, each with whether the entry is a folder.
    pub(crate) fn entries(self, folder: &str) -> Result<Vec<(String, bool)>> {
        let listed = self.json(&format!("files/ls?arg={folder}&long=true"), &[])?;
        let entries = listed["Entries"].as_array().into_iter().flatten();
        Ok(entries.map(|entry| (entry["Name"].as_str().unwrap_or_default().to_owned(), entry["Type"] == 1)).collect())
    }
}

const BOUNDARY: &str = "a-line-that-no-file-has";
const PATIENCE: Duration = Duration::from_secs(600);
