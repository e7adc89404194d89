//! The media type of a file: by the name, and otherwise by the first bytes.

use mimetype_detector::detect;
use serde::de::IgnoredAny;

/// The media type that files with an ending like that of `name` have.
pub(crate) fn by_name(name: &str) -> Option<String> {
    let ending = name.rsplit_once('.')?.1.to_ascii_lowercase();
    let registered = REGISTERED.iter().find(|(known, _)| *known == ending).map(|(_, media_type)| *media_type);
    let media_type = registered.or_else(|| mime_guess::from_ext(&ending).first_raw())?;
    // A page names its own encoding, and a header would overrule it.
    let is_text = media_type.starts_with("text/") && media_type != HTML && !media_type.contains("charset");
    Some(if is_text { format!("{media_type}; charset=utf-8") } else { media_type.to_owned() })
}

/// The media type of a file of `bytes` bytes, as browsers expect it.
///
/// `beginning` has the first bytes of the file, up to [`BEGINNING_BYTES`].
pub(crate) fn by_bytes(beginning: &[u8], bytes: u64) -> &'static str {
    if beginning.is_empty() {
        return "text/plain";
    }
    // The "binary data bytes" of the WHATWG's MIME Sniffing Standard.
    if beginning.iter().any(|byte| matches!(byte, 0..=8 | 0xb | 0xe..=0x1a | 0x1c..=0x1f)) {
        let media_type = detect(beginning).mime();
        return if media_type.starts_with(HTML) { HTML } else { media_type };
    }
    let is_whole = bytes <= beginning.len() as u64;
    let text = beginning.strip_prefix("\u{feff}".as_bytes()).unwrap_or(beginning).trim_ascii_start();
    // The library reads markup in UTF-8 alone.
    let ascii: Vec<u8> = text.trim_ascii_end().iter().map(|byte| if byte.is_ascii() { *byte } else { b'?' }).collect();
    let detected = detect(&ascii).mime();
    let is_tagged = text.starts_with(b"<");
    if is_tagged && (detected.starts_with(HTML) || text.starts_with(b"<!--")) {
        HTML
    } else if let Some(json) = json(text, is_whole) {
        if detected.ends_with("+json") { detected } else { json }
    } else if (is_tagged && detected.contains("xml"))
        || (text.starts_with(b"#!") && matches!(detected, "text/x-python" | "text/x-shellscript"))
        || (detected == "text/csv" && is_table(text))
        || AS_TEXT.contains(&detected)
    {
        detected
    } else {
        plain(beginning, is_whole)
    }
}

/// The type of one JSON map or list, or of several on lines of their own.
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

/// Whether all whole lines have equally many commas. The library takes prose for a table too.
fn is_table(text: &[u8]) -> bool {
    let lines = text.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"));
    let commas: Vec<usize> = lines.map(|line| line.iter().filter(|byte| **byte == b',').count()).collect();
    commas.iter().min() == commas.iter().max()
}

fn plain(text: &[u8], is_whole: bool) -> &'static str {
    // The last letter may go on behind the beginning.
    if str::from_utf8(text).map_or_else(|error| error.error_len().is_none() && !is_whole, |_| true) {
        "text/plain; charset=utf-8"
    } else if text.iter().any(|byte| matches!(byte, 0x80..=0x9f)) {
        "text/plain"
    } else {
        "text/plain; charset=iso-8859-1"
    }
}

/// The bytes of a file that tell the media type.
pub(crate) const BEGINNING_BYTES: u64 = 3072;

pub(crate) const UNKNOWN: &str = "application/octet-stream";

const HTML: &str = "text/html";

/// Formats that may consist of text. The library's other guesses for text rest on a few letters or words.
const AS_TEXT: [&str; 7] =
    ["application/pdf", "application/postscript", "image/gif", "text/calendar", "text/rtf", "text/vcard", "text/vtt"];

/// Endings for which `mime_guess` has an outdated type.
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
