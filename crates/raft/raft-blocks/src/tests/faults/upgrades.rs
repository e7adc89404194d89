//! A group that begins with the protocol of release 0.7.0, and is upgraded member by member under load.

use blockraft_testkit::rand::RngExt;
use blockraft_testkit::rand::seq::IteratorRandom;

use crate::tests::faults::nemesis::Nemesis;
use crate::tests::group::{TestApp, until};
use crate::tests::store::delete;

impl<A: TestApp> Nemesis<'_, A> {
    /// No member may record holds while one has the earlier protocol.
    pub(super) async fn upgrade_one(&mut self) {
        self.change_conditions();
        if self.rng.random() {
            let id = self.any_member();
            self.cut_short(id).await;
            self.start_stopped().await;
        }
        self.pause().await;
        let id = *self.outdated.iter().choose(&mut self.rng).unwrap();
        println!("Upgrade of {id}");
        if self.rng.random_bool(0.7) {
            self.group.shut_down(id).await;
        } else {
            self.cut_power(id).await;
        }
        self.pause().await;
        assert_eq!(self.members_with_holds(), 0, "a member has left protocol 1 before member {id}");
        self.outdated.remove(&id);
        self.start_stopped().await;
    }

    /// All members switch with one of the next writes, and at the same log position.
    pub(super) async fn check_upgrade(&mut self) {
        self.heal();
        let number = self.new_numbers(1)[0];
        let node = self.any_node();
        until(async || {
            let _repeated = node.append_entry(A::command(delete(number))).await;
            self.members_with_holds() == self.group.listed.len()
        })
        .await;
        self.check_agreement().await;
    }

    fn members_with_holds(&self) -> usize {
        let processes = self.processes.borrow();
        processes.values().filter(|process| process.replica.view().rules().rules.holds.is_some()).count()
    }

    /// The fingerprints contain the lists, the holds and the logic's state. A member that lags isn't compared yet.
    pub(super) async fn check_agreement(&mut self) {
        let node = self.any_node();
        until(async || {
            let comparison = node.compare_replicas().await;
            comparison.inspect(|comparison| self.assert_no_difference(comparison)).is_ok_and(|it| it.all_equal())
        })
        .await;
    }
}
