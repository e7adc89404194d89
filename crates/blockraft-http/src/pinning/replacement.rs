//! Replaces a pin, without a moment in which the blocks of both pins could be collected.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use blockraft_catalog::{Label, PinId};
use blockraft_files::keep;
use blockraft_node::{Consistency, Node, PinError, PinInfo, PinOptions, ReadError};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};

use crate::pinning::entry::{Entry, parse_id, request_id};
use crate::pinning::filling::fill;
use crate::pinning::order::{Noted, Order, has_root, name_of};
use crate::pinning::refusal::Refusal;
use crate::pinning::successors::Successors;
use crate::rpc::failure::Failure;

/// Opens the new pin, and takes the old one away once the new pin is complete.
///
/// The work goes on behind the answer. The notes of the new pin name the old one, so any node can [`finish`] the work.
pub(crate) async fn replace(
    node: &Node,
    successors: &Arc<Successors>,
    old: Entry,
    order: Order,
) -> Result<PinId, Refusal> {
    let (tell, told) = oneshot::channel();
    let (node, successors) = (node.clone(), Arc::clone(successors));
    tokio::spawn(async move {
        let work = async {
            // The catalog knows a pin by root and name, so another pin holds the blocks while the old one goes.
            let is_same = old.pin.root.matches(&order.root) && name_of(&old.pin) == order.name.as_str();
            let (mut replaces, mut interim) = (Some(old.id.to_string()), None);
            if is_same && !order.has_meta(&old.noted) {
                finish(&node, &old.pin).await;
                let pin = set_aside(&node, &old, &order).await?;
                let is_complete = old.pin.is_complete;
                replaces = if is_complete { Some(pin.to_string()) } else { old.noted.replaces.clone() };
                interim = Some(pin);
            }
            let opened = open(&node, &old, &order, replaces).await;
            let new = opened.as_ref().ok().copied();
            let _client_is_gone = tell.send(opened.map(|(new, _)| new));
            if let Some((new, is_fetched)) = new {
                if is_fetched && interim.is_none() {
                    successors.watch(new);
                    return Ok(((), Vec::new()));
                }
                let is_complete = hold_present(&node, new).await?;
                if let Some(interim) = interim {
                    node.release_pin(interim, Duration::ZERO).await?;
                } else if is_complete {
                    // A pin without all its blocks replaces none: clients may order it before they upload.
                    release_replaced(&node, old.id, new).await?;
                }
            }
            Ok::<_, Failure>(((), Vec::new()))
        };
        if let Err(failure) = keep(node.pin_set(), &PinOptions::default(), work).await {
            tracing::warn!(pin = %old.id, reason = failure.message(), "pin_not_replaced");
        }
    });
    let failed = "the pin wasn't replaced, since the cluster couldn't hold its blocks meanwhile; ask again later";
    told.await.unwrap_or_else(|_| Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, failed)))
}

/// Opens the new pin; and whether a fetch was ordered.
async fn open(node: &Node, old: &Entry, order: &Order, replaces: Option<String>) -> Result<(PinId, bool), Refusal> {
    let is_direct_successor = replaces == Some(old.id.to_string());
    let new = order.open(node, replaces).await?;
    let is_fetched = order.fetch_missing(node, new).await?;
    if is_fetched && !old.pin.is_complete {
        // The client goes back to an earlier pin. The completion of a later pin would release that pin.
        let (later, leads_back) = chain(node, old.id, new).await?;
        if leads_back {
            for id in later.into_iter().rev() {
                node.release_pin(id, Duration::ZERO).await?;
            }
        }
    }
    // An old pin without its root protects nothing, unless it names a pin before it. Its fetch would be in vain.
    if is_fetched
        && is_direct_successor
        && new != old.id
        && old.noted.replaces.is_none()
        && !has_root(node, &old.pin.cid).await?
    {
        node.release_pin(old.id, Duration::ZERO).await?;
    }
    Ok((new, is_fetched))
}

/// Moves the blocks of a pin to a pin with another name.
async fn set_aside(node: &Node, old: &Entry, order: &Order) -> Result<PinId, Failure> {
    let name = Label::new(format!("replacing {}", old.id))?;
    let interim = node.pin_set().order(old.pin.root, name, old.pin.notes.clone()).await?.pin;
    if let Err(failure) = hold_present(node, interim).await {
        node.release_pin(interim, Duration::ZERO).await?;
        return Err(failure);
    }
    node.release_pin(old.id, Duration::ZERO).await?;
    // A pin of an earlier release that was set again has a second record, which the order would join.
    for twin in node.pin_set().of(&order.cid).await? {
        if let Some(id) = request_id(&twin).filter(|_| twin.name == old.pin.name && twin.root != old.pin.root) {
            node.pin_set().replace(id, interim).await?;
        }
    }
    Ok(interim)
}

/// Lets a pin hold as many blocks as possible; whether the pin is complete.
async fn hold_present(node: &Node, pin: PinId) -> Result<bool, Failure> {
    match fill(node, pin).await {
        Ok(()) => Ok(true),
        Err(PinError::Incomplete { .. } | PinError::Links { .. } | PinError::TooLarge | PinError::TooManyCodecs) => {
            Ok(false)
        }
        Err(error) => Err(error.into()),
    }
}

/// Takes away the pins that a pin replaces, if the pin is complete. After a failure, [`sweep`] tries again.
pub(crate) async fn finish(node: &Node, pin: &PinInfo) {
    if pin.is_complete
        && let Some(id) = pin.id
        && let Some(old) = replaced_by(pin)
        && let Ok(Err(failure)) = timeout(FINISH_PATIENCE, release_replaced(node, old, id)).await
    {
        tracing::debug!(pin = %old, reason = failure.message(), "pin_not_replaced");
    }
}

/// Releases `old` and the pins that `old` was to replace, up to `new`: a client may go back to an earlier pin.
async fn release_replaced(node: &Node, old: PinId, new: PinId) -> Result<(), Failure> {
    // The oldest first, so that the rest is found after a failure.
    for id in chain(node, old, new).await?.0.into_iter().rev() {
        node.pin_set().replace(id, new).await?;
    }
    Ok(())
}

/// `old` and the pins that `old` was to replace, the newest first and up to `new`; and whether `new` ended the chain.
async fn chain(node: &Node, old: PinId, new: PinId) -> Result<(Vec<PinId>, bool), ReadError> {
    let (mut chain, mut next) = (Vec::new(), Some(old));
    while let Some(id) = next.filter(|id| *id != new && chain.len() < CHAIN_MAX) {
        let pin = node.pin_set().get(id, Consistency::Local).await?;
        let Some(pin) = pin.filter(|pin| request_id(pin).is_some()) else { break };
        chain.push(id);
        next = replaced_by(&pin);
    }
    Ok((chain, next == Some(new)))
}

fn replaced_by(pin: &PinInfo) -> Option<PinId> {
    parse_id(&Noted::of(pin).replaces?).ok()
}

/// Finishes the replacements that no client asks about: the leader completes a pin when its blocks have come.
pub(crate) async fn sweep(node: &Node, successors: &Successors) -> Infallible {
    tokio::select! {
        never = sweep_all(node) => never,
        never = follow_fetches(node, successors) => never,
    }
}

/// Finishes a replacement soon after the end of its fetch.
async fn follow_fetches(node: &Node, successors: &Successors) -> Infallible {
    let pins = node.pin_set();
    loop {
        sleep(FETCH_PAUSE).await;
        for id in successors.all() {
            let Ok(fetch) = pins.fetch_state(id, Consistency::Local).await else { continue };
            if fetch.is_some_and(|fetch| fetch.node.is_some()) {
                continue;
            }
            // The replica may be behind the order.
            let Ok(fetch) = pins.fetch_state(id, Consistency::Linearizable).await else { break };
            if fetch.is_none_or(|fetch| fetch.node.is_none()) {
                successors.forget(id);
                if let Ok(Some(pin)) = pins.get(id, Consistency::Local).await {
                    finish(node, &pin).await;
                }
            }
        }
    }
}

async fn sweep_all(node: &Node) -> Infallible {
    let mut after = None;
    loop {
        sleep(if after.is_some() { PAGE_PAUSE } else { SWEEP_PAUSE }).await;
        let Ok(page) = node.pin_set().list_by_id(after, PAGE, Consistency::Local).await else { continue };
        after = page.value.next;
        for pin in page.value.items {
            finish(node, &pin).await;
        }
    }
}

/// The most unfinished replacements in a row that go with the last one.
const CHAIN_MAX: usize = 10_000;

/// How long an answer waits for the release of replaced pins.
const FINISH_PATIENCE: Duration = Duration::from_secs(2);

const PAGE: usize = 1_000;
const PAGE_PAUSE: Duration = Duration::from_secs(1);
const FETCH_PAUSE: Duration = Duration::from_secs(1);
const SWEEP_PAUSE: Duration = Duration::from_secs(60);
