//! Pins of the cluster: set, found and taken away.

use std::time::Duration;

use blockraft_blocks::Cid;
use blockraft_catalog::label::LABEL_BYTES_MAX;
use blockraft_catalog::{Completeness, Label, Lack, PinMode, PinPhase, UnpinOutcome, Vertex};
use blockraft_files::check_inline_root;
use blockraft_node::{Consistency, Import, Node, PinError, Pinning};
use tokio::sync::Semaphore;

use crate::rpc::cid_text::cid_of;
use crate::rpc::descent::{Descent, Repeats};
use crate::rpc::failure::Failure;
use crate::rpc::kept_pins::{before, immediate_modes, recursive_roots};

/// Why a block is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kept {
    /// By a pin of its own.
    Pinned(PinMode),
    /// By a recursive pin of this root.
    Through(Vertex),
}

/// Runs `work` within an import: new and found blocks stay until the pin is set.
pub(crate) async fn held<T>(node: &Node, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let mut hold = Hold { import: Some(node.open_import().await?) };
    let done = work.await;
    if let Some(import) = hold.import.take() {
        end(import).await;
    }
    done
}

/// An import with a prompt end, even if the client disconnects. An abandoned import keeps unpinned blocks for minutes.
struct Hold {
    import: Option<Import>,
}

impl Drop for Hold {
    fn drop(&mut self) {
        if let Some(import) = self.import.take() {
            tokio::spawn(end(import));
        }
    }
}

async fn end(import: Import) {
    if let Err(error) = import.end().await {
        // An import without renewals expires.
        tracing::debug!(error = &error as &dyn std::error::Error, "import_not_ended");
    }
}

/// Pins `cid` without a name.
pub(crate) async fn pin(node: &Node, cid: &Cid, mode: PinMode) -> Result<(), Failure> {
    pin_as(node, cid, mode, &Label::default(), |_| {}).await
}

/// The name of a pin in a request; empty without a name.
pub(crate) fn label(name: Option<&str>) -> Result<Label, Failure> {
    let too_long = |_| Failure::bad_request(format!("a pin's name has at most {LABEL_BYTES_MAX} bytes"));
    Label::new(name.unwrap_or_default()).map_err(too_long)
}

/// Pins `cid` under a name, unless the name is empty. Pins of the same root with other names stay.
///
/// `watch` hears the number of held blocks after each stretch of work on a large graph.
pub(crate) async fn pin_as(
    node: &Node,
    cid: &Cid,
    mode: PinMode,
    name: &Label,
    watch: impl Fn(u64),
) -> Result<(), Failure> {
    let Some(vertex) = Vertex::of(cid) else {
        // The bytes inside of an identity CID can't be lost.
        if mode == PinMode::Recursive {
            check_inline_root(cid)?;
        }
        return Ok(());
    };
    let modes = modes(node, &vertex, KEPT).await?;
    if mode == PinMode::Direct && modes.contains(&PinMode::Recursive) {
        return Err(Failure::new(format!("pin: {cid} already pinned recursively")));
    }
    loop {
        let pinned = match name.as_str() {
            "" => node.pin_traceably(vertex, mode, STRETCH).await,
            _ => node.pin_named(vertex, mode, name.clone(), STRETCH).await,
        };
        match pinned {
            Ok(Pinning::Done(_)) => break,
            Ok(Pinning::GoesOn { .. }) => watch(held_blocks(node, vertex, mode, name).await.unwrap_or(0)),
            Err(PinError::Incomplete { missing, .. }) => {
                match missing.iter().find(|missing| missing.lack == Lack::Block) {
                    Some(missing) if missing.vertex == vertex => return Err(Failure::absent(cid)),
                    Some(missing) => return Err(Failure::absent(&cid_of(&missing.vertex))),
                    // Everything came in the meantime.
                    None => {}
                }
            }
            Err(error) => return Err(error.into()),
        }
    }
    if mode == PinMode::Recursive && modes.contains(&PinMode::Direct) {
        // Direct pins with names belong to others, and have to outlast this pin.
        node.unpin(vertex, PinMode::Direct).await?;
    }
    Ok(())
}

/// The number of blocks that a gradual pin holds so far, if known.
async fn held_blocks(node: &Node, vertex: Vertex, mode: PinMode, name: &Label) -> Option<u64> {
    let pins = node.gradual_pins_of(vertex).await.ok()?;
    pins.into_iter().find(|(_, pin)| pin.mode == mode && pin.name == *name).map(|(_, pin)| pin.blocks)
}

/// The number of blocks that a complete pin keeps, if known.
pub(crate) async fn kept_blocks(node: &Node, cid: &Cid, mode: PinMode, name: &Label) -> Option<u64> {
    let vertex = Vertex::of(cid)?;
    if mode == PinMode::Direct {
        return Some(1);
    }
    if let Some(blocks) = held_blocks(node, vertex, mode, name).await {
        return Some(blocks);
    }
    match node.reach(vertex, Consistency::default()).await.ok()?.value {
        Completeness::Complete { blocks } => Some(blocks as u64),
        Completeness::Incomplete { .. } | Completeness::TooLarge => None,
    }
}

/// The names of the recursive pins of `vertex`, the newest last. A pin without a name has an empty one.
pub(crate) async fn recursive_names(node: &Node, vertex: &Vertex) -> Result<Vec<Label>, Failure> {
    let mut gradual = node.gradual_pins_of(*vertex).await?;
    gradual.retain(|(_, pin)| pin.mode == PinMode::Recursive && SET.contains(&pin.phase));
    gradual.sort_by_key(|(id, _)| *id);
    let is_immediate = immediate_modes(node, vertex).await?.contains(&PinMode::Recursive);
    let nameless = (is_immediate || gradual.is_empty()).then(Label::default);
    Ok(nameless.into_iter().chain(gradual.into_iter().map(|(_, pin)| pin.name)).collect())
}

/// Takes a pin away, under each of its names; whether there was one.
pub(crate) async fn unpin(node: &Node, vertex: Vertex, mode: PinMode) -> Result<bool, Failure> {
    let written = node.unpin(vertex, mode).await?;
    let (had_names, _) = node.unpin_named(vertex, mode, None).await?;
    Ok(had_names || UnpinOutcome::try_from(written.outcome)? == UnpinOutcome::Unpinned)
}

/// The pins of `vertex` itself that are in one of the phases. Immediate pins are complete.
pub(crate) async fn modes(node: &Node, vertex: &Vertex, phases: &[PinPhase]) -> Result<Vec<PinMode>, Failure> {
    let mut modes = immediate_modes(node, vertex).await?;
    let gradual = node.gradual_pins_of(*vertex).await?.into_iter().map(|(_, pin)| pin);
    modes.extend(gradual.filter(|pin| phases.contains(&pin.phase)).map(|pin| pin.mode));
    modes.sort_unstable();
    modes.dedup();
    Ok(modes)
}

/// The name of a pin; of several, the newest; empty without a name.
pub(crate) async fn name(node: &Node, vertex: &Vertex, mode: PinMode) -> Result<String, Failure> {
    let pins = node.named_pins_of(*vertex).await?;
    let kept = pins.into_iter().filter(|(_, pin)| pin.mode == mode && KEPT.contains(&pin.phase));
    let newest = kept.max_by_key(|(id, _)| *id);
    Ok(newest.map(|(_, pin)| pin.name.into()).unwrap_or_default())
}

/// Why the block is kept; `None` if a delete or a collection may take it, or if only an unfinished pin holds it.
pub(crate) async fn kept(node: &Node, vertex: &Vertex) -> Result<Option<Kept>, Failure> {
    let modes = modes(node, vertex, KEPT).await?;
    if let Some(mode) = modes.iter().max() {
        return Ok(Some(Kept::Pinned(*mode)));
    }
    if let Some(root) = gradual_root(node, vertex).await? {
        return Ok(Some(Kept::Through(root)));
    }
    // Each block knows whether a pin covers it, and only a walk tells which immediate pin.
    if let Some(before) = before(&vertex.multihash)
        && node.collectable(Some(before), 1).await?.blocks == 1
    {
        return Ok(None);
    }
    if node.stat(vertex.multihash, Consistency::default()).await?.value.is_none() {
        return Ok(None);
    }
    // A walk remembers many links.
    let _walk = WALKS.acquire().await;
    let roots = recursive_roots(node).await?;
    let cids = roots.iter().map(cid_of).collect();
    let mut descent = Descent::new(node.clone(), cids, Repeats::Skipped, u64::MAX);
    while let Some(found) = descent.next().await? {
        if found.cid.multihash() == Some(&vertex.multihash) {
            return Ok(roots.get(found.root).map(|root| Kept::Through(*root)));
        }
    }
    Ok(None)
}

/// The root of a complete recursive gradual pin that holds the block. The catalog lists gradual pins by block.
async fn gradual_root(node: &Node, vertex: &Vertex) -> Result<Option<Vertex>, Failure> {
    let holders = node.holders(vertex.multihash, None, HOLDERS_MAX, Consistency::default()).await?;
    for (id, _) in holders.value.items {
        // This node has applied the pin, since it has listed the pin.
        let pin = node.gradual_pin(id, Consistency::Local).await?.value;
        if let Some(pin) = pin.filter(|pin| pin.mode == PinMode::Recursive && KEPT.contains(&pin.phase)) {
            return Ok(Some(pin.root));
        }
    }
    Ok(None)
}

/// The phase of pins that keep all their blocks.
pub(crate) const KEPT: &[PinPhase] = &[PinPhase::Complete];

/// The phases of all pins that nobody has taken away.
pub(crate) const SET: &[PinPhase] = &[PinPhase::Filling, PinPhase::Complete];

/// How long a large graph is read before the next sign of life.
const STRETCH: Duration = Duration::from_millis(500);

/// The most gradual pins of a block that are asked before a walk.
const HOLDERS_MAX: usize = 100;

static WALKS: Semaphore = Semaphore::const_new(4);
