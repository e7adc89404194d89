//! The commands and replies of [`BlocksWithState`](crate::BlocksWithState).
//!
//! A [`CidCommand`] keeps its encoding, so that a group that switches from `CidBlocks` can still read its log. An
//! application's command has the same three fields, with the format 68 and empty contents, and then a fourth. The name
//! of that field tells the type check that earlier commands lack it.
//!
//! That field is `$extension`, and has the application's command and the attached puts.

use core::fmt;
use core::marker::PhantomData;

use blockraft_blocks::CidStore;
use bytes::Bytes;
use cid::Cid;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::cid_command::CidCommand;
use crate::error::{BlockError, verified_put};
use crate::key::Raw;
use crate::state::hashed::HashedBlock;

/// A command `C` of a [`StateLogic`](crate::StateLogic) with its attached blocks, or a [`CidCommand`].
///
/// [`StateNode`](crate::StateNode) makes these for you. You need one for `RaftNode::append_entries`, for a
/// [`Request`](blockraft_raft::Request) with an id, and in the simulation of `blockraft-testkit`.
pub struct StateCommand<C, S>(pub(super) Content<C, S>);

pub(super) enum Content<C, S> {
    Block(CidCommand<S>),
    Own(Own<C, S>),
}

#[derive(Serialize, Deserialize)]
#[serde(bound(serialize = "C: Serialize, S: CidStore", deserialize = "C: Deserialize<'de>, S: CidStore"))]
pub(super) struct Own<C, S> {
    pub(super) command: C,
    /// The attached blocks, each as a put command.
    pub(super) blocks: Vec<CidCommand<S>>,
}

impl<C, S: CidStore> StateCommand<C, S> {
    /// A command without blocks.
    #[must_use]
    pub const fn new(command: C) -> Self {
        Self(Content::Own(Own { command, blocks: Vec::new() }))
    }

    /// A command with blocks.
    ///
    /// # Errors
    /// A block can't be verified against its CID.
    pub fn with_blocks<B: Into<Bytes>>(
        command: C,
        blocks: impl IntoIterator<Item = (Cid, B)>,
    ) -> Result<Self, BlockError> {
        let blocks = blocks.into_iter().map(verified_put).collect::<Result<_, _>>()?;
        Ok(Self(Content::Own(Own { command, blocks })))
    }

    /// As [`with_blocks`](Self::with_blocks), without hashing the blocks again.
    #[doc(hidden)]
    #[must_use]
    pub fn with_hashed_blocks(command: C, blocks: &[HashedBlock]) -> Self {
        let puts = blocks.iter().map(|block| CidCommand::verified_put(*block.cid(), block.bytes().clone()));
        Self(Content::Own(Own { command, blocks: puts.collect() }))
    }

    pub(super) fn block_commands(&self) -> &[CidCommand<S>] {
        match &self.0 {
            Content::Block(command) => core::slice::from_ref(command),
            Content::Own(own) => &own.blocks,
        }
    }

    fn of_fields<E: Error>(Fields { format, cid, bytes, own }: Fields<'_, Option<Own<C, S>>>) -> Result<Self, E> {
        let content = match own {
            None => CidCommand::of_fields(format, cid, bytes).map(Content::Block),
            Some(own) => {
                let is_valid = cid.is_empty() && bytes.is_none() && own.blocks.iter().all(|put| put.bytes().is_some());
                (format == FORMAT && is_valid).then_some(Content::Own(own))
            }
        };
        content.map(Self).ok_or_else(|| E::custom("not a command for blocks with state"))
    }
}

impl<C, S> From<CidCommand<S>> for StateCommand<C, S> {
    fn from(command: CidCommand<S>) -> Self {
        Self(Content::Block(command))
    }
}

impl<C: Serialize, S: CidStore> Serialize for StateCommand<C, S> {
    fn serialize<T: Serializer>(&self, serializer: T) -> Result<T::Ok, T::Error> {
        match &self.0 {
            Content::Block(command) => command.serialize(serializer),
            Content::Own(own) => (FORMAT, Raw(&[]), None::<Raw<'_>>, own).serialize(serializer),
        }
    }
}

#[derive(Deserialize)]
struct Fields<'a, Extension> {
    format: u8,
    cid: &'a [u8],
    bytes: Option<&'a [u8]>,
    #[serde(rename = "$extension")]
    own: Extension,
}

impl<'de, C: Deserialize<'de>, S: CidStore> Deserialize<'de> for StateCommand<C, S> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_struct(
            "StateCommand",
            &["format", "cid", "bytes", "$extension"],
            StateCommandVisitor(PhantomData),
        )
    }
}

struct StateCommandVisitor<C, S>(PhantomData<fn() -> (C, S)>);

impl<'de, C: Deserialize<'de>, S: CidStore> Visitor<'de> for StateCommandVisitor<C, S> {
    type Value = StateCommand<C, S>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a command for blocks with state")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut fields: A) -> Result<Self::Value, A::Error> {
        let short = || A::Error::custom("the command is truncated");
        let format = fields.next_element()?.ok_or_else(short)?;
        let cid = fields.next_element()?.ok_or_else(short)?;
        let bytes = fields.next_element()?.ok_or_else(short)?;
        let own = if format == FORMAT { fields.next_element()? } else { None };
        StateCommand::of_fields(Fields { format, cid, bytes, own })
    }

    /// Used by the member's check for incompatible type changes, which deserialises the fields by name.
    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Self::Value, A::Error> {
        let Fields { format, cid, bytes, own } = Fields::deserialize(MapAccessDeserializer::new(fields))?;
        StateCommand::of_fields(Fields { format, cid, bytes, own: Some(own) })
    }
}

impl<C: Clone, S> Clone for StateCommand<C, S> {
    fn clone(&self) -> Self {
        Self(match &self.0 {
            Content::Block(command) => Content::Block(command.clone()),
            Content::Own(own) => Content::Own(Own { command: own.command.clone(), blocks: own.blocks.clone() }),
        })
    }
}

impl<C: fmt::Debug, S> fmt::Debug for StateCommand<C, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Content::Block(command) => command.fmt(f),
            Content::Own(own) => f.debug_tuple("StateCommand").field(&own.command).field(&own.blocks).finish(),
        }
    }
}

/// The reply to a [`StateCommand`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateReply<R>(Outcome<R>);

/// The contents of a `StateReply`. `Deduplicated` stores replies, so this encoding is persistent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Outcome<R> {
    Unchanged,
    Changed,
    Own(R),
}

impl<R> StateReply<R> {
    pub(super) const fn of_block_call(has_changed: bool) -> Self {
        Self(if has_changed { Outcome::Changed } else { Outcome::Unchanged })
    }

    pub(super) const fn of_command(reply: R) -> Self {
        Self(Outcome::Own(reply))
    }

    /// The reply of [`StateLogic::apply`](crate::StateLogic::apply); `None` for a [`CidCommand`].
    #[must_use]
    pub fn into_reply(self) -> Option<R> {
        if let Outcome::Own(reply) = self.0 { Some(reply) } else { None }
    }

    /// Whether the command was a [`CidCommand`] that added or released its [hold](crate::BlockNode#holds) on a block.
    #[must_use]
    pub const fn has_changed_blocks(&self) -> bool {
        matches!(self.0, Outcome::Changed)
    }
}

const FORMAT: u8 = 68;
