//! The measured duration of an election: the members' response times, and the time that the local disk needs to persist
//! a vote.
//!
//! An election timeout shorter than an election elects no leader, however many campaigns follow. So the timeouts follow
//! the measurements, with the configured timeouts as minimum.

use alloc::collections::{BTreeMap, VecDeque};
use core::cmp::Reverse;

use blockraft_types::message::CampaignId;
use blockraft_types::{NodeId, PersistBatchNumber};

use crate::config::Config;
use crate::decaying_estimate::DecayingEstimate;
use crate::quorum::VoterSet;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ElectionTiming {
    /// The upper limit of a sample, so that one pause doesn't inflate the estimates for too long. Zero turns measuring
    /// off.
    ticks_max: u32,
    writes: DecayingEstimate,
    /// The timed batch, and the ticks since it was handed out to the disk.
    write: Option<(PersistBatchNumber, u32)>,
    /// The latest campaigns, and the ticks since votes were requested: responses may arrive during a later campaign.
    campaigns: VecDeque<(CampaignId, u32)>,
    response_times: BTreeMap<NodeId, DecayingEstimate>,
    /// Ticks since the estimates last decayed.
    unfaded_ticks: u32,
}

impl ElectionTiming {
    pub(crate) fn new(config: &Config) -> Self {
        Self { ticks_max: config.measured_ticks_max(), ..Self::default() }
    }

    /// Counts a tick. Returns whether the estimates decayed. They decay with time because a follower gets few samples,
    /// and a slow member may have become fast.
    pub(crate) fn tick(&mut self) -> bool {
        let timed =
            self.write.iter_mut().map(|(_, ticks)| ticks).chain(self.campaigns.iter_mut().map(|(_, ticks)| ticks));
        timed.for_each(|ticks| *ticks = (*ticks + 1).min(self.ticks_max));
        if self.ticks_max == 0 {
            return false;
        }
        self.unfaded_ticks += 1;
        if self.unfaded_ticks < self.ticks_max {
            return false;
        }
        self.unfaded_ticks = 0;
        self.response_times.values_mut().chain([&mut self.writes]).for_each(DecayingEstimate::decay);
        true
    }

    /// Whether the estimates decayed with the last tick.
    pub(crate) const fn has_just_decayed(&self) -> bool {
        self.ticks_max > 0 && self.unfaded_ticks == 0
    }

    /// How long `from` takes to respond. After a campaign, that includes the sync of its vote.
    pub(crate) fn response_time_of(&self, from: NodeId) -> DecayingEstimate {
        self.response_times.get(&from).copied().unwrap_or_default()
    }

    /// A batch was handed out to the disk.
    pub(crate) fn issued(&mut self, number: PersistBatchNumber) {
        if self.ticks_max > 0 {
            self.write.get_or_insert((number, 0));
        }
    }

    /// Batches up to `number` are durable.
    pub(crate) fn persisted(&mut self, number: PersistBatchNumber) {
        if let Some((_, ticks)) = self.write.take_if(|(timed, _)| *timed <= number) {
            self.writes.observe(ticks);
        }
    }

    /// Votes were requested from the members.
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

    /// Records that `from` took `ticks` to respond.
    pub(crate) fn on_response(&mut self, from: NodeId, ticks: u32) {
        if self.ticks_max > 0 {
            self.response_times.entry(from).or_default().observe(ticks.min(self.ticks_max));
        }
    }

    /// Forgets the estimates of former voters, and of members that didn't respond to a campaign and may be down.
    pub(crate) fn forget(&mut self, is_gone: impl Fn(NodeId) -> bool) {
        self.response_times.retain(|node, _| !is_gone(*node));
    }

    /// The ticks after which a batch counts as late. This allows for some batches taking two syncs and others one.
    pub(crate) const fn late_write_ticks(&self) -> u32 {
        self.writes.ticks().saturating_mul(5) / 2
    }

    /// The duration of an election in ticks: until a majority has responded, and at least as long as the local disk
    /// needs for a vote.
    pub(crate) fn election_ticks(&self, own: NodeId, voter_set: VoterSet<'_>) -> u32 {
        // Where no member is slower than the disk, the majority doesn't matter.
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

/// Longer than any response time.
const UNKNOWN: u32 = u32::MAX;

/// The number of campaigns whose responses are timed.
const CAMPAIGNS_MAX: usize = 8;

#[cfg(test)]
mod tests;
