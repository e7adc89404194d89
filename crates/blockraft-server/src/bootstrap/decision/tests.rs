//! Three members ask, decide, restart and lose their volumes in random order.

use blockraft_types::{Incarnation, NodeId};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::{BootstrapDecider, BootstrapStep, InquiryRound};
use crate::bootstrap::inquiry::{BootstrapInquiryResponse, KnownMember, RunningMember, UninitializedMember};
use crate::bootstrap::plan::ClusterPlan;
use crate::bootstrap::secret::ClusterSecret;
use crate::data_dir::NodeFile;

fn plans() -> [ClusterPlan; 3] {
    let secret = ClusterSecret::generate().expect("made");
    ["a", "b", "c"].map(|name| ClusterPlan::new(name, "a:1,b:1,c:1", secret.clone()).expect("valid"))
}

struct Member<'a> {
    decider: BootstrapDecider<'a>,
    round: InquiryRound,
    formatted: Option<NodeFile>,
}

impl<'a> Member<'a> {
    fn empty(plan: &'a ClusterPlan, volume: u8) -> Self {
        Self {
            decider: BootstrapDecider::new(plan, Incarnation::from_bytes([volume; 16])),
            round: InquiryRound::new(),
            formatted: None,
        }
    }

    fn response(&self) -> BootstrapInquiryResponse {
        let BootstrapDecider { plan, incarnation, .. } = self.decider;
        let Some(file) = &self.formatted else {
            return BootstrapInquiryResponse::Empty(UninitializedMember {
                name: plan.name.clone(),
                incarnation,
                listed: plan.listed(),
                veto: self.decider.veto.clone(),
            });
        };
        let genesis = file.members.clone();
        let members = Vec::new();
        BootstrapInquiryResponse::Running(RunningMember {
            incarnation,
            index: 0,
            is_committed: true,
            next_id: NodeId(4),
            genesis,
            members,
            listed: plan.listed(),
        })
    }
}

/// Returns how many clusters formed, or `None` if one formed although its members' volumes were never all empty.
fn run(plans: &[ClusterPlan; 3], seed: u64, takes_each_round_twice: bool) -> Option<usize> {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut members = [0, 1, 2].map(|index| Member::empty(&plans[usize::from(index)], index));
    let mut were_empty = Vec::new();
    let mut formed = 0;
    for step in 3..150 {
        if members.iter().all(|member| member.formatted.is_none()) {
            were_empty.push(members.iter().map(|member| member.decider.incarnation).collect::<Vec<_>>());
        }
        let own = rng.random_range(0..3);
        let other = rng.random_range(0..3);
        let response = if rng.random_ratio(1, 10) { Err("silent".to_owned()) } else { Ok(members[other].response()) };
        let member = &mut members[own];
        if rng.random_ratio(1, 10) {
            *member = Member::empty(&plans[own], step);
        } else if own != other {
            member.round.entry(plans[other].name.clone()).or_insert(response);
        } else if member.formatted.is_none() && member.round.len() == 2 {
            let round = core::mem::take(&mut member.round);
            if takes_each_round_twice {
                member.decider.decide(&round);
            }
            let BootstrapStep::Format(file, _) = member.decider.decide(&round) else { continue };
            let volumes: Vec<_> = file.members.iter().map(|initial_member| initial_member.incarnation).collect();
            assert_eq!((file.node.0, volumes[own]), (own as u64 + 1, member.decider.incarnation));
            were_empty.contains(&volumes).then_some(())?;
            formed += usize::from(own == 0);
            member.formatted = Some(file);
        }
    }
    Some(formed)
}

#[test]
fn a_cluster_forms_only_from_volumes_that_were_empty_together() {
    let plans = plans();
    let formed: Option<usize> = (0..1_000).map(|seed| run(&plans, seed, false)).sum();
    assert!(formed.is_some_and(|clusters| clusters > 100), "{formed:?}");
    assert!((0..1_000).any(|seed| run(&plans, seed, true).is_none()), "the control decides from a single round");
}

#[test]
fn members_that_disagree_form_nothing_and_say_why() {
    let [a, b, c] = plans();
    let longer = ClusterPlan::new("c", "a:1,b:1,c:1,d:1,e:1", a.secret.clone()).expect("valid");
    for (third, said) in [
        (Member::empty(&longer, 2), "another list"),
        (Member::empty(&b, 2), "b responds"),
        (Member::empty(&c, 1), "a copy"),
    ] {
        let round =
            [("b".to_owned(), Ok(Member::empty(&b, 1).response())), ("c".to_owned(), Ok(third.response()))].into();
        let mut first = Member::empty(&a, 0).decider;
        let steps = [first.decide(&round), first.decide(&round)];
        assert!(matches!(&steps[1], BootstrapStep::AwaitMembers(why) if why.contains(said)), "{steps:?}");
    }
}

#[test]
fn the_veto_of_any_member_prevents_a_bootstrap() {
    let plans = plans();
    for index in 0..3 {
        let mut members = [0, 1, 2].map(|volume| Member::empty(&plans[usize::from(volume)], volume));
        members[index].decider.veto = Some("the cluster exists".to_owned());
        let round = [1, 2].map(|other| (plans[other].name.clone(), Ok(members[other].response()))).into();
        let expected = BootstrapStep::AwaitMembers(format!("{}: the cluster exists", plans[index].name));
        for _ in 0..3 {
            assert_eq!(members[0].decider.decide(&round), expected);
        }
    }
}

#[test]
fn a_newcomer_takes_its_id_only_from_a_committed_configuration() {
    let [plan, ..] = plans();
    let newcomer = Member::empty(&plan, 9).decider;
    let incarnation = newcomer.incarnation;
    let members = vec![KnownMember { node: NodeId(4), incarnation, is_voter: false, address: None }];
    let mut running = RunningMember {
        incarnation,
        index: 7,
        is_committed: false,
        next_id: NodeId(5),
        genesis: Vec::new(),
        members,
        listed: plan.listed(),
    };
    assert_eq!(newcomer.identity_in(&running), None);
    running.is_committed = true;
    assert!(matches!(
        newcomer.identity_in(&running),
        Some(BootstrapStep::Format(NodeFile { node: NodeId(4), joined: Some(_), .. }, _))
    ));
}
