//! The owners at a node, and their operator. Each owner aims at the ids, roots and references of all.

use blockraft_catalog::{
    CommandAuthor, DagNodeId, Label, LifetimeCommand, NewPin, Notes, Owner, OwnerChange, OwnerUpdate, PinMode,
    PinPhase, PinRoot, PinSelection, PinUpdate, ReferenceChange, ReferenceTarget, RequestCommand, UnpinModeFilter,
    UnpinNameFilter, Uploads,
};

use crate::upkeep::client::Client;
use crate::upkeep::clocks::WallClocks;
use crate::upkeep::user::{SHARED_MAX, finish, name, order, upload};

/// Makes one request after the other.
pub(crate) async fn serve(client: Client, clocks: WallClocks) {
    while client.pause(PAUSE_MILLIS_MAX).await {
        let owner = OWNERS.get(client.below(OWNERS.len() + 1)).and_then(|name| Owner::new(*name).ok());
        let is_absent = |owner: &Owner| client.rows.owner(owner).is_ok_and(|record| record.value.is_none());
        if let Some(owner) = owner.clone().filter(|owner| is_absent(owner) || client.permille(100)) {
            change_owner(&client, owner).await;
        }
        let Some(now) = client.boot.env(|env| env.now) else { return };
        let mut author = CommandAuthor::new(owner, clocks.of(client.boot.node_index, now));
        author.expires = client.permille(500).then(|| clocks.model(now) + client.below(LIFE_MILLIS_MAX) as u64);
        act(&Client { author: Some(author), ..client.clone() }).await;
    }
}

async fn change_owner(client: &Client, owner: Owner) {
    let mut update = OwnerUpdate::default();
    update.quota = (owner.as_str() != WITHOUT_QUOTA).then(|| Some(client.below(QUOTA_MAX) as u64));
    let references = if client.permille(750) { &mut update.grant } else { &mut update.revoke };
    references.push(site());
    if client.permille(100) {
        drop(client.node.remove_owner(None, owner).await);
    } else {
        drop(client.node.set_owner(None, owner, update).await);
    }
}

async fn act(client: &Client) -> Option<()> {
    let pins = client.pins();
    let pick = || pins.get(client.below(pins.len()));
    let shared = pick().map(|(_, pin)| pin.root).filter(|root| client.library.dag(*root).len() < SHARED_MAX);
    let command = match (client.below(18), pick()) {
        (0, Some((id, _))) => RequestCommand::ReleasePin(*id),
        (1, Some((id, pin))) => RequestCommand::AbandonPin { pin: *id, notes: pin.notes.clone() },
        (2 | 3, Some((_, pin))) => {
            let names =
                if client.permille(600) { UnpinNameFilter::All } else { UnpinNameFilter::Only(pin.name.clone()) };
            let selection = PinSelection::new(pin.root_with_cid_version(), UnpinModeFilter::Both, names);
            if client.permille(600) {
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
            let mut update = PinUpdate::new(pin.owner.clone(), pin.root_with_cid_version(), pin.mode, pin.name.clone());
            update.id = Some(*id);
            update.expires = client.author.as_ref().map(|author| author.expires);
            let is_transfer = pin.phase == PinPhase::Complete && id.opened.0.is_multiple_of(4);
            update.new_owner = is_transfer.then(|| Owner::new(WITHOUT_QUOTA).ok());
            RequestCommand::UpdatePin(Box::new(update))
        }
        (5, Some((_, pin))) => RequestCommand::SetExpiry(NewPin::new(
            pin.root_with_cid_version(),
            pin.mode,
            pin.name.clone(),
            Notes::default(),
        )),
        (6..=9, Some((_, pin))) => {
            let replaced = pick().map(|(id, _)| *id).filter(|_| client.permille(400));
            return finish(client, order(client, pin.root, replaced).await?).await;
        }
        (10..=13, Some((_, pin))) => return deploy(client, pin.root).await,
        (14 | 15, _) => {
            let leaf = client.library.leaf();
            if client.permille(300) {
                // The put never comes.
                let charge = OwnerChange::Charge(Uploads::try_from(vec![(leaf.multihash, 32)]).ok()?);
                return client
                    .request(RequestCommand::Owner(client.pin_set().owner()?.clone(), charge))
                    .await
                    .map(drop);
            }
            client.put(leaf).await?;
            RequestCommand::PinLeaf(NewPin::new(PinRoot::any(leaf), PinMode::Recursive, name(), Notes::default()))
        }
        _ => return finish(client, order(client, upload(client, shared).await?, None).await?).await,
    };
    client.request(command).await.map(drop)
}

/// Moves or deletes the kept reference, mostly after setting the pin of the version.
async fn deploy(client: &Client, root: DagNodeId) -> Option<()> {
    if client.rows.retention(&site()).ok()?.value.is_none() || client.permille(100) {
        let author = client.author.clone().filter(|_| client.permille(200));
        let keep = LifetimeCommand::Keep { name: site(), versions: [0, 1, 1, 1, 2, 2][client.below(6)] };
        Client { author, ..client.clone() }.request(RequestCommand::Lifetime(keep)).await?;
    }
    let cid = PinRoot::any(root).cid();
    if client.permille(300) {
        return client.pin_set().deploy(&site(), &cid, |_| true).await.ok().map(drop);
    }
    if client.permille(600) {
        let pin = NewPin::new(PinRoot::of(&cid)?, PinMode::Recursive, site().version_pin()?, Notes::default());
        drop(client.pin_set().fill(client.add(pin).await?).await);
    }
    let expected = client.rows.reference(&site()).ok()?.value.map(|reference| reference.target);
    let change =
        ReferenceChange { name: site(), expected, target: client.permille(930).then_some(ReferenceTarget(cid)) };
    client.request(RequestCommand::ChangeReference(change)).await.map(drop)
}

fn site() -> Label {
    Label::new("site").unwrap_or_default()
}

const OWNERS: [&str; 3] = ["a", "ab", WITHOUT_QUOTA];
const WITHOUT_QUOTA: &str = "free";

/// Blocks have 16 to 90 bytes.
const QUOTA_MAX: usize = 300;

const LIFE_MILLIS_MAX: usize = 25_000;
const PAUSE_MILLIS_MAX: usize = 300;
