//! The media type of a file: by the name, and otherwise by the first bytes.

use file_format::FileFormat;
use serde::de::IgnoredAny;

/// The media type for the file extension of `name`.
pub(crate) fn by_name(name: &str) -> Option<String> {
    let ending = name.rsplit_once('.')?.1.to_ascii_lowercase();
    let registered = REGISTERED.iter().find(|(known, _)| *known == ending).map(|(_, media_type)| *media_type);
    let media_type = registered.or_else(|| mime_guess::from_ext(&ending).first_raw())?;
    // Add no charset for HTML: a page declares its own encoding, and the header would override it.
    let is_text = media_type.starts_with("text/") && media_type != HTML && !media_type.contains("charset");
    Some(if is_text { format!("{media_type}; charset=utf-8") } else { media_type.to_owned() })
}

/// The media type of a file of `bytes` bytes, as browsers expect it.
///
/// `beginning` has the first bytes of the file, up to [`BEGINNING_BYTES`].
pub(crate) fn by_bytes(beginning: &[u8], bytes: u64) -> String {
    let format = FileFormat::from_bytes(beginning);
    let signed = format.media_type();
    let is_whole = bytes <= beginning.len() as u64;
    let text = beginning.strip_prefix("\u{feff}".as_bytes()).unwrap_or(beginning).trim_ascii_start();
    // The "binary data bytes" of the WHATWG's MIME Sniffing Standard.
    let is_binary = beginning.iter().any(|byte| matches!(byte, 0..=8 | 0xb | 0xe..=0x1a | 0x1c..=0x1f));
    let media_type = match beginning {
        [] => "text/plain",
        [0xff, 0xfe, ..] => "text/plain; charset=utf-16le",
        [0xfe, 0xff, ..] => "text/plain; charset=utf-16be",
        _ if is_binary || AS_TEXT.contains(&signed) => {
            USUAL.iter().find(|(rare, _)| *rare == signed).map_or(signed, |(_, usual)| usual)
        }
        _ => markup(text).or_else(|| json(text, is_whole)).unwrap_or_else(|| plain(beginning, is_whole)),
    };
    media_type.to_owned()
}

/// Detects HTML (by the tags that the MIME Sniffing Standard lists), SVG, and other XML.
fn markup(text: &[u8]) -> Option<&'static str> {
    let text = text.strip_prefix(b"<")?.to_ascii_lowercase();
    let tag = text.split(|byte| byte.is_ascii_whitespace() || *byte == b'>').next()?;
    let has_svg = text.windows(4).any(|four| four == b"<svg");
    if text.starts_with(b"!doctype html")
        || text.starts_with(b"!--")
        || HTML_TAGS.split(' ').any(|it| it.as_bytes() == tag)
    {
        Some(HTML)
    } else if tag == b"svg" || (has_svg && matches!(tag, b"?xml" | b"!doctype")) {
        Some("image/svg+xml")
    } else {
        (tag == b"?xml").then_some("text/xml; charset=utf-8")
    }
}

/// Returns the media type if `text` is one JSON object or array, or several on separate lines.
fn json(text: &[u8], is_whole: bool) -> Option<&'static str> {
    let is_json = |text: &[u8]| {
        matches!(text.first(), Some(b'{' | b'['))
            && serde_json::from_slice::<IgnoredAny>(text).map_or_else(|error| error.is_eof() && !is_whole, |_| true)
    };
    if is_json(text) {
        return Some("application/json");
    }
    text.trim_ascii_end().split(|byte| *byte == b'\n').all(is_json).then_some("application/x-ndjson")
}

fn plain(text: &[u8], is_whole: bool) -> &'static str {
    // The last UTF-8 character may continue beyond the examined bytes.
    if str::from_utf8(text).map_or_else(|error| error.error_len().is_none() && !is_whole, |_| true) {
        "text/plain; charset=utf-8"
    } else if text.iter().any(|byte| matches!(byte, 0x80..=0x9f)) {
        "text/plain"
    } else {
        "text/plain; charset=iso-8859-1"
    }
}

/// How many bytes at the start of a file are examined to detect the media type.
pub(crate) const BEGINNING_BYTES: u64 = 3072;

pub(crate) const UNKNOWN: &str = "application/octet-stream";

const HTML: &str = "text/html";

const HTML_TAGS: &str = "a b body br div font h1 head html iframe p script style table title";

/// The media types whose file signature is trusted even if the file looks like text. Other signatures are so short that
/// text files begin with them by chance.
const AS_TEXT: [&str; 7] = [
    "application/pdf",
    "application/postscript",
    "image/gif",
    "text/calendar",
    "text/vcard",
    "text/vtt",
    "text/x-shellscript",
];

/// Maps media types that `file_format` reports to the equivalents that browsers know.
const USUAL: [(&str, &str); 4] = [
    ("application/mp4", "video/mp4"),
    ("application/x-ebml", "video/webm"),
    ("application/x-id3v2", "audio/mpeg"),
    ("audio/vnd.wave", "audio/wav"),
];

/// File extensions for which `mime_guess` has an outdated type.
const REGISTERED: [(&str, &str); 8] = [
    ("ico", "image/vnd.microsoft.icon"),
    ("m4a", "audio/mp4"),
    ("mjs", "text/javascript"),
    ("otf", "font/otf"),
    ("py", "text/x-python"),
    ("toml", "application/toml"),
    ("ttf", "font/ttf"),
    ("woff", "font/woff"),
];
