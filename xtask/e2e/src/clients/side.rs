//! One side of the comparison, Kubo or the nodes, which responds to cases.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use xtask::live::reply::Reply;
use xtask::process;

use crate::clients::cases::{Case, Kind};
use crate::clients::kubo::Kubo;
use crate::clients::response::CaseResponse;

#[derive(Debug)]
pub(crate) struct Side<'a> {
    /// The command line, with a repository that no daemon uses.
    pub(crate) client: &'a Kubo,
    /// The shell text before each command line.
    pub(crate) functions: &'a str,
    /// The directory that command lines run in.
    pub(crate) fixtures: &'a Path,
    /// The side's own directory.
    pub(crate) dir: PathBuf,
    /// The servers take turns.
    pub(crate) servers: Vec<Addresses>,
    pub(crate) variables: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Addresses {
    pub(crate) api: SocketAddr,
    pub(crate) gateway: SocketAddr,
}

impl Side<'_> {
    /// The output of a script that has to succeed.
    pub(crate) fn prepare(&self, script: &str) -> Result<String> {
        match self.shell(self.servers.first().context("no server")?.api, script)? {
            CaseResponse::Command { succeeded: true, output, .. } => Ok(String::from_utf8(output)?),
            failed => bail!("{}", failed.told()),
        }
    }

    /// The responses, in the order of the cases.
    pub(crate) fn play(mut self, cases: &[Case]) -> Vec<CaseResponse> {
        let assignments = cases.iter().zip(self.servers.clone().into_iter().cycle());
        let responses = assignments.map(|(case, server)| match case.kind {
            Kind::Command => self.shell(server.api, &case.text),
            Kind::Request => self.request(server, &case.text),
        });
        responses.map(|response| response.unwrap_or_else(|error| CaseResponse::None(format!("{error:#}")))).collect()
    }

    fn shell(&self, api: SocketAddr, script: &str) -> Result<CaseResponse> {
        let [out, output, errors] = ["out", "output", "errors"].map(|name| self.dir.join(name));
        if out.exists() {
            fs::remove_dir_all(&out).context("can't empty $OUT")?;
        }
        fs::create_dir_all(&out).context("can't create $OUT")?;
        let mut bash = self.client.bash(api, &format!("{}\n{script}", self.functions));
        bash.current_dir(self.fixtures).envs(&self.variables).env("OUT", out);
        bash.stdin(Stdio::null()).stdout(File::create(&output)?).stderr(File::create(&errors)?);
        let succeeded = process::wait(bash.spawn().context("can't start bash")?, TIME_MAX)?.success();
        let errors = String::from_utf8_lossy(&fs::read(errors)?).into_owned();
        Ok(CaseResponse::Command { succeeded, output: fs::read(output)?, errors })
    }

    fn request(&mut self, server: Addresses, text: &str) -> Result<CaseResponse> {
        let mut reply = Reply::fetch(server.gateway, &expand(text, &self.variables)?)?;
        self.variables.insert("ETAG".to_owned(), reply.header("etag").to_owned());
        // A tar file has the time of the request in it, so its files are compared.
        if reply.header("content-type") == "application/x-tar" && !reply.body.is_empty() {
            fs::write(self.dir.join("reply.tar"), &reply.body)?;
            reply.body = self.prepare(r#"cd "$OUT"; tar -xpf ../reply.tar; show"#)?.into_bytes();
        }
        Ok(CaseResponse::Reply(reply))
    }
}

/// Replaces each `$NAME`.
fn expand(text: &str, variables: &BTreeMap<String, String>) -> Result<String> {
    let mut parts = text.split('$');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(|letter: char| !letter.is_ascii_alphanumeric()).unwrap_or(part.len());
        let (name, rest) = part.split_at(end);
        expanded.push_str(variables.get(name).with_context(|| format!("fixtures.sh doesn't set ${name}"))?);
        expanded.push_str(rest);
    }
    Ok(expanded)
}

const TIME_MAX: Duration = Duration::from_secs(120);

#[cfg(test)]
mod tests {
    use super::expand;

    #[test]
    fn a_variable_ends_with_its_name_and_has_to_exist() {
        let variables = [("A", "x"), ("A1", "y")].map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        assert_eq!(expand("/$A/$A1.ipfs $A", &variables).unwrap(), "/x/y.ipfs x");
        assert!(expand("$B", &variables).is_err());
    }
}
