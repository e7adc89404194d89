//! The measured duration of an election: the members' response times, and the time that the local disk needs to persist
//! a vote.
//!
//! If the election timeout is shorter than an election takes, no leader is ever elected. So the timeouts adapt to the
//! measurements, with the configured timeouts as the minimum.

use alloc::collections::{BTreeMap, VecDeque};
use core::cmp::Reverse;

use blockraft_types::message::CampaignId;
use blockraft_types::{NodeId, PersistBatchNumber};

use crate::config::Config;
use crate::decaying_estimate::DecayingEstimate;
use crate::quorum::VoterSet;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ElectionTiming {
    /// The maximum value of a latency sample, in ticks, so that one pause doesn't inflate the estimates for too long.
    /// Zero turns measuring off.
    ticks_max: u32,
    writes: DecayingEstimate,
    /// The persist batch whose write latency is being measured, and the ticks since it was given to the driver.
    write: Option<(PersistBatchNumber, u32)>,
    /// Recent campaigns, each with the ticks since its vote requests were sent. Several are kept because a response may
    /// arrive during a later campaign.
    campaigns: VecDeque<(CampaignId, u32)>,
    response_times: BTreeMap<NodeId, DecayingEstimate>,
    /// The number of ticks since the latency estimates last decayed.
    undecayed_ticks: u32,
}

impl ElectionTiming {
    pub(crate) fn new(config: &Config) -> Self {
        Self { ticks_max: config.measured_ticks_max(), ..Self::default() }
    }

    /// Advances the measurements by one tick, and returns whether the estimates decayed. They decay over time because a
    /// follower gets few samples, and a slow member may have become fast.
    pub(crate) fn tick(&mut self) -> bool {
        let timed =
            self.write.iter_mut().map(|(_, ticks)| ticks).chain(self.campaigns.iter_mut().map(|(_, ticks)| ticks));
        timed.for_each(|ticks| *ticks = (*ticks + 1).min(self.ticks_max));
        if self.ticks_max == 0 {
            return false;
        }
        self.undecayed_ticks += 1;
        if self.undecayed_ticks < self.ticks_max {
            return false;
        }
        self.undecayed_ticks = 0;
        self.response_times.values_mut().chain([&mut self.writes]).for_each(DecayingEstimate::decay);
        true
    }

    /// Whether the latency estimates decayed at the most recent tick.
    pub(crate) const fn has_just_decayed(&self) -> bool {
        self.ticks_max > 0 && self.undecayed_ticks == 0
    }

    /// Returns the estimated response time of `from`. For a vote request, that includes the time to sync the vote to
    /// disk.
    pub(crate) fn response_time_of(&self, from: NodeId) -> DecayingEstimate {
        self.response_times.get(&from).copied().unwrap_or_default()
    }

    /// Starts measuring the write latency of batch `number`, unless another batch is being measured.
    pub(crate) fn issued(&mut self, number: PersistBatchNumber) {
        if self.ticks_max > 0 {
            self.write.get_or_insert((number, 0));
        }
    }

    /// Records that all batches up to `number` are durable, which completes the latency sample if the measured batch is
    /// among them.
    pub(crate) fn persisted(&mut self, number: PersistBatchNumber) {
        if let Some((_, ticks)) = self.write.take_if(|(timed, _)| *timed <= number) {
            self.writes.observe(ticks);
        }
    }

    /// Starts measuring response times for `campaign`, whose vote requests were just sent.
    pub(crate) fn asked(&mut self, campaign: CampaignId) {
        if self.ticks_max == 0 {
            return;
        }
        if self.campaigns.len() == CAMPAIGNS_MAX {
            self.campaigns.pop_front();
        }
        self.campaigns.push_back((campaign, 0));
    }

    /// Records that `from` responded to a campaign, possibly an earlier one.
    pub(crate) fn voted(&mut self, from: NodeId, campaign: CampaignId) {
        if let Some(&(_, ticks)) = self.campaigns.iter().find(|(asked, _)| *asked == campaign) {
            self.on_response(from, ticks);
        }
    }

    /// Records a sample of the response time of the member `from`, in ticks.
    pub(crate) fn on_response(&mut self, from: NodeId, ticks: u32) {
        if self.ticks_max > 0 {
            self.response_times.entry(from).or_default().observe(ticks.min(self.ticks_max));
        }
    }

    /// Discards the response time estimates of former voters, and of members that didn't respond to a campaign and may
    /// be down.
    pub(crate) fn forget(&mut self, is_gone: impl Fn(NodeId) -> bool) {
        self.response_times.retain(|node, _| !is_gone(*node));
    }

    /// Returns the ticks after which a persist batch is overdue: 2.5 times the estimated write latency, since some
    /// batches need two syncs and others one.
    pub(crate) const fn late_write_ticks(&self) -> u32 {
        self.writes.ticks().saturating_mul(5) / 2
    }

    /// The duration of an election in ticks: until a majority has responded, and at least as long as the local disk
    /// needs for a vote.
    pub(crate) fn election_ticks(&self, own: NodeId, voter_set: VoterSet<'_>) -> u32 {
        // Fast path: if no member responds more slowly than the local disk writes, the disk time is the result.
        if self.response_times.values().all(|estimate| estimate.ticks() <= self.writes.ticks()) {
            return self.writes.ticks();
        }
        let response_time = |node| match self.response_times.get(&node) {
            _ if node == own => Reverse(0),
            Some(estimate) => Reverse(estimate.ticks()),
            None => Reverse(UNKNOWN),
        };
        let majority = voter_set.reached(response_time).map(|Reverse(ticks)| ticks).filter(|ticks| *ticks != UNKNOWN);
        majority.unwrap_or(0).max(self.writes.ticks())
    }
}

/// The placeholder for a response time that hasn't been measured. It sorts after every real one.
const UNKNOWN: u32 = u32::MAX;

/// The maximum number of recent campaigns for which vote response times are still measured.
const CAMPAIGNS_MAX: usize = 8;

#[cfg(test)]
mod tests;
