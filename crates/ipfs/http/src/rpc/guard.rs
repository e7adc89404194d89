//! Refuses requests of web pages, and commands beyond the scope of a token.
//!
//! Programs on this machine need no token, so a page from elsewhere must not reach a node through the reader's browser.

use axum::http::header::{ALLOW, HOST, ORIGIN, REFERER};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};

use crate::api_origin::AllowedOriginMarker;
use crate::caller::{Caller, address_of, is_browser, is_loopback};
use crate::owner_access::allows_command;
use crate::rpc::options::COMMANDS;
use crate::rpc::unsupported;
use crate::token::TokenScope;

/// The error response for a request that needs `scope`; `None` if the request may proceed.
pub(crate) fn refusal(request: &Parts, caller: &Caller, command: &str, scope: TokenScope) -> Option<Response> {
    let is_post = request.method == Method::POST;
    if !is_post && request.method != Method::OPTIONS {
        let refusal = (StatusCode::METHOD_NOT_ALLOWED, [(ALLOW, METHODS)], "405 - Method Not Allowed\n");
        return Some(refusal.into_response());
    }
    if let Some(cross_origin_reason) = cross_origin_reason(request, caller) {
        let refusal = match cross_origin_reason {
            CrossOriginReason::Name => format!("403 - Forbidden: {BY_ADDRESS}\n"),
            CrossOriginReason::Page => {
                "403 - Forbidden: a page needs its origin in the setting http_api_origins\n".to_owned()
            }
        };
        return Some((StatusCode::FORBIDDEN, refusal).into_response());
    }
    if caller.owner().is_some() && !allows_command(command) {
        let refusal = format!("403 - Forbidden: {command} isn't allowed with an owner's token\n");
        return Some((StatusCode::FORBIDDEN, refusal).into_response());
    }
    // For an owner, the scope `pin` is enough for `repo/gc`: it deletes only the owner's own uploads, which the owner
    // could also release by pinning and unpinning them.
    let scope = if caller.owner().is_some() && command == "repo/gc" { TokenScope::Pin } else { scope };
    if !caller.may(scope) {
        let refusal = format!("403 - Forbidden: {command} needs a token with the scope {scope}\n");
        return Some((StatusCode::FORBIDDEN, refusal).into_response());
    }
    (!is_post).then(|| (StatusCode::OK, [(ALLOW, METHODS)]).into_response())
}

/// The command in a path below `/api/v0/`, and the argument that may follow as one more segment.
pub(crate) fn command_in(path: &str) -> (&str, Option<&str>) {
    let path = path.trim_end_matches('/');
    match path.rsplit_once('/') {
        // Treat the last segment as an argument if the rest is a command. `version` is an exception, because Kubo has
        // subcommands below it.
        Some((command, argument))
            if !COMMANDS.contains_key(path) && COMMANDS.contains_key(command) && command != "version" =>
        {
            (command, Some(argument))
        }
        _ => (path, None),
    }
}

/// The scope that a command needs.
pub(crate) fn scope_of(command: &str) -> TokenScope {
    match command {
        "block/get" | "block/stat" | "cat" | "dag/export" | "dag/get" | "dag/resolve" | "dag/stat" | "get" | "id"
        | "ls" | "pin/ls" | "pin/verify" | "refs" | "refs/local" | "repo/stat" | "repo/version" | "resolve"
        | "version" => TokenScope::Read,
        "files/flush" | "files/ls" | "files/read" | "files/stat" | "stats/repo" => TokenScope::Read,
        // `TokenScope::Write` is enough to add MFS entries. To replace an existing entry, these commands need
        // `TokenScope::Pin` instead.
        "files/cp" | "files/mkdir" | "files/write" => TokenScope::Write,
        "files/chcid" | "files/chmod" | "files/mv" | "files/rm" | "files/touch" => TokenScope::Pin,
        "add" | "block/put" | "dag/import" | "dag/put" => TokenScope::Write,
        "pin/add" | "pin/rm" | "pin/update" => TokenScope::Pin,
        "commands" | "config/show" | "name/resolve" | "pin/remote/service/ls" | "stats/bw" | "swarm/peers" => {
            TokenScope::Read
        }
        command if !COMMANDS.contains_key(command) && unsupported::advice(command).is_some() => TokenScope::Read,
        // All other commands need the admin scope, including new ones that aren't listed above yet.
        _ => TokenScope::Admin,
    }
}

/// Why a request may come from a cross-origin web page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CrossOriginReason {
    /// The request may come from a web page of another origin.
    Page,
    /// A browser used a host name to reach a node that needs no token, which may be DNS rebinding.
    Name,
}

/// Returns why a request must be refused as cross-origin; `None` if its origin is allowed in the configuration, or it
/// doesn't come from a cross-origin web page.
pub(crate) fn cross_origin_reason(request: &Parts, caller: &Caller) -> Option<CrossOriginReason> {
    if request.extensions.get::<AllowedOriginMarker>().is_some() {
        return None;
    }
    let text = |name| request.headers.get(name).map(|value| value.to_str().unwrap_or_default());
    let host = match text(HOST) {
        Some(host) => host.parse().ok(),
        None => request.uri.authority().cloned(),
    };
    let Some(host): Option<Authority> = host else { return Some(CrossOriginReason::Page) };
    let page = text(ORIGIN).or_else(|| text(REFERER));
    let is_browser = is_browser(&request.headers);
    if let Some(page) = page {
        let page = page.parse::<Uri>().ok().and_then(|page| page.authority().cloned());
        // Require the same host and port: another loopback address can be another server, such as the gateway with its
        // stored pages.
        let is_own =
            |page: Authority| page.host().eq_ignore_ascii_case(host.host()) && page.port_u16() == host.port_u16();
        if !page.is_some_and(is_own) {
            return Some(CrossOriginReason::Page);
        }
    } else if is_browser {
        // Refuse a browser request that has neither `Origin` nor `Referer`: it may still come from a foreign page,
        // since browsers omit both headers for some requests.
        return Some(CrossOriginReason::Page);
    }
    // Finally check `Host`: a foreign page can make its own host name resolve to this node (DNS rebinding). Such a page
    // has no token, so token holders pass.
    match caller {
        Caller::Local => (!is_loopback(&host)).then_some(CrossOriginReason::Page),
        Caller::Anybody => {
            (is_browser && !is_loopback(&host) && address_of(&host).is_none()).then_some(CrossOriginReason::Name)
        }
        Caller::Holder(..) | Caller::Reader => None,
    }
}

/// What a user can do about [`CrossOriginReason::Name`].
pub(crate) const BY_ADDRESS: &str =
    "open the page by the IP address of the node, such as http://192.0.2.1:5001/, or send a token";

const METHODS: &str = "OPTIONS, POST";
