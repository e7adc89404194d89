//! The file `member`: lines of text that say how to start the member again, and their checksum.

use std::collections::BTreeMap;

use blockraft_raft::internal::parse_members;
use blockraft_raft::{Error, ErrorKind, NodeId};
use blockraft_transport::PeerAddress;
use xxhash_rust::xxh3::xxh3_64;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct MemberRecord {
    pub(crate) member: NewMember,
    pub(crate) store: PartRecord,
    pub(crate) table: PartRecord,
}

/// The arguments of a member's first start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NewMember {
    pub(crate) first_start: FirstStart,
    pub(crate) id: NodeId,
    /// Always contains `id`. The other addresses are used only until the member has a group.
    pub(crate) addresses: Addresses,
}

pub(crate) type Addresses = BTreeMap<NodeId, PeerAddress>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FirstStart {
    Create,
    Join,
}

/// The store or the table with which a member was created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PartRecord {
    pub(crate) kind: String,
    /// Whether it keeps its files in the member's directory.
    pub(crate) is_inside: bool,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum DecodeError {
    Damaged,
    Newer,
}

impl NewMember {
    pub(crate) fn parse(first_start: FirstStart, id: NodeId, list: &str) -> Result<Self, Error> {
        let addresses = parse_members(list)?;
        if !addresses.contains_key(&id) {
            return Err(ErrorKind::Invalid.saying(format_args!("the list of members needs `{id}=host:port`")));
        }
        if first_start == FirstStart::Join && addresses.len() == 1 {
            return Err(ErrorKind::Invalid.saying("to join a group, also list its current members"));
        }
        Ok(Self { first_start, id, addresses })
    }
}

impl MemberRecord {
    pub(crate) fn encode(&self) -> String {
        let NewMember { first_start, id, addresses } = &self.member;
        let first_start = match first_start {
            FirstStart::Create => "create",
            FirstStart::Join => "join",
        };
        with_checksum(&format!(
            "{HEADER}\nid {}\nfirst-start {first_start}\nmembers {}\nstore {}\ntable {}\n",
            id.0,
            member_list(addresses),
            self.store.encode(),
            self.table.encode()
        ))
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let text = str::from_utf8(bytes).map_err(|_| DecodeError::Damaged)?;
        let body = text.rsplit_once(CHECKSUM).map(|(body, _)| body).filter(|body| with_checksum(body) == text);
        let body = body.ok_or(DecodeError::Damaged)?;
        if body.lines().next() != Some(HEADER) {
            return Err(DecodeError::Newer);
        }
        Self::parse(body).filter(|record| record.encode() == text).ok_or(DecodeError::Damaged)
    }

    fn parse(body: &str) -> Option<Self> {
        let mut lines = body.lines().skip(1);
        let mut field = |name| lines.next()?.strip_prefix(name)?.strip_prefix(' ');
        let id = NodeId(field("id")?.parse().ok()?);
        let first_start = match field("first-start")? {
            "create" => FirstStart::Create,
            "join" => FirstStart::Join,
            _ => return None,
        };
        Some(Self {
            member: NewMember::parse(first_start, id, field("members")?).ok()?,
            store: PartRecord::parse(field("store")?)?,
            table: PartRecord::parse(field("table")?)?,
        })
    }
}

impl PartRecord {
    fn encode(&self) -> String {
        format!("{} {}", self.kind, if self.is_inside { "inside" } else { "elsewhere" })
    }

    fn parse(text: &str) -> Option<Self> {
        let (kind, place) = text.split_once(' ')?;
        Some(Self { kind: kind.to_owned(), is_inside: place == "inside" })
    }
}

pub(crate) fn member_list(addresses: &Addresses) -> String {
    Vec::from_iter(addresses.iter().map(|(id, address)| format!("{}={address}", id.0))).join(",")
}

/// Later formats must keep this last line, so that this release can tell them from damage.
pub(crate) fn with_checksum(body: &str) -> String {
    format!("{body}{CHECKSUM}{:016x}\n", xxh3_64(body.as_bytes()))
}

const HEADER: &str = "blockraft member 1";
const CHECKSUM: &str = "checksum ";
