//! Everything that one member lists or serves, through each front end.

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xtask::live::reply::Reply;

use crate::drill::hosts::THREE;
use crate::drill::site::Site;
use crate::drill::timeout::TIMEOUT;
use crate::drill::usage::Usage;

pub(super) struct Listings(Vec<Listing>);

struct Listing {
    request: String,
    /// Sorted, and without what belongs to one member.
    lines: Vec<String>,
    /// Words that the listing must contain, so that two empty listings don't pass as equal.
    expected: &'static str,
}

impl Listings {
    pub(super) fn read(site: &Site, prompt: &str, usage: &Usage) -> Result<Self> {
        let mut listings = Vec::new();
        for &(command, expected) in COMMANDS {
            let output = site.run_at(prompt, &format!("blockraft {command} --json"))?;
            listings.push(Listing::new(command, &output, expected));
        }
        let host = site.hosts.get(prompt)?;
        let api = host.api;
        let gateway = host.gateway.context("the host has no gateway")?;
        let mut requests = Vec::from_iter(API.iter().map(|&(request, expected)| (api, request.to_owned(), expected)));
        for (owner, request, expected) in TENANTS {
            requests.push((api, format!("{request} | Authorization: Bearer {}", usage.owners.token(owner)?), expected));
        }
        requests.push((gateway, "GET / | Host: www.localhost".to_owned(), "version"));
        requests.push((gateway, format!("GET /ipfs/{}", usage.owners.shared_cid()?), "shared"));
        requests.extend(usage.denied.iter().map(|cid| (gateway, format!("GET /ipfs/{cid}"), "status=410")));
        let published = usage.names.iter().filter(|(key, _)| *key != "spare");
        requests.extend(published.map(|(_, name)| (gateway, format!("GET /ipns/{name}/"), "version")));
        for (server, request, expected) in requests {
            let reply = Reply::send(server, &request, &[], TIMEOUT).with_context(|| format!("{prompt}: {request}"))?;
            listings.push(Listing::new(&request, &format!("status={}\n{}", reply.status, reply.text()), expected));
        }
        Ok(Self(listings))
    }

    /// Checks that the listings show what was stored, and no deleted key.
    pub(super) fn check_contents(&self) -> Result<()> {
        for Listing { request, lines, expected } in &self.0 {
            let text = lines.join("\n");
            for word in expected.split(' ') {
                ensure!(text.contains(word), "`{request}` lacks `{word}`: {text:.2000}");
            }
            ensure!(!text.contains("deleted-"), "`{request}` has a deleted key: {text:.2000}");
        }
        Ok(())
    }

    pub(super) fn compare_with_all_members(&self, site: &Site, usage: &Usage) -> Result<()> {
        for (prompt, _) in THREE {
            for (ours, theirs) in self.0.iter().zip(Self::read(site, prompt, usage)?.0) {
                ensure!(
                    ours.lines == theirs.lines,
                    "`{}` differs on {prompt}.\nMissing: {:.2000}\nUnexpected: {:.2000}",
                    ours.request,
                    ours.lines_not_in(&theirs),
                    theirs.lines_not_in(ours)
                );
            }
        }
        Ok(())
    }
}

impl Listing {
    fn new(request: &str, output: &str, expected: &'static str) -> Self {
        let line = |line: &str| serde_json::from_str(line).map_or_else(|_| Some(line.to_owned()), common_text);
        let mut lines: Vec<String> = output.lines().filter_map(line).collect();
        lines.sort();
        Self { request: request.to_owned(), lines, expected }
    }

    fn lines_not_in(&self, other: &Self) -> String {
        let lines = self.lines.iter().filter(|line| other.lines.binary_search(line).is_err());
        lines.cloned().collect::<Vec<_>>().join("\n")
    }
}

fn common_text(value: Value) -> Option<String> {
    common_part(value).map(|value| value.to_string())
}

/// Drops what a new disk changes by design: node ids, the peer key `self`, and the volume's own client `admin`.
fn common_part(value: Value) -> Option<Value> {
    match value {
        Value::Array(items) => Some(items.into_iter().filter_map(common_part).collect()),
        Value::Object(fields) => {
            let name = fields.get("name").or_else(|| fields.get("Name"));
            if name.is_some_and(|name| name == "self" || name == "admin") {
                return None;
            }
            let kept = fields.into_iter().filter(|(key, _)| !VARYING.contains(&key.as_str()));
            Some(kept.filter_map(|(key, value)| Some((key, common_part(value)?))).collect())
        }
        scalar => Some(scalar),
    }
}

/// Fields with node ids, peer ids, or the time that is left.
const VARYING: &[&str] = &["nodes", "delegates", "certificate_days"];

const COMMANDS: &[(&str, &str)] = &[
    ("key list", "notes blog spare www migrated"),
    ("client list --ca /var/lib/blockraft", "laptop reports retired"),
    ("lost-key ls", "retired"),
    ("ls", "cid"),
    ("pin ls --long", "alice bob shared lease direct preview remote blockraft/ref/www"),
    ("pin ls $(blockraft pin ls --quiet --name preview)", "drill"),
    ("ref ls", "www blog deployed"),
    ("ref log www", "cid"),
    ("site ls", "www.localhost"),
    ("token ls", "alice-first bob-first monitoring"),
    ("owner ls", "1073741824 2147483648"),
    ("config ls", "collect_after_seconds http_denylist.public"),
    ("config get http_denylist.public", "/ipns/5000.invalid"),
];

const API: &[(&str, &str)] = &[
    ("POST /api/v0/key/list", "notes blog spare www migrated"),
    ("POST /api/v0/refs/local", "Ref"),
    ("POST /api/v0/pin/ls?names=true", "direct preview"),
    ("POST /api/v0/pin/verify?verbose=true", "Ok"),
    ("POST /api/v0/files/stat?arg=/", "Hash"),
    ("POST /api/v0/files/read?arg=/datasets/status", "MFS"),
    ("GET /pins?limit=1000", "lease preview remote"),
    ("GET /references", "deployed www.localhost"),
    ("GET /page/owners", "alice bob"),
    ("GET /page/tokens", "monitoring"),
];

const TENANTS: [(&str, &str, &str); 2] =
    [("alice", "POST /api/v0/repo/stat", "1073741824"), ("bob", "GET /pins", "remote drill expires")];

#[cfg(test)]
mod tests {
    use super::Listing;

    #[test]
    fn listings_may_differ_only_in_order_and_in_what_belongs_to_a_member() {
        let lines = |output| Listing::new("key list", output, "").lines;
        let before = lines("text\n{\"Keys\":[{\"Name\":\"self\",\"Id\":1},{\"Name\":\"www\",\"Id\":2}],\"nodes\":[1]}");
        assert_eq!(
            before,
            lines("{\"Keys\":[{\"Name\":\"self\",\"Id\":3},{\"Name\":\"www\",\"Id\":2}],\"nodes\":[4]}\ntext")
        );
        assert_ne!(before, lines("text\n{\"Keys\":[{\"Name\":\"www\",\"Id\":3}]}"));
        assert_ne!(before, lines("{\"Keys\":[{\"Name\":\"www\",\"Id\":2}]}"));
    }
}
