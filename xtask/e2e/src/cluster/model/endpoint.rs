//! A node as a user reaches it: over HTTP and through the command line.

use std::collections::BTreeSet;
use std::fmt;
use std::io::Write;
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, Error, Result, anyhow, ensure};
use cid::Cid;
use serde_json::Value;
use xtask::live::reply::{FORM, Reply, connect, file_form, request_head};
use xtask::process;

use crate::cluster::model::dag::{self, Dag};
use crate::s3::tenant::Tenant;

#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    pub(crate) node: usize,
    pub(crate) api: SocketAddr,
    pub(crate) tenant: Tenant,
}

/// The context of an error that a fault can explain. The request may have taken effect.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unavailable;

/// A further context of [`Unavailable`]: the response says that the outcome is unknown, or is incomplete.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnknownOutcome;

impl Endpoint {
    /// Sends a request in the form of [`Reply::send`]. A failure of the server is an error.
    pub(crate) fn http(&self, request: &str, body: &[u8]) -> Result<Reply> {
        let begun = Instant::now();
        let reply = Reply::send(self.api, request, body, TIMEOUT).and_then(whole);
        ensure!(reply.is_ok() || begun.elapsed() < TIMEOUT * 9 / 10, "the request hangs: no fault lasts so long");
        let reply = reply.context(UnknownOutcome).context(Unavailable)?;
        if reply.status < 500 {
            return Ok(reply);
        }
        Err(failure(format!("status {}: {}", reply.status, reply.text()), reply.status == 503))
    }

    /// The body of a response that must have `status`.
    pub(crate) fn expect(&self, status: u16, request: &str, body: &[u8]) -> Result<Vec<u8>> {
        let reply = self.http(request, body)?;
        ensure!(reply.status == status, "status {}: {}", reply.status, reply.text().trim());
        match reply.header("x-stream-error") {
            "" => Ok(reply.body),
            error => Err(failure(format!("{error} {:.300}", reply.text()), false)),
        }
    }

    /// Calls a command of the RPC that responds with bytes.
    pub(crate) fn read(&self, command: &str) -> Result<Vec<u8>> {
        self.expect(200, &format!("POST /api/v0/{command} | TE: trailers"), &[]).context(command.to_owned())
    }

    /// Calls a command of the RPC that responds with lines of JSON.
    pub(crate) fn rpc(&self, command: &str) -> Result<Vec<Value>> {
        lines(&self.read(command)?)
    }

    pub(crate) fn upload(&self, command: &str, file: &[u8]) -> Result<Vec<Value>> {
        lines(&self.expect(200, &format!("POST /api/v0/{command} | TE: trailers | {FORM}"), &file_form(file))?)
    }

    /// Sends an unfinished upload to `dag/import`, which keeps an import open until the connection is dropped.
    pub(crate) fn begin_upload(&self, dag: &Dag) -> Result<TcpStream> {
        let body = file_form(&dag.car());
        let request = format!("POST /api/v0/dag/import | {FORM}");
        let head = request_head(self.api, &request, body.len());
        let sent = &body[..body.len() - file_form(&[]).len()];
        let mut connection = connect(self.api, TIMEOUT).context(Unavailable)?;
        connection.write_all(&[head.as_bytes(), sent].concat()).context(Unavailable)?;
        Ok(connection)
    }

    /// Stores a DAG without a pin.
    pub(crate) fn store(&self, dag: &Dag) -> Result<Vec<Value>> {
        self.upload("dag/import?pin-roots=false", &dag.car())
    }

    /// Runs a command that asks this node first, if the client directory names the node.
    pub(crate) fn cli(&self, line: &str) -> Result<Vec<Value>> {
        let response = self.run(&format!("{line} --node {}", self.node), &[]);
        unless(&["is not in the client configuration"], response)?.map_or_else(|| self.run(line, &[]), Ok)
    }

    /// Runs `blockraft` in the client directory, with the words of `line` and further arguments.
    pub(crate) fn run(&self, line: &str, arguments: &[&str]) -> Result<Vec<Value>> {
        let mut command = self.tenant.command(line);
        command.args(arguments).arg("--json");
        let (status, output, errors) = process::outcome(&mut command, TIMEOUT).context(line.to_owned())?;
        if status.success() {
            return lines(output.as_bytes());
        }
        let error =
            failure(format!("`{line}`: {status}: {errors} {output:.600}"), matches!(status.code(), Some(4 | 5)));
        Err(if status.code() == Some(4) { error.context(UnknownOutcome) } else { error })
    }

    pub(crate) fn is_alive(&self) -> bool {
        Reply::send(self.api, "GET /health", &[], Duration::from_secs(1)).is_ok()
    }

    /// Afterwards the node has applied all changes that were acknowledged before.
    pub(crate) fn catch_up(&self) -> Result<()> {
        self.read("repo/stat").map(drop)
    }

    /// Fails after a short wait, also on a busy machine.
    pub(crate) fn ready(&self) -> Result<()> {
        self.expect(200, "GET /ready", &[]).map(drop)
    }

    pub(crate) fn stored(&self) -> Result<BTreeSet<Cid>> {
        self.rpc("refs/local")?.iter().map(|line| Ok(text(&line["Ref"]).parse()?)).collect()
    }

    /// Reads all blocks below a root, and returns their raw names.
    pub(crate) fn export(&self, root: &Cid) -> Result<BTreeSet<Cid>> {
        Ok(dag::blocks_in(&self.read(&format!("dag/export?arg={root}"))?)?.into_iter().collect())
    }
}

impl fmt::Display for Unavailable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("unavailable")
    }
}

impl fmt::Display for UnknownOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("unknown outcome")
    }
}

/// Empty for anything but a string.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The first line of a response.
pub(crate) fn first(lines: Vec<Value>) -> Value {
    lines.into_iter().next().unwrap_or_default()
}

/// `None` for a refusal with one of `words`.
pub(crate) fn unless<T>(words: &[&str], result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if words.iter().any(|words| format!("{error:#}").contains(words)) => Ok(None),
        other => other.map(Some),
    }
}

/// A kill can cut a body short.
fn whole(reply: Reply) -> Result<Reply> {
    ensure!(reply.header("content-length").parse().unwrap_or(0) <= reply.body.len(), "the reply broke off");
    Ok(reply)
}

/// The RPC reports some failures within a response with status 200.
fn lines(body: &[u8]) -> Result<Vec<Value>> {
    let lines = serde_json::Deserializer::from_slice(body).into_iter().collect::<Result<Vec<Value>, _>>()?;
    let errors = lines
        .iter()
        .flat_map(|line| [line, &line["Message"], &line["Error"], &line["Err"], &line["Root"]["PinErrorMsg"]]);
    let error: String = errors.map(text).collect();
    if error.is_empty() { Ok(lines) } else { Err(failure(error, false)) }
}

fn failure(message: String, is_outage: bool) -> Error {
    let error = anyhow!(message.trim().replace('\n', " "));
    // The errors of Kubo's RPC have no kinds.
    let error = if message.contains("outcome unknown") { error.context(UnknownOutcome) } else { error };
    if is_outage || OUTAGES.iter().any(|words| message.contains(words)) { error.context(Unavailable) } else { error }
}

/// Status 500 and exit code 1 stand for all kinds of failures. A fault explains only those with these words.
const OUTAGES: &[&str] = &[
    "no leader",
    "leadership",
    "another leader",
    "does not lead",
    "no quorum",
    "outcome unknown",
    "outcome is unknown",
    "no outcome came back",
    "no up-to-date answer",
    "no up-to-date response",
    "not done within",
    "no node was available",
    "no intact copy could be fetched in time",
    "is away",
    "is not available",
    "is stopping",
    "has stopped",
    "shutting down",
];

const TIMEOUT: Duration = Duration::from_secs(120);

#[cfg(test)]
mod tests {
    use super::{Unavailable, lines};

    #[test]
    fn a_failure_within_a_response_counts_and_no_fault_explains_a_missing_block() {
        let is_excused = |body: &str| lines(body.as_bytes()).err().map(|error| error.is::<Unavailable>());
        assert_eq!(is_excused(r#"{"Root":{"PinErrorMsg":""}}"#), None);
        assert_eq!(is_excused(r#"{} {"Root":{"PinErrorMsg":"ipld: could not find it"}}"#), Some(false));
        assert_eq!(is_excused(r#"{"Message":"no leader is known"}"#), Some(true));
    }
}
