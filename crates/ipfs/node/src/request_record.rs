//! The lines of the audit log and of the request log. Public only for the node's front ends; may change in any release.
//!
//! # Audited actions and their objects
//!
//! - `block/rm`: the blocks. Native requests carry no codec, so they are logged as raw CIDs.
//! - `pin/rm`, `pin/update`, `DELETE /pins/ID`, `POST /pins/ID`: the CIDs, with the pin name and owner where known.
//! - `pin/edit`, `pin/set-expiry`, `pin/expire`: the CID, pin name and owner, and what changes.
//! - `owner/set`, `owner/rm`, `PUT /page/quota`, `DELETE /page/tokens`: the owner and the change, or the token's name.
//! - `repo/gc`, `owner/gc`: the number of deleted blocks.
//! - `files/rm`, `files/mv`, `files/cp`, `files/write`, `files/chroot`: the arguments.
//! - `ref/set`, `ref/rm`, `ref/keep`, `PUT /references/NAME`: the name, and the CIDs or number of versions. Under
//!   `blockraft/`, only the name is logged: `token/…` for tokens, `lost-key/…` for revoked keys, and `backup` for a
//!   completed backup.
//! - `config/set`, `config/unset`: the key. `config/begin` marks a change that failed at its first step.
//! - `members/change`, `members/transfer`: `add:ID`, `promote:ID`, `remove:ID`, `accept-data-loss`, `revert` or `to:ID`.
//! - `bucket/…`: the cluster's prefix, on success.
//! - `key/…`, `name/publish`, `name/unpublish`: the key name and what it publishes.
//! - `swarm/connect`, `swarm/disconnect`: the addresses.
//! - `backup/begin`, `catalogs/compare`: the type of comparison, if any.
//!
//! Strings are escaped and truncated to 512 characters, and a token secret in a path or argument is redacted. A retried
//! request is logged again. Requests that are rejected for overload or for lack of a valid token aren't audited, so
//! that unauthenticated clients can't flood the log, but authenticated requests that lack permission are. Direct calls
//! to a node from Rust aren't audited.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use blockraft_catalog::Owner;
use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::{Level, debug, enabled, field, info};

use crate::token::TEXT_PREFIX;

/// The log record of one request. It is written when the last clone is dropped, so a cancelled request is logged too.
///
/// The default value logs nothing, and never calls the closures passed to it.
#[derive(Clone, Debug, Default)]
pub struct RequestRecord(Option<Arc<Mutex<RequestDetails>>>);

/// The log to which a request record is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestLog {
    /// The audit log: removals and administrative changes, with all affected objects.
    Audit,
    /// The request log: all requests, each with at most its first 16 objects.
    Requests,
}

#[derive(Debug)]
struct RequestDetails {
    log: Option<RequestLog>,
    begun: Instant,
    who: String,
    from: Option<IpAddr>,
    host: Option<String>,
    action: String,
    objects: Vec<String>,
    /// The individual outcomes of the first entries of `objects`. The remaining objects share `outcome`.
    outcomes: Vec<String>,
    outcome: Option<String>,
    owners: BTreeSet<String>,
}

impl RequestRecord {
    /// Starts a record whose outcome is still unknown. If `log` is disabled, returns a record that logs nothing.
    pub fn begin(log: RequestLog, from: Option<IpAddr>, action: impl FnOnce() -> String) -> Self {
        let is_on = match log {
            RequestLog::Audit => enabled!(target: AUDIT_TARGET, Level::INFO),
            RequestLog::Requests => enabled!(target: REQUESTS_TARGET, Level::DEBUG),
        };
        Self(is_on.then(|| {
            Arc::new(Mutex::new(RequestDetails {
                log: Some(log),
                begun: Instant::now(),
                who: "anonymous".to_owned(),
                from,
                host: None,
                action: shown(&action()),
                objects: Vec::new(),
                outcomes: Vec::new(),
                outcome: None,
                owners: BTreeSet::new(),
            }))
        }))
    }

    /// Whether the record will be logged.
    #[must_use]
    pub const fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Records the authenticated caller.
    pub fn by(&self, who: impl FnOnce() -> String) {
        self.change(|facts| facts.who = shown(&who()));
    }

    /// Records the host of an HTTP request, for the request log.
    pub fn at_host(&self, host: &str) {
        self.change(|facts| facts.host = Some(shown(host)));
    }

    /// Sets the objects that the request acts on, such as CIDs or names, replacing any earlier ones.
    pub fn about<I: IntoIterator<Item: AsRef<str>>>(&self, objects: impl FnOnce() -> I) {
        self.change(|facts| {
            let most = if facts.log == Some(RequestLog::Audit) { usize::MAX } else { LINE_OBJECTS_MAX };
            facts.objects = objects().into_iter().take(most).map(|object| shown(object.as_ref())).collect();
        });
    }

    /// Adds the owners of pins that the request removes or replaces.
    pub fn affects<'a>(&self, owners: impl IntoIterator<Item = &'a Owner>) {
        self.change(|facts| {
            for owner in owners.into_iter().map(Owner::as_str) {
                let fits = facts.owners.len() < LINE_OBJECTS_MAX || facts.owners.contains(owner);
                facts.owners.insert(if fits { owner } else { "…" }.to_owned());
            }
        });
    }

    /// Sets the outcome of the first object that has no individual outcome yet.
    pub fn end_object(&self, outcome: &str) {
        self.change(|facts| facts.outcomes.push(shown(outcome)));
    }

    /// Sets the outcome of the request, which applies to all objects without an individual outcome.
    pub fn end(&self, outcome: impl FnOnce() -> String) {
        self.change(|facts| facts.outcome = Some(shown(&outcome())));
    }

    /// Discards the record, so that nothing is logged.
    pub fn discard(&self) {
        self.change(|facts| facts.log = None);
    }

    fn change(&self, change: impl FnOnce(&mut RequestDetails)) {
        if let Some(facts) = &self.0 {
            change(&mut facts.lock());
        }
    }
}

impl RequestDetails {
    /// Writes one log line. All strings are quoted and escaped here, regardless of the tracing subscriber.
    fn write(&self, objects: &[&str], outcome: &str) {
        let who = &self.who;
        let action = &self.action;
        let from = self.from.map(field::display);
        match self.log {
            Some(RequestLog::Audit) => {
                let owners = (!self.owners.is_empty()).then(|| field::debug(Vec::from_iter(&self.owners)));
                info!(target: AUDIT_TARGET, ?who, ?action, ?objects, ?outcome, owners, from, "audited");
            }
            Some(RequestLog::Requests) => {
                let ms = self.begun.elapsed().as_millis();
                let host = self.host.as_ref().map(field::debug);
                debug!(target: REQUESTS_TARGET, ?who, ?action, ?objects, ?outcome, from, ms, host, "requested");
            }
            None => {}
        }
    }
}

impl Drop for RequestDetails {
    fn drop(&mut self) {
        let outcome =
            |index: usize| self.outcomes.get(index).or(self.outcome.as_ref()).map_or("unknown", String::as_str);
        if self.objects.is_empty() {
            self.write(&[], outcome(0));
        }
        let mut line = Vec::new();
        for (index, object) in self.objects.iter().enumerate() {
            line.push(object.as_str());
            if index + 1 == self.objects.len() || line.len() == LINE_OBJECTS_MAX || outcome(index + 1) != outcome(index)
            {
                self.write(&line, outcome(index));
                line.clear();
            }
        }
    }
}

/// Prepares `text` for logging: truncates it, and redacts the secret of any token that was pasted into it.
fn shown(text: &str) -> String {
    let (before, rest) = text.split_at(text.find(TEXT_PREFIX).unwrap_or(text.len()));
    let mut shown = before.to_owned();
    for piece in rest.split_inclusive('_') {
        let behind = piece.trim_start_matches(|letter: char| letter.is_ascii_hexdigit());
        shown.extend(if piece.len() - behind.len() < SECRET_DIGITS_MIN { [piece, ""] } else { ["…", behind] });
    }
    if let Some((end, _)) = shown.char_indices().nth(LETTERS_MAX) {
        shown.replace_range(end.., "…");
    }
    shown
}

const REQUESTS_TARGET: &str = "blockraft_requests";

const AUDIT_TARGET: &str = "blockraft_audit";

const LINE_OBJECTS_MAX: usize = 16;

const LETTERS_MAX: usize = 512;

/// The minimum number of consecutive hex digits that are redacted as a possible token secret: half the length of a
/// secret.
const SECRET_DIGITS_MIN: usize = 32;

#[cfg(test)]
mod tests {
    use blockraft_test_inputs::check_parser;

    use super::{LETTERS_MAX, shown};

    #[test]
    fn mutated_texts_are_logged_short_and_without_a_tokens_secret() {
        let secret = "0f".repeat(32);
        let tokens = [format!("blockraft_ci_{secret}"), format!("blockraft_ci_owned_{secret}")];
        check_parser(&tokens.each_ref().map(|token| format!("GET /é_{}?token={token}&a", "x".repeat(9))), |bytes| {
            let text = String::from_utf8_lossy(bytes);
            let logged = shown(&text);
            assert!(logged.chars().count() <= LETTERS_MAX + 1 && !tokens.iter().any(|token| logged.contains(token)));
            logged != text
        });
    }
}
