//! Checks the service that a group provided under a workload.
//!
//! | offered load | must hold |
//! |---|---|
//! | half the capacity | no call fails, and the leader stays |
//! | twice the capacity | 0.8 of the capacity completes, under 1 % of the calls end as `Unknown`, and no member of the fastest quorum starves |
//! | either | after the leader stops, writes resume within two request timeouts |

use crate::error::ErrorKind;
use crate::tests::service::run::{MEASURED_TIMEOUTS, Period, Record, SETTLING_TIMEOUTS};
use crate::tests::service::workload::{Load, Member, TASK_PERIOD, TIMER_STEP, Workload};

#[derive(Debug, Default)]
pub(super) struct Verdict {
    pub(super) violations: Vec<(Violation, String)>,
    pub(super) exemptions: Vec<Exemption>,
    /// The exemptions without which the run would have failed.
    pub(super) needed: Vec<Exemption>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Violation {
    FailedCall,
    Election,
    LowThroughput,
    UnknownOutcomes,
    Starvation,
    LongOutage,
}

/// The kinds of workload that are exempt from a part of a row. Only the parameters decide, never the outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Exemption {
    /// A burst, a leader's task and a call of each writer together take longer than the timeout. If they coincide, a
    /// call is too late under any rule, so calls may fail at half load. The leader must still stay.
    LongWait,
    /// A member outside the fastest quorum can't apply half the capacity in time, or is still catching up after the
    /// overload. Replies are computed locally, so only a rule that slowed down the quorum could save that member's
    /// calls. They may fail, and if it leads, it may hand over. The estimate leaves a tenth of the member's time and a
    /// quarter of the timeout as margins. The calls at all other members must succeed.
    SlowMember,
    /// One call of each writer and a leader's task take more than half the timeout, so the second row's throughput and
    /// unknown outcomes aren't checked. Nor is starvation, if they take more than the whole timeout.
    ///
    /// This is a limit of our rule, in which each writer may always have one call under way. A rule that made the
    /// writers take turns could serve some of these workloads.
    LongRound,
    /// The fastest quorum is offered less than its capacity. The other members fall behind at that rate and can't
    /// compute their replies under any rule, so only 0.8 of the load at that quorum must complete.
    LoadAtSlowMembers,
    /// The leader has a task, and enough other members for a quorum apply as fast as it does. Under overload they have no
    /// idle time in which it could make up for its task, so it falls ever further behind, like any member outside the
    /// fastest quorum. Its own calls may starve.
    OutpacedLeader,
    /// A member that falls behind under overload writes or leads. It keeps sending while its replies should still come in
    /// time, and as the leader it hands over once. Either can make one batch late, which is more than 1 % of a period
    /// with few calls. So up to 3 % may end as `Unknown`.
    ///
    /// This is a limit of our rule. Refusing earlier at such a member would avoid most of it, and fail more of its calls
    /// at half load.
    LaggingMember,
    /// The only writer gets bursts that are further apart than a command may wait in its queue, which is a quarter of the
    /// timeout. The queue is then empty for a part of each gap, so only 0.65 of the capacity must complete.
    ///
    /// This is a limit of our rule. Keeping commands longer would make more of them end as `Unknown`.
    LongGap,
    /// A group of one or two has no majority without its leader, so the third row doesn't apply.
    NoMajorityLeft,
}

pub(super) fn check(workload: &Workload, record: &Record) -> Verdict {
    let mut verdict = Verdict::default();
    for period in &record.periods {
        match period.load {
            Load::Half => verdict.check_half_load(workload, period),
            Load::Double => verdict.check_overload(workload, period),
        }
    }
    match record.outage {
        Some(outage) => verdict.require(outage <= 2.0 * workload.timeout, Violation::LongOutage, format!("{outage} s")),
        None => verdict.exemptions.push(Exemption::NoMajorityLeft),
    }
    verdict
}

impl Verdict {
    fn check_half_load(&mut self, workload: &Workload, period: &Period) {
        let offered = workload.offered(Load::Half);
        let wait_at = |member: &Member| {
            let per_command = member.per_command.max(workload.pacemaker().per_command);
            let burst = workload.burst_period.unwrap_or(0.0) * offered * per_command;
            burst + workload.leader_task + workload.round() * per_command / workload.pacemaker().per_command
        };
        let keeps_up = |index: usize| {
            let member = &workload.members[index];
            let applies = (offered / workload.mean_call_size()).min(JOINED_APPLIES / workload.timeout);
            let busy = offered * member.per_command + applies * (member.fixed + TIMER_STEP);
            let blocked = workload.leader_task / (TASK_PERIOD * workload.timeout);
            let overload = if workload.loads[0] == Load::Double { SETTLING_TIMEOUTS + MEASURED_TIMEOUTS } else { 0.0 };
            let backlog = overload * (member.per_command / workload.pacemaker().per_command - 1.0);
            let spare = workload.pause / workload.timeout + SETTLING_TIMEOUTS * (0.9 - busy - blocked);
            // The gap after a call may be half the mean. Each short gap then adds this to the wait of the next call.
            let pile_up = (busy - 0.5).max(0.0) * workload.largest_call() / offered;
            let wait = wait_at(member) + SHORT_GAPS * pile_up;
            // A slow leader also waits for the commands that have arrived during its task.
            let wait = wait + if index == period.leader { busy * workload.leader_task } else { 0.0 };
            let has_time = busy + blocked < 0.9 && backlog < spare && wait <= 0.75 * workload.timeout;
            let is_spare = index == period.leader && workload.is_outpaced_as_leader(member);
            workload.is_in_fastest_quorum(member) && !is_spare || has_time
        };
        let may_hand_over = !keeps_up(period.leader);
        self.require(period.elections == 0 || may_hand_over, Violation::Election, period.elections.to_string());
        let mut failed = Vec::from_iter(period.calls.iter().filter(|call| call.result.is_err()));
        if !(0..workload.members.len()).all(keeps_up) {
            let is_needed = failed.iter().any(|call| !keeps_up(call.member)) || may_hand_over && period.elections > 0;
            self.exempt(Exemption::SlowMember, is_needed);
            failed.retain(|call| keeps_up(call.member));
        }
        if workload.timeout < wait_at(&workload.pacemaker()) {
            return self.exempt(Exemption::LongWait, !failed.is_empty());
        }
        let text = format!("{} of {}, first {:?}", failed.len(), period.calls.len(), failed.first());
        self.require(failed.is_empty(), Violation::FailedCall, text);
    }

    fn check_overload(&mut self, workload: &Workload, period: &Period) {
        let before = self.violations.len();
        self.check_overload_row(workload, period);
        let round = workload.round() + workload.leader_task;
        if round > workload.timeout / 2.0 {
            let is_excused = |(violation, _): &mut (Violation, String)| {
                *violation != Violation::Starvation || round > workload.timeout
            };
            let excused = self.violations.extract_if(before.., is_excused).count();
            self.exempt(Exemption::LongRound, excused > 0);
        }
    }

    fn check_overload_row(&mut self, workload: &Workload, period: &Period) {
        let capacity = workload.capacity() * period.seconds;
        let mut at_quorum = 0.0;
        for (index, member) in workload.members.iter().enumerate().filter(|(_, at)| workload.is_in_fastest_quorum(at)) {
            let calls = || period.calls.iter().filter(|call| call.member == index);
            let offered = calls().map(|call| call.commands).sum::<usize>() as f64;
            let completed = calls().filter(|call| call.result.is_ok()).map(|call| call.commands).sum::<usize>() as f64;
            let fair = offered.min(capacity / workload.writers());
            let text = format!("member {index} completed {completed}, and its fair share is {fair:.0}");
            let is_served = fair / 4.0 <= completed;
            if index == period.leader && offered > 0.0 && workload.is_outpaced_as_leader(member) {
                self.exempt(Exemption::OutpacedLeader, !is_served);
            } else {
                self.require(is_served, Violation::Starvation, text);
            }
            at_quorum += offered;
        }
        let completed: usize = period.calls.iter().filter(|call| call.result.is_ok()).map(|call| call.commands).sum();
        if at_quorum < capacity {
            self.exempt(Exemption::LoadAtSlowMembers, (completed as f64) < 0.8 * capacity);
        }
        let possible = capacity.min(at_quorum);
        let text = format!("{completed} of {possible:.0} commands");
        let mut share_min = 0.8;
        if workload.writers() < 2.0 && workload.burst_period.is_some_and(|gap| gap > workload.timeout / 4.0) {
            self.exempt(Exemption::LongGap, (completed as f64) < share_min * possible);
            share_min = 0.65;
        }
        self.require(share_min * possible <= completed as f64, Violation::LowThroughput, text);
        let unknown = Vec::from_iter(period.calls.iter().filter(|call| call.result == Err(ErrorKind::Unknown)));
        let leader = &workload.members[period.leader];
        let mut active = workload.members.iter().filter(|member| member.share > 0.0).chain([leader]);
        let mut percent_max = 1;
        if workload.is_outpaced_as_leader(leader) || active.any(|member| !workload.is_in_fastest_quorum(member)) {
            self.exempt(Exemption::LaggingMember, period.calls.len() <= 100 * unknown.len());
            percent_max = 3;
        }
        let text = format!("{} of {}, first {:?}", unknown.len(), period.calls.len(), unknown.first());
        let text =
            format!("{text}; member {} led at first, and {} elections followed", period.leader, period.elections);
        self.require(100 * unknown.len() < percent_max * period.calls.len(), Violation::UnknownOutcomes, text);
    }

    fn exempt(&mut self, exemption: Exemption, is_needed: bool) {
        self.exemptions.push(exemption);
        self.needed.extend(is_needed.then_some(exemption));
    }

    fn require(&mut self, holds: bool, violation: Violation, details: String) {
        if !holds {
            self.violations.push((violation, details));
        }
    }
}

/// The applies in a timeout at a member that is behind. It joins commits for up to a quarter of the timeout, and such an
/// apply is at least half full on average.
const JOINED_APPLIES: f64 = 8.0;

/// Short gaps between large calls that may follow each other in a period.
const SHORT_GAPS: f64 = 3.0;
