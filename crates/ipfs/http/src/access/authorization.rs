//! Finds the token of a request, also if the client sent it incorrectly.

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use axum::http::request::Parts;
use blockraft_node::token::parse;
use multibase::Base;

/// Returns the request's `Bearer` token. `Basic` credentials aren't accepted, because browsers attach them to requests
/// from any page, but never add `Bearer` on their own.
pub(crate) fn bearer(headers: &HeaderMap) -> Option<&str> {
    credentials(headers.get(AUTHORIZATION)?.to_str().ok()?, "bearer")
}

/// Whether the client may have meant to send an owner's (tenant's) token, even a malformed one. Such a request must
/// never be served as if it had no token.
///
/// Returns `false` for unrelated credentials: pinning clients insist on sending some token, and proxies forward their
/// own passwords.
fn may_be_of_owner(request: &Parts) -> bool {
    let Parts { headers, uri, .. } = request;
    headers.get_all(AUTHORIZATION).iter().any(|value| resembles_owners(&String::from_utf8_lossy(value.as_bytes())))
        || headers.values().any(|value| has_owners_secret(value.as_bytes()))
        || uri.query().is_some_and(|query| has_owners_secret(query.as_bytes()))
}

/// Whether the client may have meant to send a token of any kind, and not the credentials of another system.
pub(crate) fn may_be_ours(request: &Parts) -> bool {
    may_be_of_owner(request)
        || request.headers.get_all(AUTHORIZATION).iter().any(|value| {
            has_prefix(value.as_bytes()) || value.to_str().ok().and_then(basic).is_some_and(|login| is_in_login(&login))
        })
}

/// Whether the Basic credentials `USER:PASSWORD` contain a blockraft token, or the start of one. A proxy's user name
/// may have the same prefix as a token, but is much shorter.
fn is_in_login(login: &[u8]) -> bool {
    let text = String::from_utf8_lossy(login);
    let is_password = text.split_once(':').is_some_and(|(_, password)| parse(password).is_some());
    is_password || (has_prefix(login) && (login.len() > SECRET_DIGITS || text.contains("_owned_")))
}

fn has_prefix(text: &[u8]) -> bool {
    text.windows(PREFIX.len()).any(|window| window.eq_ignore_ascii_case(PREFIX.as_bytes()))
}

fn resembles_owners(header: &str) -> bool {
    if let Some((_, secret)) = credentials(header, "bearer").and_then(parse) {
        // An operator's token has a purely hexadecimal secret, so assume that any other secret was meant as an owner's.
        return secret.is_empty() || !secret.bytes().all(|byte| byte.is_ascii_hexdigit());
    }
    if let Some(login) = basic(header) {
        // Assume that a token in Basic credentials is an owner's, unless it has a complete secret without the `owned_`
        // prefix.
        let has_secret = login.windows(SECRET_DIGITS).any(|digits| digits.iter().all(u8::is_ascii_hexdigit));
        return has_owners_secret(&login) || (is_in_login(&login) && !has_secret);
    }
    let header = header.to_ascii_lowercase();
    // A header with only the scheme may be an owner's token too: clients send that when their shell variable is unset.
    let is_blank =
        header.contains("bearer") && header.split([' ', ':', '"', '\'']).all(|word| matches!(word, "" | "bearer"));
    is_blank || header.contains(PREFIX)
}

/// Decodes a `Basic` authorization header to `USER:PASSWORD`; `None` for any other header.
fn basic(header: &str) -> Option<Vec<u8>> {
    Base::Base64.decode(credentials(header, "basic")?.trim_end_matches('=')).ok()
}

fn credentials<'a>(header: &'a str, scheme: &str) -> Option<&'a str> {
    header.split_once(' ').filter(|(sent, _)| sent.eq_ignore_ascii_case(scheme)).map(|(_, text)| text.trim())
}

fn has_owners_secret(text: &[u8]) -> bool {
    let mut secrets = text.windows(OWNED.len() + SECRET_DIGITS).filter_map(|window| window.strip_prefix(OWNED));
    secrets.any(|digits| digits.iter().all(u8::is_ascii_hexdigit))
}

/// The prefix of every token.
const PREFIX: &str = "blockraft_";

/// The prefix of the secret part of a token that belongs to an owner.
const OWNED: &[u8] = b"owned_";

const SECRET_DIGITS: usize = 64;

#[cfg(test)]
mod tests {
    use axum::http::Request;
    use blockraft_node::token::{is_owned, parse};
    use blockraft_test_inputs::check_parser;
    use multibase::Base;

    use super::{bearer, may_be_of_owner, may_be_ours};
    use crate::tests::mutated::headers;

    #[test]
    fn mutated_authorization_headers_never_hide_an_owners_token() {
        let token = format!("blockraft_ci_owned_{}", "0f".repeat(32));
        let samples = [
            format!("authorization: Bearer  {token}"),
            format!("authorization: basic {}", Base::Base64Pad.encode(format!("me:{token}"))),
            format!("authorization: bearer {}\nx-api-key: {token}", token.replace("owned_", "")),
        ];
        check_parser(&samples, |bytes| {
            let Some(headers) = headers(bytes) else { return false };
            let mut request = Request::new(()).into_parts().0;
            request.headers = headers;
            let is_of_owner = may_be_of_owner(&request);
            assert!(is_of_owner || !bearer(&request.headers).is_some_and(is_owned));
            assert!(is_of_owner || !String::from_utf8_lossy(bytes).contains(&format!(" {token}")));
            assert!(may_be_ours(&request) || bearer(&request.headers).and_then(parse).is_none());
            is_of_owner
        });
    }
}
