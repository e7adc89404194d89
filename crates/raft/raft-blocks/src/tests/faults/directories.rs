//! Members that start on empty Raft directories beside their full stores. The directories return before the next fault.

use blockraft_testkit::rand::RngExt;
use blockraft_testkit::rand::seq::SliceRandom;
use futures::future::join_all;

use crate::tests::faults::nemesis::Nemesis;
use crate::tests::group::TestApp;
use crate::tests::store::put;

impl<A: TestApp> Nemesis<'_, A> {
    /// Such members serve nothing, and leave the labels and the files as they are.
    pub(super) async fn unmount_directories(&mut self) {
        let mut ids = self.group.listed.clone();
        ids.shuffle(&mut self.rng);
        ids.truncate(self.rng.random_range(1..=4));
        let mut unmounted = Vec::new();
        for id in &ids {
            if self.rng.random() {
                self.cut_power(*id).await;
            } else {
                self.group.shut_down(*id).await;
            }
            let table = self.group.tables.as_mut().and_then(|tables| tables.remove(id));
            unmounted.push((*id, self.group.storages.remove(id).unwrap(), table));
        }
        let contents = |this: &Self| {
            let stores = ids.iter().map(|id| &this.group.stores[id]);
            Vec::from_iter(stores.map(|store| (store.blocks(), store.0.lock().owner.clone())))
        };
        let before = contents(self);
        self.start_on_empty_directories(&ids).await;
        self.assert_no_service(&ids).await;
        assert!(contents(self) == before, "the members {ids:?} have changed stores that aren't theirs");

        for (id, storage, table) in unmounted {
            if self.group.nodes.contains_key(&id) {
                self.group.crash(id).await;
            }
            self.group.storages.insert(id, storage);
            if let Some((tables, table)) = self.group.tables.as_mut().zip(table) {
                tables.insert(id, table);
            }
        }
        self.put_own(1).await;
    }

    /// One veto must suffice: a label, `bootstrap_if(false)`, or a member that has kept its directory.
    async fn start_on_empty_directories(&mut self, ids: &[u64]) {
        let has_label = ids.iter().any(|id| self.group.stores[id].0.lock().owner.is_some());
        let needs_option = ids.len() == self.group.listed.len() && !has_label;
        let vetoing = needs_option.then(|| ids[self.rng.random_range(0..ids.len())]);
        for id in ids {
            let option = match self.rng.random_range(0..5) {
                _ if vetoing == Some(*id) => Some(false),
                0 => Some(false),
                1 => Some(true),
                _ => None,
            };
            println!("  {id} starts with bootstrap_if: {option:?}");
            let app = self.group.app(*id);
            let options = |builder| option.into_iter().fold(builder, blockraft_raft::Builder::bootstrap_if);
            let _may_refuse_at_once = self.group.start_with(*id, app, options).await;
            if self.rng.random() {
                self.pause().await;
            }
        }
    }

    async fn assert_no_service(&mut self, ids: &[u64]) {
        let number = self.new_numbers(1)[0];
        let nodes = self.group.nodes.iter().filter(|(id, _)| ids.contains(id));
        join_all(nodes.map(async |(id, node)| {
            let (write, read) =
                tokio::join!(biased; node.append_entry(A::command(put(number))), node.read_stale(|_| ()));
            assert!(write.is_err() && read.is_err(), "member {id} serves an empty group");
        }))
        .await;
        self.model.record(number, false);
    }
}
