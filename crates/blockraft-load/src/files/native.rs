//! Requests through the native client.

use std::collections::BTreeSet;

use anyhow::Result;
use blockraft_blocks::{Block, Multihash};
use blockraft_client::{
    Client, Consistency, GraphError, OnUnknown, PinOptions, PutError, ReferenceChange, UnpinOptions,
};
use blockraft_files::{Keeping, keep};

use crate::files::operation::{Action, Outcome, Pin, Selection, Spelling};
use crate::files::tree::Tree;

pub(crate) async fn perform(client: &Client, action: &Action, tree: &Tree) -> Outcome {
    Box::pin(request(client, action, tree)).await.unwrap_or_else(failure)
}

async fn request(client: &Client, action: &Action, tree: &Tree) -> Result<Outcome> {
    let pins = client.pin_set();
    let options = |pin: &Pin| PinOptions::default().named(&pin.name);
    match action {
        Action::Add(pin) => {
            let write = async { put(client, tree.blocks.clone()).await.map(|()| ((), vec![tree.cid(pin.spelling)])) };
            keep(pins, &options(pin), write).await?;
        }
        Action::Put { .. } => put(client, tree.blocks.clone()).await?,
        Action::BreakOff { .. } => {
            let _dropped_without_an_end = Keeping::begin(pins).await?;
            put(client, tree.blocks.iter().skip(1).cloned().collect()).await?;
        }
        Action::Pin(pin) => {
            pins.add(&tree.cid(pin.spelling), &options(pin)).await?;
        }
        Action::Unpin(Selection { spelling, name, .. }) => {
            let options = name.iter().fold(UnpinOptions::default(), UnpinOptions::named);
            let options = if spelling.is_some() { options.exact_cid() } else { options };
            let removed = pins.remove(&tree.cid(spelling.unwrap_or(Spelling::V1)), &options).await?;
            return Ok(Outcome::of(removed.is_some()));
        }
        Action::Look(Selection { spelling: None, name, .. }) => {
            // No tree contains another, and the few pins of a root fit a page.
            let page = pins.covering(&tree.cid(Spelling::V1), None).await?;
            let mut complete = page.pins.iter().map(|covering| &covering.pin).filter(|pin| pin.is_complete);
            return Ok(Outcome::of(complete.any(|pin| name.as_ref().is_none_or(|name| *name == pin.name))));
        }
        Action::Read { .. } => {
            let found = client.get_many(&tree.multihashes(), Consistency::Linearizable).await;
            let found: Option<Vec<Block>> = found.into_iter().collect::<Result<_, _>>()?;
            let is_equal = |found: Vec<Block>| found.iter().map(Block::bytes).eq(tree.blocks.iter().map(Block::bytes));
            return Ok(found.map(is_equal).map_or(Outcome::Incomplete, Outcome::of));
        }
        Action::Move { reference, from, to } => {
            let (expected, target) = (from.as_deref().map(str::parse).transpose()?, Some(to.parse()?));
            client.change_reference(ReferenceChange { name: reference.clone(), expected, target }).await?;
        }
        Action::Resolve { reference } => {
            let found = client.reference(reference, Consistency::Linearizable).await?;
            return Ok(Outcome::Target(found.map(|found| found.current.target.to_string())));
        }
        other => unreachable!("no native client draws {other:?}"),
    }
    Ok(Outcome::Yes)
}

async fn put(client: &Client, blocks: Vec<Block>) -> Result<()> {
    Ok(client.put_many(blocks, OnUnknown::Resolve).await.into_iter().try_for_each(|put| put.map(drop))?)
}

/// All blocks of the cluster.
pub(crate) async fn stored(client: &Client) -> Result<BTreeSet<Multihash>> {
    let (mut stored, mut cursor) = (BTreeSet::new(), None);
    loop {
        let page = client.list(cursor, PAGE, Consistency::Linearizable).await?;
        stored.extend(page.blocks.iter().map(|block| block.multihash));
        cursor = page.next;
        if cursor.is_none() {
            return Ok(stored);
        }
    }
}

pub(crate) fn failure(error: anyhow::Error) -> Outcome {
    match (error.downcast_ref(), error.downcast_ref()) {
        (Some(GraphError::Incomplete { .. }), _) => Outcome::Incomplete,
        (Some(GraphError::ReferenceDiffers), _) => Outcome::No,
        (Some(GraphError::Unknown { .. } | GraphError::Unexpected { .. }), _) | (_, Some(PutError::Unknown { .. })) => {
            Outcome::Unknown(format!("{error:#}"))
        }
        _ => Outcome::Failed(format!("{error:#}")),
    }
}

const PAGE: u32 = 1_000;
