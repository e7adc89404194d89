//! A side's response to a case, and its differences from Kubo's. The manual states each rule of this file.

use std::collections::BTreeSet;

use percent_encoding::percent_decode_str;
use xtask::live::reply::Reply;

#[derive(Clone, Debug)]
pub(crate) enum CaseResponse {
    Command {
        succeeded: bool,
        output: Vec<u8>,
        errors: String,
    },
    Reply(Reply),
    /// The time ran out, or the connection broke.
    None(String),
}

impl CaseResponse {
    /// The word that a case expects of Kubo. A mistyped line and an unknown command don't count as `fail`.
    pub(crate) fn outcome(&self) -> String {
        match self {
            Self::Command { succeeded: true, .. } => "ok".to_owned(),
            Self::Command { errors, .. } if errors.contains("Error: ") && !is_unknown(errors) => "fail".to_owned(),
            Self::Command { .. } => "not understood".to_owned(),
            Self::Reply(reply) => reply.status.to_string(),
            Self::None(_) => "no answer".to_owned(),
        }
    }

    /// The outcome with the error text, for people.
    pub(crate) fn told(&self) -> String {
        let text = match self {
            Self::Command { errors, .. } => {
                errors.find("Error: ").map_or(errors.as_str(), |at| &errors[at..]).as_bytes()
            }
            Self::Reply(reply) if reply.status >= 400 => &reply.body,
            Self::Reply(_) => &[],
            Self::None(why) => why.as_bytes(),
        };
        format!("{} {}", self.outcome(), excerpt(text.trim_ascii())).trim_end().to_owned()
    }

    /// A line for each difference from Kubo's response.
    pub(crate) fn differences(&self, kubo: &Self) -> Vec<String> {
        if self.outcome() != kubo.outcome() {
            return vec![contrast("outcome", &kubo.told(), &self.told())];
        }
        match (kubo, self) {
            (Self::Command { output: theirs, .. }, Self::Command { output: ours, .. }) => {
                first_difference("output", theirs, ours).into_iter().collect()
            }
            (Self::Reply(theirs), Self::Reply(ours)) => between_replies(theirs, ours),
            _ => vec![contrast("outcome", &kubo.told(), &self.told())],
        }
    }
}

fn is_unknown(errors: &str) -> bool {
    let errors = errors.to_lowercase();
    ["command not found", "unknown command", "unknown option"].iter().any(|words| errors.contains(words))
}

/// What a reply is, which decides the parts that the specifications fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Form {
    /// An error, a redirect or a 304.
    Notice,
    /// HTML that the gateway generates.
    Listing,
    Car,
    Content,
}

impl Form {
    fn of(reply: &Reply) -> Self {
        let etag = reply.header("etag");
        let is_sites_error_page = matches!(reply.status, 404 | 410 | 451) && !etag.is_empty();
        if reply.status >= 300 && !is_sites_error_page {
            Self::Notice
        } else if etag.contains("DirIndex-") || etag.contains("DagIndex-") {
            Self::Listing
        } else if reply.header("content-type").starts_with("application/vnd.ipld.car") {
            Self::Car
        } else {
            Self::Content
        }
    }

    fn header(self, reply: &Reply, name: &str) -> String {
        let value = reply.header(name);
        match name {
            "x-content-type-options" if self == Self::Listing => String::new(),
            _ if value.is_empty() => String::new(),
            "etag" if matches!(self, Self::Listing | Self::Car) => "any".to_owned(),
            "content-type" if self == Self::Listing => value.split(';').next().unwrap_or_default().to_owned(),
            "content-type" => sorted(value, ';'),
            "content-disposition" => match value.split_once("; filename*=UTF-8''") {
                Some((plain, name)) if plain.ends_with(&format!("filename=\"{name}\"")) => plain.to_owned(),
                _ => value.to_owned(),
            },
            "content-location" => match value.split_once('?') {
                Some((path, query)) => format!("{path} {:?}", query.split('&').collect::<BTreeSet<_>>()),
                None => value.to_owned(),
            },
            _ if name == "cache-control" || name.starts_with("access-control-") => sorted(value, ','),
            _ => value.to_owned(),
        }
    }

    fn body(self, reply: &Reply) -> &[u8] {
        match self {
            Self::Notice => &[],
            Self::Listing if !reply.body.is_empty() => b"a page",
            // The header's length is one byte below 128.
            Self::Car => {
                reply.body.first().and_then(|length| reply.body.get(1 + usize::from(*length)..)).unwrap_or(&[])
            }
            Self::Listing | Self::Content => &reply.body,
        }
    }
}

fn between_replies(theirs: &Reply, ours: &Reply) -> Vec<String> {
    let form = Form::of(theirs);
    let names = HEADERS_OF_ALL.iter().chain(HEADERS_OF_CONTENT.iter().filter(|_| form != Form::Notice));
    let differing = names.filter(|name| form.header(theirs, name) != form.header(ours, name));
    let is_encoded = percent_decode_str(ours.header("x-ipfs-path")).eq(theirs.header("x-ipfs-path").bytes());
    let differing = differing.filter(|name| !(**name == "x-ipfs-path" && is_encoded));
    let headers = differing.map(|name| contrast(name, theirs.header(name), ours.header(name)));
    headers.chain(first_difference("body", form.body(theirs), form.body(ours))).collect()
}

fn sorted(list: &str, separator: char) -> String {
    let mut items: Vec<_> = list.split(separator).map(|item| item.trim().to_lowercase()).collect();
    items.sort();
    items.dedup();
    items.join(" ")
}

/// Both sides from shortly before the first differing byte.
fn first_difference(what: &str, theirs: &[u8], ours: &[u8]) -> Option<String> {
    (theirs != ours).then(|| {
        let same = theirs.iter().zip(ours).take_while(|(theirs, ours)| theirs == ours).count();
        let from = same.saturating_sub(EXCERPT_MAX / 3);
        let what = format!("{what} of {} and {} bytes, from byte {from}", theirs.len(), ours.len());
        contrast(&what, &excerpt(&theirs[from..]), &excerpt(&ours[from..]))
    })
}

fn excerpt(bytes: &[u8]) -> String {
    bytes.get(..EXCERPT_MAX).unwrap_or(bytes).escape_ascii().to_string()
}

fn contrast(what: &str, theirs: &str, ours: &str) -> String {
    format!("  {what}\n    Kubo:      {theirs}\n    blockraft: {ours}")
}

/// The headers that are compared in every reply.
pub(crate) const HEADERS_OF_ALL: [&str; 3] = ["location", "content-range", "access-control-allow-origin"];

/// The headers that are compared too, except in errors, redirects and status 304.
pub(crate) const HEADERS_OF_CONTENT: [&str; 13] = [
    "content-type",
    "content-disposition",
    "content-location",
    "accept-ranges",
    "cache-control",
    "etag",
    "last-modified",
    "x-content-type-options",
    "x-ipfs-path",
    "x-ipfs-roots",
    "access-control-allow-methods",
    "access-control-allow-headers",
    "access-control-expose-headers",
];

const EXCERPT_MAX: usize = 180;

#[cfg(test)]
mod tests {
    use super::CaseResponse;
    use xtask::live::reply::Reply;

    fn reply(status: u16, headers: &str, body: &str) -> CaseResponse {
        let head = format!("HTTP/1.1 {status} X\n{headers}\n\n");
        CaseResponse::Reply(Reply { body: body.into(), ..Reply::head(&mut head.as_bytes()).unwrap() })
    }

    fn equal(kubo: &CaseResponse, ours: &CaseResponse) -> bool {
        ours.differences(kubo).is_empty()
    }

    #[test]
    fn content_has_to_match_in_status_headers_and_body_but_not_in_formatting() {
        let kubo = reply(200, "Etag: a\nCache-Control: public, immutable", "x");
        assert!(equal(&kubo, &reply(200, "etag: a\ncache-control: immutable,Public\nDate: now", "x")));
        assert!(!equal(&kubo, &reply(206, "Etag: a\nCache-Control: public, immutable", "x")));
        assert!(!equal(&kubo, &reply(200, "Etag: A\nCache-Control: public, immutable", "x")));
        assert!(!equal(&kubo, &reply(200, "Etag: a\nCache-Control: public", "x")));
        assert!(!equal(&kubo, &reply(200, "Etag: a\nCache-Control: public, immutable", "y")));
    }

    #[test]
    fn error_texts_are_free_but_a_sites_error_page_and_a_location_are_not() {
        assert!(equal(&reply(404, "", "no link"), &reply(404, "", "absent")));
        assert!(!equal(&reply(404, "Etag: a", "page"), &reply(404, "Etag: a", "absent")));
        assert!(!equal(&reply(301, "Location: /a", ""), &reply(301, "Location: /b", "")));
    }

    #[test]
    fn a_repeated_file_name_and_the_order_of_a_query_are_free() {
        let named = |rest| reply(200, &format!("Content-Disposition: inline; filename=\"a\"{rest}"), "");
        assert!(equal(&named("; filename*=UTF-8''a"), &named("")));
        assert!(!equal(&named("; filename*=UTF-8''%C3%A4"), &named("")));
        let located = |query| reply(200, &format!("Content-Location: /a?{query}"), "");
        assert!(equal(&located("b=1&c=2"), &located("c=2&b=1")));
        assert!(!equal(&located("b=1&c=2"), &located("b=1")));
    }

    #[test]
    fn a_path_may_be_percent_encoded() {
        let path = |path| reply(200, &format!("X-Ipfs-Path: {path}"), "");
        assert!(equal(&path("/é %20"), &path("/%C3%A9%20%2520")));
        assert!(!equal(&path("/a b"), &path("/a%21b")));
    }

    #[test]
    fn a_cars_header_and_a_listings_text_are_free() {
        let car = |body| reply(200, "Content-Type: application/vnd.ipld.car", body);
        assert!(equal(&car("\x01ablocks"), &car("\x02bcblocks")));
        assert!(!equal(&car("\x01ablocks"), &car("\x01ablock")));
        let listing = reply(200, "Etag: \"DirIndex-1\"", "<p>");
        assert!(equal(&listing, &reply(200, "Etag: b", "<ul>")));
        assert!(!equal(&listing, &reply(200, "Etag: b", "")));
    }

    #[test]
    fn an_unknown_command_is_not_the_failure_that_a_case_expects() {
        let failed =
            |errors: &str| CaseResponse::Command { succeeded: false, output: Vec::new(), errors: errors.to_owned() };
        assert!(equal(&failed("Error: no such file"), &failed("Error: absent")));
        assert!(!equal(&failed("Error: no such file"), &failed("Error: command not found")));
        assert_ne!(failed("bash: X: unbound variable").outcome(), "fail");
    }
}
