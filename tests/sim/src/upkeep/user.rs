//! The users of a node. They request, replace and remove pins, run GC, and leave much of it half done.

use std::collections::BTreeMap;

use blockraft_catalog::{
    DagCommand, DagNodeId, Label, NewPin, Notes, PIN_REQUEST_NOTE, PinId, PinMode, PinRoot, PinSelection,
    RequestCommand, UnpinModeFilter, UnpinNameFilter,
};
use blockraft_node::{GcPageError, PinOptions, PinRequest, UnpinOptions};

use crate::coverage::CoveragePoint;
use crate::upkeep::client::Client;

/// Makes one request after the other.
pub(crate) async fn serve(client: Client) {
    while client.pause(PAUSE_MILLIS_MAX).await {
        act(&client).await;
    }
    // These puts change no pin, so the keeper has to notice them by itself.
    for (_, pin) in client.pins().into_iter().filter(|_| client.permille(500)) {
        supply(&client, pin.root).await;
    }
}

async fn act(client: &Client) -> Option<()> {
    let pins = client.pins();
    let pick = || pins.get(client.below(pins.len()));
    let shared = pick().map(|(_, pin)| pin.root).filter(|root| client.library.dag(*root).len() < SHARED_MAX);
    match (client.below(14), pick()) {
        (0 | 1, _) => collect(client).await,
        (2, Some((old, _))) => {
            let request = pin_request(upload(client, shared).await?)?;
            finish(client, client.pin_set().replace_pin_request(*old, request).await.ok()?).await
        }
        (3, Some((_, pin))) => {
            // The request ends after one step, so the keeper has to measure the pin.
            let twin = NewPin::new(pin.root_with_cid_version(), pin.mode, Label::new("twin").ok()?, Notes::default());
            let step = DagCommand::AdvancePin { pin: client.add(twin).await? };
            client.node.submit(None, step.into()).await.ok().map(drop)
        }
        (7 | 8, Some((_, pin))) => {
            supply(client, pin.root).await?;
            finish(client, order(client, pin.root, pin.notes.replaced_pin()).await?).await
        }
        (drawn, Some((_, pin))) if drawn == 9 || pins.len() >= PINS_MAX => {
            if client.permille(400) {
                return client
                    .pin_set()
                    .remove(&pin.root_with_cid_version().cid(), &UnpinOptions::default())
                    .await
                    .ok()
                    .map(drop);
            }
            let selection = PinSelection::new(pin.root_with_cid_version(), UnpinModeFilter::Both, UnpinNameFilter::All);
            client.request(RequestCommand::RemovePins(selection)).await.map(drop)
        }
        (10..=13, Some((old, pin))) => {
            let new = order(client, upload(client, shared).await?, Some(*old)).await?;
            if client.permille(400) {
                finish(client, order(client, pin.root, None).await?).await;
            }
            if client.permille(300) {
                // The catalog has to refuse a command that comes too early.
                client.request(RequestCommand::FinishReplacement { old: *old, new }).await?;
            }
            finish(client, new).await
        }
        _ => {
            let root = upload(client, shared).await?;
            let mode = PinMode::Recursive;
            let notes = Notes::default();
            if client.permille(400) {
                // Such a pin has private holds, which the keeper converts.
                let open = DagCommand::OpenPin { root, mode, name: name(), notes };
                return client.node.submit(None, open.into()).await.ok().map(drop);
            }
            if client.permille(400) {
                let options = PinOptions::default().named(name());
                return client.pin_set().add(&PinRoot::any(root).cid(), &options).await.ok().map(drop);
            }
            finish(client, client.add(NewPin::new(PinRoot::any(root), mode, name(), notes)).await?).await
        }
    }
}

/// Puts the missing blocks of a DAG.
async fn supply(client: &Client, root: DagNodeId) -> Option<()> {
    for dag_node in client.library.dag(root).into_iter().filter(|dag_node| !client.has(*dag_node)) {
        client.put(dag_node).await?;
    }
    Some(())
}

async fn collect(client: &Client) -> Option<()> {
    let mut after = None;
    loop {
        let page = client.node.collect(after, COLLECTED_MAX as usize).await;
        if let Err(GcPageError::Pinning) = page {
            client.meet(CoveragePoint::GcPaused);
        }
        after = Some(page.ok()?.next.filter(|_| client.permille(700))?);
    }
}

/// Puts a new DAG, sometimes without its leaf.
pub(super) async fn upload(client: &Client, shared: Option<DagNodeId>) -> Option<DagNodeId> {
    let leaf = client.library.leaf();
    let root = client.library.file([leaf].into_iter().chain(shared).collect());
    if client.permille(800) {
        client.put(leaf).await?;
    }
    client.put(root).await.map(|()| root)
}

/// Opens or joins a pin that waits for its blocks.
pub(super) async fn order(client: &Client, root: DagNodeId, replaced: Option<PinId>) -> Option<PinId> {
    if replaced.is_none() && client.permille(500) {
        return client.pin_set().submit_pin_request(pin_request(root)?).await.ok();
    }
    let note = replaced.map_or_else(|| "0 cid".to_owned(), |old| format!("0 cid {old}"));
    let notes = Notes::new([(Label::new(PIN_REQUEST_NOTE).ok()?, Label::new(note).ok()?)].into()).ok()?;
    let mut pin = NewPin::new(PinRoot::any(root), PinMode::Recursive, name(), notes);
    pin.waits = true;
    client.add(pin).await
}

fn pin_request(root: DagNodeId) -> Option<PinRequest> {
    PinRequest::new(PinRoot::any(root).cid(), name(), BTreeMap::new(), 0).ok()
}

/// Completes and acknowledges a pin, or leaves the pin to the keeper.
pub(super) async fn finish(client: &Client, pin: PinId) -> Option<()> {
    if client.permille(600) {
        client.pin_set().fill(pin).await.ok()?;
        client.check(client.boot.env(|env| env.oracle.acknowledge_pin(pin))?);
    }
    Some(())
}

pub(super) fn name() -> Label {
    Label::new("order").unwrap_or_default()
}

/// The longest pause between two requests, for each member and by the node's clock.
const PAUSE_MILLIS_MAX: usize = 2_000;

/// Users remove pins when they see so many.
const PINS_MAX: usize = 5;

/// Only DAGs with fewer nodes become a part of others.
pub(super) const SHARED_MAX: usize = 4;

/// The blocks of one GC command: few, since runs have small limits for entries.
pub(super) const COLLECTED_MAX: u32 = 6;
