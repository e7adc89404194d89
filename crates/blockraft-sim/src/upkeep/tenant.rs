//! The owners at a node, and their operator. Each owner aims at the ids, roots and references of all.

use core::time::Duration;

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_catalog::{
    Author, GraphCommand, Label, LifetimeCommand, NewPin, Notes, Owner, OwnerChange, OwnerUpdate, PinMode, PinModes,
    PinNames, PinPhase, PinRoot, PinSelection, PinUpdate, ReferenceChange, RequestCommand, Target, Vertex,
};
use blockraft_keeper::{ClockHost, Host, Replica};
use futures::future::join_all;

use crate::upkeep::host::KeeperHost;
use crate::upkeep::user::{SHARED_MAX, finish, name, order, upload};
use crate::wanted::Wanted;

/// Makes one request after the other. Never ends.
pub(crate) async fn serve(host: KeeperHost) {
    loop {
        host.pause(PAUSE_MILLIS_MAX).await;
        if !host.knows_upkeep() {
            continue;
        }
        let owner = OWNERS.get(host.below(OWNERS.len() + 1)).and_then(|name| Owner::new(*name).ok());
        let is_absent = |owner: &Owner| host.rows().owner(owner).is_ok_and(|record| record.value.is_none());
        if let Some(owner) = owner.clone().filter(|owner| is_absent(owner) || host.permille(100)) {
            host.request(RequestCommand::Owner(owner.clone(), draw_change(&host, &owner))).await;
        }
        let (mut author, now) = (Author::new(owner, host.wall_clock()), host.readings.lock().truth);
        author.expires = host.permille(500).then(|| now + host.below(LIFE_MILLIS_MAX) as u64);
        act(&KeeperHost { author: Some(author), ..host.clone() }).await;
    }
}

fn draw_change(host: &KeeperHost, owner: &Owner) -> OwnerChange {
    let mut update = OwnerUpdate::default();
    update.quota = (owner.as_str() != WITHOUT_QUOTA).then(|| Some(host.below(QUOTA_MAX) as u64));
    let references = if host.permille(750) { &mut update.grant } else { &mut update.revoke };
    references.push(site());
    if host.permille(100) { OwnerChange::Remove } else { OwnerChange::Set(update) }
}

async fn act(host: &KeeperHost) -> Option<()> {
    let mut pins = host.pins();
    pins.retain(|(_, pin)| pin.phase != PinPhase::Releasing);
    let pick = || pins.get(host.below(pins.len()));
    let shared = pick().map(|(_, pin)| pin.root).filter(|root| host.library.graph(*root).len() < SHARED_MAX);
    let command = match (host.below(18), pick()) {
        (0, Some((id, _))) => RequestCommand::ReleasePin(*id),
        (1, Some((id, pin))) => RequestCommand::AbandonPin { pin: *id, notes: pin.notes.clone() },
        (2 | 3, Some((_, pin))) => {
            let names = if host.permille(600) { PinNames::All } else { PinNames::Only(pin.name.clone()) };
            let selection = PinSelection::new(pin.spelled_root(), PinModes::Both, names);
            if host.permille(600) {
                RequestCommand::RemovePins(selection)
            } else {
                RequestCommand::RemoveOwnPins(selection)
            }
        }
        (4, Some((new, pin))) => match pin.notes.replaced_pin() {
            Some(old) => RequestCommand::FinishReplacement { old, new: *new },
            None => RequestCommand::ReplacePin { old: pick()?.0, new: *new },
        },
        (5, Some((id, pin))) if pin.owner.is_some() && id.opened.0.is_multiple_of(2) => {
            let mut update = PinUpdate::new(pin.owner.clone(), pin.spelled_root(), pin.mode, pin.name.clone());
            (update.id, update.expires) = (Some(*id), host.author.as_ref().map(|author| author.expires));
            let is_transfer = pin.phase == PinPhase::Complete && id.opened.0.is_multiple_of(4);
            update.new_owner = is_transfer.then(|| Owner::new(WITHOUT_QUOTA).ok());
            RequestCommand::UpdatePin(Box::new(update))
        }
        (5, Some((_, pin))) => {
            RequestCommand::SetExpiry(NewPin::new(pin.spelled_root(), pin.mode, pin.name.clone(), Notes::default()))
        }
        (6..=9, Some((_, pin))) => {
            let replaced = pick().map(|(id, _)| *id).filter(|_| host.permille(400));
            return finish(host, order(host, pin.root, replaced).await?).await;
        }
        (10..=13, Some((_, pin))) => return deploy(host, pin.root).await,
        (14 | 15, _) => {
            let leaf = host.library.make(Vec::new(), Vec::new());
            if host.permille(300) {
                // The put never comes.
                return host.charge(leaf).await;
            }
            host.put(leaf).await?;
            RequestCommand::PinLeaf(NewPin::new(PinRoot::any(leaf), PinMode::Recursive, name(), Notes::default()))
        }
        _ => return finish(host, order(host, upload(host, shared).await?, None).await?).await,
    };
    host.request(command).await.map(drop)
}

/// Moves or deletes the kept reference, mostly after setting the pin of the version.
async fn deploy(host: &KeeperHost, root: Vertex) -> Option<()> {
    if host.rows().retention(&site()).ok()?.value.is_none() || host.permille(100) {
        let author = host.author.clone().filter(|_| host.permille(200));
        let keep = LifetimeCommand::Keep { name: site(), versions: [0, 1, 1, 1, 2, 2][host.below(6)] };
        KeeperHost { author, ..host.clone() }.request(RequestCommand::Lifetime(keep)).await?;
    }
    let cid = PinRoot::any(root).cid();
    if host.permille(600) {
        let pin = NewPin::new(PinRoot::of(&cid)?, PinMode::Recursive, site().version_pin()?, Notes::default());
        host.complete(host.add(pin).await?).await;
    }
    let expected = host.rows().reference(&site()).ok()?.value.map(|reference| reference.target);
    let change = ReferenceChange { name: site(), expected, target: host.permille(930).then_some(Target(cid)) };
    host.request(RequestCommand::ChangeReference(change)).await.map(drop)
}

/// Raises the version amid so many pins that the keeper has to index them, and removes them at about that time.
pub(crate) async fn raise_amid_crowd(host: KeeperHost) {
    let block = Block::hash(HashCode::Sha2_256, "crowd".to_owned());
    let root = Vertex { multihash: *block.multihash(), codec: Codec::RAW };
    let count = || host.rows().pins(None, usize::MAX).map_or(0, |page| page.value.items.len());
    while !host.knows_upkeep() && count() < CROWD {
        if host.row(root).is_none() {
            drop(host.ask(Wanted::Put(block.clone(), None)).await);
        }
        let pins = (0..CROWD_AT_ONCE).filter_map(|_| Label::new(host.below(1 << 20).to_string()).ok());
        let pins = pins.map(|name| NewPin::new(PinRoot::any(root), PinMode::Direct, name, Notes::default()));
        let requests = Vec::from_iter(pins.map(|pin| host.commit(GraphCommand::Request(RequestCommand::PinLeaf(pin)))));
        join_all(requests).await;
        host.sleep(Duration::from_millis(50)).await;
    }
    host.clone().raise_version().await;
    let all = PinSelection::new(PinRoot::any(root), PinModes::Both, PinNames::All);
    while host.request(RequestCommand::RemovePins(all.clone())).await.is_none() {
        host.sleep(Duration::from_secs(1)).await;
    }
}

fn site() -> Label {
    Label::new("site").unwrap_or_default()
}

const OWNERS: [&str; 3] = ["a", "ab", WITHOUT_QUOTA];
const WITHOUT_QUOTA: &str = "free";

/// Blocks have 16 or 32 bytes.
const QUOTA_MAX: usize = 160;

const LIFE_MILLIS_MAX: usize = 25_000;
const PAUSE_MILLIS_MAX: usize = 300;

/// More pins than a catalog indexes with the raise itself.
const CROWD: usize = 270;
const CROWD_AT_ONCE: usize = 24;
