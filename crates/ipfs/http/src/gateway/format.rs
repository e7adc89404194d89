//! The format of a response, chosen by the query or the `Accept` header.

use axum::http::{HeaderMap, StatusCode, header};
use blockraft_blocks::Codec;

use crate::gateway::error::GatewayError;
use crate::gateway::query::GatewayQuery;

/// The format in which the client wants the block, file or directory at the end of a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ResponseFormat {
    /// The bytes of the block.
    Raw,
    /// Blocks in a CAR file.
    Car(CarFormat),
    /// Files and directories in a tar archive.
    Tar,
    /// The bytes of the block, provided that the block has a matching codec.
    Value(ValueFormat),
    /// The content itself, as a browser expects it: a file or a directory.
    Content,
}

/// The choice of blocks for a CAR file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CarFormat {
    pub(crate) scope: DagScope,
    pub(crate) repeats: CarDuplicatePolicy,
}

/// Which blocks a CAR file includes from the DAG at the end of the path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DagScope {
    /// The block at the end of the path alone.
    Block,
    /// The blocks needed to read a file, or to list a directory.
    Entity(EntityByteRange),
    /// The whole DAG below the end of the path.
    All,
}

/// A part of a file: offsets of the first and the last byte. Negative offsets count from the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntityByteRange {
    pub(crate) first: i64,
    /// `None` for the end of the file.
    pub(crate) last: Option<i64>,
}

/// Whether a block is sent again for each link to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CarDuplicatePolicy {
    Sent,
    LeftOut,
}

/// A response format for blocks that hold a value, such as dag-json.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ValueFormat {
    pub(crate) name: &'static str,
    pub(crate) media_type: &'static str,
    pub(crate) codecs: &'static [Codec],
}

/// A response format, and whether the query or the header chose it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChosenFormat {
    pub(crate) form: ResponseFormat,
    /// The query parameters that would select this format; `None` if the query already selects it in full.
    pub(crate) missing_in_query: Option<Vec<(&'static str, String)>>,
}

impl ChosenFormat {
    /// The default choice: the content itself, as a file or a directory.
    pub(crate) const CONTENT: Self = Self { form: ResponseFormat::Content, missing_in_query: None };

    /// Chooses the format. The query wins over the header.
    pub(crate) fn read(query: &GatewayQuery, headers: &HeaderMap) -> Result<Self, GatewayError> {
        let accepted = accepted(headers);
        let (name, is_in_query) = match (query.filled("format"), &accepted) {
            (Some(name), _) => (name, true),
            (None, Some(accepted)) => (accepted.format, false),
            (None, None) => return Ok(Self::CONTENT),
        };
        let mut parameters = Vec::new();
        let form = match name {
            "raw" => ResponseFormat::Raw,
            "car" => {
                parameters =
                    accepted.filter(|accepted| accepted.format == "car").map_or(Vec::new(), |it| it.parameters);
                parameters.retain(|(name, _)| query.get(name).is_none());
                ResponseFormat::Car(CarFormat::read(query, &parameters)?)
            }
            "tar" => ResponseFormat::Tar,
            "ipns-record" => {
                let text = "only /ipns/NAME has an ipns-record; ask for raw, car or tar";
                return Err(GatewayError::new(StatusCode::NOT_ACCEPTABLE, text));
            }
            name => match VALUE_FORMATS.iter().find(|form| form.name == name) {
                Some(form) => ResponseFormat::Value(*form),
                None => return Ok(Self::CONTENT),
            },
        };
        let missing_in_query = (!is_in_query || !parameters.is_empty()).then(|| {
            let format = (!is_in_query).then(|| ("format", name.to_owned()));
            format.into_iter().chain(parameters).collect()
        });
        Ok(Self { form, missing_in_query })
    }
}

/// Whether the client asks for an IPNS record. The query wins over the header.
pub(crate) fn is_record(query: &GatewayQuery, headers: &HeaderMap) -> bool {
    query.filled("format").filter(|name| is_format(name)).or_else(|| Some(accepted(headers)?.format))
        == Some("ipns-record")
}

/// Whether `name` is a response format in the IPFS gateway specifications.
pub(crate) fn is_format(name: &str) -> bool {
    matches!(name, "raw" | "car" | "tar" | "ipns-record") || VALUE_FORMATS.iter().any(|form| form.name == name)
}

impl CarFormat {
    fn read(query: &GatewayQuery, accepted: &[(&'static str, String)]) -> Result<Self, GatewayError> {
        let bad = |name: &str, value: &str, known: &str| {
            GatewayError::new(StatusCode::BAD_REQUEST, format!("{name}={value} isn't supported: {known}"))
        };
        let parameter = |name: &str| {
            let accepted = accepted.iter().find(|(known, _)| *known == name).map(|(_, value)| value.as_str());
            query.get(name).or(accepted)
        };
        match parameter("car-version") {
            None | Some("1") => {}
            Some(other) => return Err(bad("car-version", other, "the version must be 1")),
        }
        match parameter("car-order") {
            None | Some("dfs" | "unk") => {}
            Some(other) => return Err(bad("car-order", other, "the order must be dfs or unk")),
        }
        let repeats = match parameter("car-dups") {
            None | Some("n") => CarDuplicatePolicy::LeftOut,
            Some("y") => CarDuplicatePolicy::Sent,
            Some(other) => return Err(bad("car-dups", other, "y or n")),
        };
        let scope = match query.get("dag-scope") {
            None | Some("all") => DagScope::All,
            Some("entity") => DagScope::Entity(EntityByteRange::ALL),
            Some("block") => DagScope::Block,
            Some(other) => return Err(bad("dag-scope", other, "block, entity or all")),
        };
        let scope = match query.get("entity-bytes") {
            None => scope,
            Some(text) => {
                let known = "FROM:TO with whole numbers, negative ones from the end, and * for the end";
                DagScope::Entity(EntityByteRange::parse(text).ok_or_else(|| bad("entity-bytes", text, known))?)
            }
        };
        Ok(Self { scope, repeats })
    }
}

impl EntityByteRange {
    pub(crate) const ALL: Self = Self { first: 0, last: None };

    fn parse(text: &str) -> Option<Self> {
        let (first, last) = text.split_once(':')?;
        let last = if last == "*" { None } else { Some(last.parse().ok()?) };
        Some(Self { first: first.parse().ok()?, last })
    }
}

/// The first known format in the `Accept` header, expressed as query parameters.
struct AcceptedFormat {
    format: &'static str,
    parameters: Vec<(&'static str, String)>,
}

fn accepted(headers: &HeaderMap) -> Option<AcceptedFormat> {
    let values = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
    values.flat_map(|value| value.split(',')).find_map(|choice| {
        let mut parts = choice.split(';').map(str::trim);
        let media_type = parts.next()?;
        let format = match media_type.to_ascii_lowercase().as_str() {
            "application/vnd.ipld.raw" => "raw",
            "application/vnd.ipld.car" => "car",
            "application/x-tar" => "tar",
            "application/vnd.ipfs.ipns-record" => "ipns-record",
            other => VALUE_FORMATS.iter().find(|form| form.media_type == other)?.name,
        };
        let parameters = parts.filter_map(|parameter| {
            let (name, value) = parameter.split_once('=')?;
            let name = match name.trim().to_ascii_lowercase().as_str() {
                "version" => "car-version",
                "order" => "car-order",
                "dups" => "car-dups",
                _ => return None,
            };
            Some((name, value.trim().trim_matches('"').to_owned()))
        });
        Some(AcceptedFormat { format, parameters: parameters.collect() })
    })
}

impl ValueFormat {
    /// The format of blocks of `codec`, if they hold a value.
    pub(crate) fn of(codec: Codec) -> Option<Self> {
        VALUE_FORMATS.into_iter().find(|form| form.codecs.first() == Some(&codec))
    }

    /// Whether browsers can show the bytes.
    pub(crate) fn is_text(&self) -> bool {
        self.name.ends_with("json")
    }

    /// Whether this is plain JSON or CBOR, whose media types UnixFS files can have too.
    pub(crate) fn is_common(&self) -> bool {
        matches!(self.name, "json" | "cbor")
    }
}

/// The response formats for blocks that hold an IPLD value. In each `codecs` list, the format's native codec comes
/// first.
const VALUE_FORMATS: [ValueFormat; 4] = [
    ValueFormat { name: "dag-json", media_type: "application/vnd.ipld.dag-json", codecs: &[Codec::DAG_JSON] },
    ValueFormat { name: "dag-cbor", media_type: "application/vnd.ipld.dag-cbor", codecs: &[Codec::DAG_CBOR] },
    ValueFormat { name: "json", media_type: "application/json", codecs: &[Codec::JSON, Codec::DAG_JSON] },
    ValueFormat { name: "cbor", media_type: "application/cbor", codecs: &[Codec::CBOR, Codec::DAG_CBOR] },
];
