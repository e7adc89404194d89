//! Parsers for setting values, which come from the TOML file or as text from environment variables and flags.
//!
//! Each error message is worded to follow the setting's key, as in "must be a path in quotes".

use core::fmt::Display;
use core::time::Duration;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{PathBuf, absolute};

use blockraft_input::{duration, size, value};
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize};
use toml::Value;

use crate::{address, input_rules};

/// A setting's value before parsing.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum RawValue {
    /// A value from the settings file.
    Toml(Value),
    /// A value from an environment variable or flag, with surrounding whitespace and quotes removed.
    Text(String),
}

/// The listen address of an HTTP service, or `off`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum HttpEndpoint {
    Off,
    #[serde(untagged)]
    At(SocketAddr),
}

/// An enum that a setting selects by keyword, such as `off` or `continuous`.
pub(super) trait KeywordEnum: DeserializeOwned {
    const CHOICE: &str;
}

type ReadResult<'de, D, T> = Result<Option<T>, <D as Deserializer<'de>>::Error>;

impl RawValue {
    fn text(&self) -> Option<&str> {
        match self {
            Self::Toml(value) => value.as_str(),
            Self::Text(text) => Some(text),
        }
    }
}

impl HttpEndpoint {
    pub(super) const fn address(self) -> Option<SocketAddr> {
        match self {
            Self::Off => None,
            Self::At(address) => Some(address),
        }
    }
}

pub(super) fn flag<'de, D: Deserializer<'de>>(from: D) -> ReadResult<'de, D, bool> {
    read(from, "true or false, without quotes", |given| match given {
        RawValue::Toml(value) => value.as_bool(),
        RawValue::Text(text) => value::flag(&text).ok(),
    })
}

pub(super) fn count<'de, D: Deserializer<'de>, const MIN: u64, const MAX: u64>(from: D) -> ReadResult<'de, D, u64> {
    number(from, (MIN, MAX), "a whole number", "", |_| None)
}

pub(super) fn bytes<'de, D: Deserializer<'de>, const MIN: u64, const MAX: u64>(from: D) -> ReadResult<'de, D, u64> {
    number(from, (MIN, MAX), "a number of bytes", ", plain or with a unit such as MiB, and without `_`", |text| {
        size::parse(text).ok()
    })
}

pub(super) fn seconds<'de, D: Deserializer<'de>, const MIN: u64, const MAX: u64>(from: D) -> ReadResult<'de, D, u64> {
    let parse = |text: &str| duration::parse_in(text, Duration::from_secs(1)).ok();
    number(
        from,
        (MIN, MAX),
        "a whole number of seconds",
        ", or a duration such as \"1h30m\": lower case, larger units first, and whole days",
        parse,
    )
}

pub(super) fn milliseconds<'de, D: Deserializer<'de>>(from: D) -> ReadResult<'de, D, u64> {
    let parse = |text: &str| duration::parse_in(text, Duration::from_millis(1)).ok();
    number(from, (0, U32), "a whole number of milliseconds", ", or a duration such as \"1.5s\"", parse)
}

pub(super) fn text<'de, D: Deserializer<'de>>(from: D) -> ReadResult<'de, D, String> {
    read(from, "a text in quotes", |given| given.text().map(str::to_owned))
}

pub(super) fn word<'de, D: Deserializer<'de>, T: KeywordEnum>(from: D) -> ReadResult<'de, D, T> {
    read(from, T::CHOICE, |given| Value::from(given.text()?.trim().to_lowercase()).try_into().ok())
}

/// Reads a path. A path from the file stays relative; any other is resolved against the working directory.
pub(super) fn path<'de, D: Deserializer<'de>>(from: D) -> ReadResult<'de, D, PathBuf> {
    match RawValue::deserialize(from)? {
        RawValue::Toml(Value::String(text)) => Ok(Some(text.into())),
        RawValue::Toml(_) => Err(Error::custom("must be a path in quotes")),
        RawValue::Text(text) => absolute(input_rules::path(text).map_err(invalid)?).map(Some).map_err(invalid),
    }
}

pub(super) fn listen<'de, D: Deserializer<'de>>(from: D) -> ReadResult<'de, D, SocketAddr> {
    address::parse_listen(RawValue::deserialize(from)?.text().unwrap_or_default()).map(Some).map_err(invalid)
}

pub(super) fn endpoint<'de, D: Deserializer<'de>>(from: D) -> ReadResult<'de, D, HttpEndpoint> {
    match RawValue::deserialize(from)?.text() {
        Some(text) if is_off(text) => Ok(Some(HttpEndpoint::Off)),
        Some(text) => address::parse_listen(text).map(HttpEndpoint::At).map(Some).map_err(invalid),
        None => Err(Error::custom("must be \"HOST:PORT\", such as \"127.0.0.1:5001\", or \"off\"")),
    }
}

/// Parses a list of strings, given as a TOML array or as one string with commas or spaces between the items.
pub(super) fn list<'de, D: Deserializer<'de>>(from: D) -> ReadResult<'de, D, Vec<String>> {
    read(from, "a list of texts, such as [\"a\", \"b\"]", |given| {
        if let RawValue::Toml(Value::Array(items)) = given {
            let items = items.iter().map(|item| item.as_str().map(str::trim));
            return items.map(|item| item.filter(|item| !item.is_empty()).map(str::to_owned)).collect();
        }
        let text = given.text()?;
        Some(value::list(text).filter(|_| !is_off(text)).flat_map(str::split_whitespace).map(str::to_owned).collect())
    })
}

pub(super) fn sites<'de, D: Deserializer<'de>>(from: D) -> ReadResult<'de, D, BTreeMap<String, String>> {
    let text = match RawValue::deserialize(from)? {
        RawValue::Text(text) => text,
        RawValue::Toml(value) => {
            let form = "must have host names and references in quotes: { \"www.example.org\" = \"www\" }";
            return value.try_into().map(Some).map_err(|_| Error::custom(form));
        }
    };
    let mut sites = BTreeMap::new();
    // A reference name may contain spaces, so split an item at spaces only if it contains several `HOST=REFERENCE`
    // pairs.
    let pairs = value::list(&text).flat_map(|item| {
        let has_several = item.split_whitespace().filter(|word| word.contains('=')).count() > 1;
        item.split(move |letter: char| has_several && letter.is_whitespace()).filter(|pair| !pair.is_empty())
    });
    for pair in pairs {
        let pair = pair.split_once('=').map(|(host, name)| (value::clean(host), value::clean(name)));
        if pair.is_none_or(|(host, name)| sites.insert(host.to_owned(), name.to_owned()).is_some()) {
            return Err(Error::custom("must be HOST=REFERENCE,HOST=REFERENCE, with each host once"));
        }
    }
    Ok(Some(sites))
}

pub(super) fn dht<'de, D: Deserializer<'de>>(from: D) -> ReadResult<'de, D, String> {
    read(from, "\"public\", \"lan\" or the id of a protocol, such as \"/own/kad/1.0.0\"", |given| {
        let text = given.text()?.trim();
        let word = ["public", "lan"].into_iter().find(|word| word.eq_ignore_ascii_case(text));
        word.or(text.starts_with('/').then_some(text)).map(str::to_owned)
    })
}

pub(super) fn dns_server<'de, D: Deserializer<'de>>(from: D) -> ReadResult<'de, D, SocketAddr> {
    read(from, "an IP address, such as \"10.0.0.2\" or \"10.0.0.2:53\"", |given| {
        let text = given.text()?.trim();
        let address = text.parse().or_else(|_| text.parse::<IpAddr>().map(|ip| SocketAddr::new(ip, DNS_PORT))).ok()?;
        (address.port() != 0).then_some(address)
    })
}

fn number<'de, D: Deserializer<'de>>(
    from: D,
    (min, max): (u64, u64),
    plain: &str,
    other: &str,
    with_unit: fn(&str) -> Option<u64>,
) -> ReadResult<'de, D, u64> {
    let in_mib = format!("{} MiB", min / MIB);
    let range = match (min, max) {
        (0, ANY) => String::new(),
        (MIB.., ANY) if with_unit(&in_mib) == Some(min) => format!(" of at least {in_mib}"),
        (_, ANY) => format!(" of at least {min}"),
        _ => format!(" from {min} to {max}"),
    };
    read(from, &format!("{plain}{range}{other}"), |given| {
        let found = match given {
            RawValue::Toml(Value::Integer(number)) => u64::try_from(number).ok(),
            other => other.text().and_then(|text| text.replace('_', "").parse().ok().or_else(|| with_unit(text))),
        };
        // Clamp to TOML's largest integer instead of failing, because applications pass `u64::MAX` to mean no limit.
        found.map(|found| found.min(ANY)).filter(|found| (min..=max).contains(found))
    })
}

fn read<'de, D: Deserializer<'de>, T>(
    from: D,
    expected: &str,
    parse: impl FnOnce(RawValue) -> Option<T>,
) -> ReadResult<'de, D, T> {
    parse(RawValue::deserialize(from)?).map(Some).ok_or_else(|| Error::custom(format!("must be {expected}")))
}

fn invalid<E: Error>(cause: impl Display) -> E {
    E::custom(format!("is invalid: {cause}"))
}

fn is_off(text: &str) -> bool {
    text.trim().eq_ignore_ascii_case("off")
}

/// The largest integer that TOML can hold.
pub(super) const ANY: u64 = i64::MAX as u64;
pub(super) const U32: u64 = u32::MAX as u64;

const DNS_PORT: u16 = 53;

const MIB: u64 = 1 << 20;
