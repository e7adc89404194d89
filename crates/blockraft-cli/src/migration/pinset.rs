//! The pinset of an IPFS Cluster, as `ipfs-cluster-service state export` writes it.
//!
//! Early versions write one array, and later ones an object a line. Depending on the version, a CID is a string or a
//! link, a type is a number or a word, and all fields but the CID may be absent. The JSON lines of
//! `ipfs pin ls --stream` and `ipfs pin remote ls` are read too, and so are the pins of a pinning service.
//!
//! The text is UTF-8 or UTF-16. Expired pins are skipped, and a sharded DAG becomes one recursive pin of its root.
//! Milliseconds are added to timestamps in whole seconds, so that `/pins` can paginate.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use blockraft_blocks::Cid;
use blockraft_catalog::settings_records::DENYLIST_PIN;
use blockraft_catalog::{Label, MFS_PIN, PIN_REQUEST_NOTE};
use blockraft_input::date;
use blockraft_input::escape::escaped;
use serde::Deserialize;
use serde_json::Value;

use crate::exit::{CliExitCode, CommandError};
use crate::migration::foreign_pin::{ForeignPin, ForeignPinKind};
use crate::migration::json_objects::{JsonObjectReader, OBJECT_BYTES_MAX};
use crate::migration::pin_list::PinList;
use crate::output::{Output, OutputFormat};

#[cfg(test)]
mod tests;

/// Reads a file, or standard input for `-`.
pub(crate) async fn read(path: &Path) -> Result<PinList, CommandError> {
    let (path, attempt) = (path.to_owned(), format!("reading the pinset {}", escaped(path.display())));
    let reading = tokio::task::spawn_blocking(move || {
        if path == Path::new("-") {
            return list(io::stdin(), &attempt);
        }
        list(File::open(path).map_err(|error| CommandError::failed(&attempt, &error))?, &attempt)
    });
    reading.await.map_err(|error| CommandError::failed("reading the pinset", &error))?
}

fn list(source: impl Read, attempt: &str) -> Result<PinList, CommandError> {
    let failed = |error: io::Error| CommandError::failed(attempt, &error);
    let mut objects = JsonObjectReader::new(source).map_err(failed)?;
    let mut pins = PinList::new()?;
    let mut has_pin = false;
    let mut count = 0;
    let mut banner_end = None;
    let mut first_flaw = None;
    let mut dropped = BTreeSet::<String>::new();
    while let Some((line, text)) = objects.next().map_err(failed)? {
        if count == 0 && is_banner(&text) {
            banner_end = Some(line);
            continue;
        }
        let mut pin = ForeignPin { line: Some(line), ..ForeignPin::default() };
        match fill(&mut pin, &text) {
            Ok(fields) => {
                dropped.extend(fields.iter().map(|field| field.chars().take(FIELD_CHARS_MAX).collect::<String>()));
            }
            Err(flaw) => pin.flaw = Some(flaw),
        }
        while dropped.len() > FIELDS_MAX {
            dropped.pop_last();
        }
        first_flaw = first_flaw.or_else(|| Some(format!("line {line}: {}", escaped(pin.flaw.as_ref()?))));
        // Spread whole-second timestamps over that second's milliseconds. The `/pins` API pages by creation time and
        // can't split one millisecond across pages, so only a limited number of pins may share one.
        pin.created = pin.created.map(|time| if time % 1_000 == 0 { time + count % 1_000 } else { time });
        count += 1;
        has_pin |= !pin.cid.is_empty();
        pins.push(&pin)?;
    }
    if !has_pin {
        let cause = first_flaw.unwrap_or_else(|| "it contains no JSON object with a CID".to_owned());
        let message = format!("{attempt}: no pins could be read: {cause}");
        let failure = CommandError::new(CliExitCode::Failed, message);
        return Err(failure.hint("--pinset takes the output of `ipfs-cluster-service state export`, uncompressed"));
    }
    if let Some(line) = banner_end {
        Output::new(OutputFormat::Text)
            .warn(format_args!("{attempt}: skipped the text before the JSON, up to line {line}"));
    }
    if !dropped.is_empty() {
        let more = if dropped.len() == FIELDS_MAX { ", and perhaps others" } else { "" };
        let fields = escaped(Vec::from_iter(dropped).join(", "));
        Output::new(OutputFormat::Text).warn(format_args!("{attempt}: these fields are not migrated: {fields}{more}"));
    }
    Ok(pins)
}

/// Whether a line is unrelated text that can't be part of a pin, such as a message from a container's start script.
fn is_banner(text: &[u8]) -> bool {
    !text.is_empty() && !text.iter().any(|byte| b"{}\"".contains(byte)) && !starts_with_cid(text)
}

fn starts_with_cid(text: &[u8]) -> bool {
    let text = String::from_utf8_lossy(text);
    text.split_whitespace().next().is_some_and(|word| word.trim_start_matches("/ipfs/").parse::<Cid>().is_ok())
}

/// Detects a pin list in an unsupported format, and returns a message that says which format it is and how to convert
/// it. `text` may be truncated.
fn other_format(text: &[u8]) -> Option<&'static str> {
    match text.split(|byte| *byte == b'"').nth(1) {
        _ if starts_with_cid(text) => Some("this is a plain CID; convert a list of CIDs with `jq -R '{cid: .}'`"),
        Some(b"Keys") => Some("this is the output of `ipfs pin ls --enc=json`; repeat that with --stream --names"),
        Some(b"count" | b"results") => Some(
            "this is a page of `GET /pins`; convert each page with \
            `jq '.results[] | .pin + {timestamp: .created, expire_at: .info.expires}'`",
        ),
        _ => None,
    }
}

#[derive(Deserialize)]
struct ExportedPin {
    #[serde(alias = "Cid")]
    cid: Value,
    #[serde(rename = "type", alias = "Type")]
    kind: Option<Value>,
    #[serde(alias = "Name")]
    name: Option<String>,
    mode: Option<String>,
    metadata: Option<BTreeMap<String, Value>>,
    /// The Pinning Service API's name for `metadata`.
    meta: Option<BTreeMap<String, Value>>,
    timestamp: Option<String>,
    expire_at: Option<String>,
    /// Present only in the output of `ipfs-cluster-ctl status`; used to recognise that format.
    peer_map: Option<Value>,
    #[serde(flatten)]
    others: BTreeMap<String, Value>,
}

/// Parses one pinset object into `pin`. Returns the names of the non-empty fields that aren't migrated.
fn fill(pin: &mut ForeignPin, text: &[u8]) -> Result<Vec<String>, String> {
    let mut exported: ExportedPin = serde_json::from_slice(text).map_err(|error| match text {
        _ if let Some(format) = other_format(text) => format.to_owned(),
        _ if text.len() == OBJECT_BYTES_MAX => format!("the entry has more than {OBJECT_BYTES_MAX} bytes; shorten it"),
        _ if error.is_eof() => "the text is truncated; export the pinset again".to_owned(),
        [b'{', ..] => format!("{error} of this object"),
        _ => "the entry is not a JSON object; remove it if it is a log line".to_owned(),
    })?;
    if exported.peer_map.is_some() {
        return Err("this is the output of `ipfs-cluster-ctl status`, which lacks mode and expiry".to_owned());
    }
    pin.cid = exported.cid.get("/").unwrap_or(&exported.cid).as_str().ok_or("the entry has no CID")?.to_owned();
    pin.name = exported.name.unwrap_or_default();
    for (key, value) in exported.metadata.into_iter().chain(exported.meta).flatten() {
        let Value::String(value) = value else {
            return Err(format!("the metadata value of {key:?} is not a string; put it in quotes"));
        };
        if pin.meta.get(&key).is_some_and(|other| *other != value) {
            return Err(format!("`meta` and `metadata` have different values for {key:?}; remove one"));
        }
        pin.meta.insert(key, value);
    }
    let is_version = Label::new(&pin.name).is_ok_and(|name| name.kept_reference().is_some());
    if is_version
        || [MFS_PIN, DENYLIST_PIN, PIN_REQUEST_NOTE].contains(&pin.name.as_str())
        || pin.meta.contains_key(PIN_REQUEST_NOTE)
    {
        return Err("the pin name or a metadata key begins with `blockraft`, which is reserved; change it".to_owned());
    }
    let kind = exported.kind.map_or_else(|| "pin".to_owned(), |kind| kind.to_string());
    pin.kind = match (kind.trim_matches('"'), exported.mode.as_deref().unwrap_or_default()) {
        // An IPFS Cluster meta pin points to the root of a sharded DAG, so it is recursive whatever its mode says.
        ("2" | "pin", "" | "recursive") | ("4" | "meta-pin", _) | ("recursive", "") => ForeignPinKind::Recursive,
        ("2" | "pin", "direct") | ("direct", "") => ForeignPinKind::Direct,
        ("8" | "clusterdag-pin" | "16" | "shard-pin" | "indirect", _) => ForeignPinKind::Shard,
        (kind, mode) => return Err(format!("the type {kind:?} with the mode {mode:?} is unknown")),
    };
    pin.created = milliseconds("timestamp", exported.timestamp)?;
    pin.expires = milliseconds("expire_at", exported.expire_at)?;
    if exported.mode.is_some() {
        // Leave `max_depth` out of the fields that are reported as not migrated: IPFS Cluster derives the pin's mode
        // from it, and the mode is migrated.
        exported.others.remove("max_depth");
    }
    let filled = exported.others.into_iter().filter(|(_, value)| !is_empty(value)).map(|(field, _)| field);
    // `EXPIRY_KEY` in the metadata holds the expiry that was first requested. The pin may have been renewed since, so
    // that expiry is reported instead of applied.
    let drops_expiry = pin.expires.is_none() && pin.meta.contains_key(EXPIRY_KEY);
    Ok(filled.chain(drops_expiry.then(|| format!("the expiry in {EXPIRY_KEY} (set expire_at)"))).collect())
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.is_empty(),
        Value::Bool(_) | Value::Number(_) => false,
    }
}

/// Parses a timestamp into milliseconds since 1970. The year 1 and the start of 1970 both mean "not set", and give
/// `None`.
fn milliseconds(field: &str, text: Option<String>) -> Result<Option<u64>, String> {
    let Some(text) = text else { return Ok(None) };
    let (seconds, nanoseconds) = date::parse(&text).map_err(|error| format!("{field}: {error}"))?;
    let seconds = u64::try_from(seconds).ok().filter(|seconds| *seconds > 0);
    Ok(seconds.map(|seconds| seconds * 1_000 + u64::from(nanoseconds / 1_000_000)))
}

/// The metadata key in which a pin request to a blockraft cluster states its expiry.
const EXPIRY_KEY: &str = "blockraft.expires";

/// The maximum number of field names in the warning about fields that aren't migrated.
const FIELDS_MAX: usize = 32;

const FIELD_CHARS_MAX: usize = 64;
