//! What peers get, and how slow, idle and early readers fare.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::Cid;
use blockraft_catalog::MFS_PIN;
use blockraft_node::internal::MemoryBudget;
use blockraft_node::swarm::SharingPolicy;
use blockraft_node::{Owner, OwnerUpdate, PinExtent, PinOptions};
use futures::future::{join, join_all};
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use tokio::sync::mpsc;
use tokio::time::{Instant, advance, sleep};

use crate::bitswap::connection_slots::surplus;
use crate::bitswap::lanes::BitswapSendLanes;
use crate::bitswap::ledger::PeerWantLedger;
use crate::bitswap::message::{Wantlist, WantlistEntry};
use crate::bitswap::peer::BitswapPeer;
use crate::tests::member::{Member, unknown};

#[tokio::test(flavor = "multi_thread")]
async fn pinned_blocks_are_shared_but_not_mfs_or_the_pins_of_an_owner_without_the_right() {
    let member = Member::new(|config| config.share = SharingPolicy::Pinned).await;
    let shares = async |cid: &Cid| member.swarm.shares(*cid.multihash().unwrap()).await;
    let [pinned, loose, filed, owned] =
        join_all(["pinned", "loose", "filed", "owned"].map(|text| member.leaf(text))).await.try_into().unwrap();
    member.pin(&member.list(core::slice::from_ref(&pinned)).await, "photos").await;
    member.pin(&filed, MFS_PIN).await;
    let direct = member.list(core::slice::from_ref(&loose)).await;
    member.node.pin_set().add(&direct, &PinOptions::new(PinExtent::Direct)).await.unwrap();
    for (cid, is_shared) in [(&pinned, true), (&direct, true), (&loose, false), (&filed, false)] {
        assert_eq!(shares(cid).await, is_shared, "{cid}");
    }
    let alice: Owner = "alice".parse().unwrap();
    member.node.set_owner(None, alice.clone(), OwnerUpdate::default()).await.unwrap();
    member.node.pin_set().of_owner(alice.clone()).add(&owned, &PinOptions::default()).await.unwrap();
    for may_share in [false, true, false] {
        let mut update = OwnerUpdate::default();
        update.may_share = Some(may_share);
        member.node.set_owner(None, alice.clone(), update).await.unwrap();
        assert_eq!(shares(&owned).await, may_share);
    }
}

#[tokio::test(start_paused = true)]
async fn a_question_about_an_absent_block_is_looked_at_again() {
    let entry = WantlistEntry { cid: unknown(0).to_bytes().into(), wants_presence: true, ..WantlistEntry::default() };
    let ledger = PeerWantLedger::default();
    ledger.update(Wantlist { entries: vec![entry], is_full: false });
    let cid = ledger.take().unwrap();
    ledger.defer(cid.clone(), ledger.finish(&cid).unwrap());
    assert_eq!(ledger.take(), None);
    advance(Duration::from_secs(1)).await;
    assert!(!ledger.finish(&ledger.take().unwrap()).unwrap().wants_block);
}

fn incoming() -> Arc<BitswapPeer> {
    let peer = BitswapPeer::new(PeerId::random(), Multiaddr::empty(), true);
    peer.connections.lock().push((ConnectionId::new_unchecked(0), mpsc::channel(1).0));
    Arc::new(peer)
}

#[tokio::test(start_paused = true)]
async fn idle_peers_stay_until_slots_run_short_and_then_the_longest_idle_goes() {
    let mut peers = Vec::new();
    for _ in 0..5 {
        peers.push(incoming());
        advance(Duration::from_secs(3_600)).await;
    }
    assert!(peers.iter().all(|peer| peer.is_kept()));
    peers[0].is_chosen.store(true, Ordering::Relaxed);
    peers[1].note_served();
    let _reading = BitswapSendLanes::new(MemoryBudget::default()).acquire(&peers[2], 1).await;
    for (count, dropped) in [(224, vec![]), (225, vec![peers[3].id]), (256, vec![peers[3].id, peers[4].id])] {
        peers.resize_with(count, incoming);
        assert_eq!(surplus(&peers), dropped);
    }
}

#[tokio::test(start_paused = true)]
async fn slow_readers_delay_no_quick_one_and_are_dropped_only_when_their_own_budget_is_full() {
    for (readers, are_all_served) in [(64, true), (100, false)] {
        let lanes = BitswapSendLanes::new(MemoryBudget::default());
        let read = async |seconds| {
            let peer = incoming();
            for _ in 0..2 {
                let send = async {
                    sleep(Duration::from_secs(seconds)).await;
                    Ok(())
                };
                lanes.carry(&peer, lanes.acquire(&peer, 1 << 20).await, send).await.ok()?;
            }
            Some(())
        };
        let quick = async {
            for _ in 0..30 {
                sleep(Duration::from_secs(2)).await;
                let begun = Instant::now();
                assert_eq!((read(0).await, begun.elapsed().as_secs()), (Some(()), 0));
            }
        };
        let (slow, ()) = join(join_all((0..readers).map(|_| read(30))), quick).await;
        assert_eq!(slow.iter().all(Option::is_some), are_all_served);
    }
}
