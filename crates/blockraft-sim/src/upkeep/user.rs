//! The users of a node. They order, replace and remove pins, change the folders, and leave much of it half done.

use blockraft_catalog::{
    GraphCommand, Label, NewPin, Notes, ORDER_NOTE, PinId, PinMode, PinModes, PinNames, PinPhase, PinRoot,
    PinSelection, RequestCommand, Vertex,
};

use crate::call::Call;
use crate::upkeep::folders;
use crate::upkeep::host::KeeperHost;
use crate::wanted::Wanted;

/// Makes one request after the other. Never ends.
pub(crate) async fn serve(host: KeeperHost) {
    loop {
        host.pause(PAUSE_MILLIS_MAX).await;
        act(&host).await;
    }
}

async fn act(host: &KeeperHost) -> Option<()> {
    let mut pins = host.pins();
    pins.retain(|(_, pin)| pin.phase != PinPhase::Releasing);
    let pick = || pins.get(host.below(pins.len()));
    let shared = pick().map(|(_, pin)| pin.root).filter(|root| host.library.graph(*root).len() < SHARED_MAX);
    match (host.below(16), pick()) {
        (0..=4, _) => folders::write(host, shared.filter(|_| host.permille(400))).await,
        (5 | 6, _) => folders::look(host).await,
        (7 | 8, Some((_, pin))) => {
            for vertex in host.library.graph(pin.root) {
                if host.row(vertex).is_none() {
                    host.put(vertex).await?;
                }
            }
            finish(host, order(host, pin.root, pin.notes.replaced_pin()).await?).await
        }
        (drawn, Some((_, pin))) if drawn == 9 || PINS_MAX <= pins.len() => {
            let selection = PinSelection::new(pin.spelled_root(), PinModes::Both, PinNames::All);
            host.request(RequestCommand::RemovePins(selection)).await.map(drop)
        }
        (10..=13, Some((old, pin))) => {
            let new = order(host, upload(host, shared).await?, Some(*old)).await?;
            if host.permille(400) {
                finish(host, order(host, pin.root, None).await?).await;
            }
            if host.knows_upkeep() && host.permille(300) {
                // The catalog has to refuse a command that comes too early.
                host.request(RequestCommand::FinishReplacement { old: *old, new }).await?;
            }
            finish(host, new).await
        }
        _ => {
            let (root, mode, notes) = (upload(host, shared).await?, PinMode::Recursive, Notes::default());
            if host.permille(400) {
                // Such a pin has private holds, which the keeper converts.
                let open = GraphCommand::OpenPin { root, mode, name: name(), notes };
                return host.ask(Wanted::Graph(open)).await.ok().map(drop);
            }
            finish(host, host.add(NewPin::new(PinRoot::any(root), mode, name(), notes)).await?).await
        }
    }
}

/// Puts a new graph, sometimes without its leaf.
pub(super) async fn upload(host: &KeeperHost, shared: Option<Vertex>) -> Option<Vertex> {
    let leaf = host.library.make(Vec::new(), Vec::new());
    let root = host.library.make([leaf].into_iter().chain(shared).collect(), Vec::new());
    if host.permille(800) {
        host.put(leaf).await?;
    }
    host.put(root).await.map(|()| root)
}

/// Opens or joins a pin that waits for its blocks.
pub(super) async fn order(host: &KeeperHost, root: Vertex, replaced: Option<PinId>) -> Option<PinId> {
    let note = replaced.map_or_else(|| "0 cid".to_owned(), |old| format!("0 cid {old}"));
    let notes = Notes::new([(Label::new(ORDER_NOTE).ok()?, Label::new(note).ok()?)].into()).ok()?;
    let mut pin = NewPin::new(PinRoot::any(root), PinMode::Recursive, name(), notes);
    pin.waits = true;
    host.add(pin).await
}

/// Completes and acknowledges a pin, or leaves the pin to the keeper.
pub(super) async fn finish(host: &KeeperHost, pin: PinId) -> Option<()> {
    if host.permille(600) {
        host.complete(pin).await?;
        host.node.line.tell(Call::Pinned(pin));
    }
    Some(())
}

pub(super) fn name() -> Label {
    Label::new("order").unwrap_or_default()
}

/// The longest pause between two requests, for each member and by the keeper's clock.
const PAUSE_MILLIS_MAX: usize = 3_000;

/// Users remove pins when they see so many.
const PINS_MAX: usize = 5;

/// Only graphs with fewer vertices become a part of others.
pub(super) const SHARED_MAX: usize = 4;
