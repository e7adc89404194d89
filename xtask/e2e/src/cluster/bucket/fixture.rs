//! A cluster with a bucket, and all that the stages of a run share.

use std::ops::RangeFrom;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use xtask::live::members::Members;
use xtask::live::{number_format, wait};

use crate::cluster::bucket::check::{BucketControl, Check};
use crate::cluster::bucket::data::Data;
use crate::cluster::bucket::disk_usage::Peak;
use crate::cluster::rng::SeededRng;
use crate::proxy::Proxy;
use crate::s3::objects::{Listing, Objects};
use crate::s3::tenant::give_keys;

pub(crate) struct BucketFixture<'a> {
    pub(crate) members: &'a mut Members,
    pub(crate) data: Data,
    /// Between the nodes and the server.
    pub(crate) proxy: &'a Proxy,
    /// Straight at the server.
    pub(crate) objects: Objects,
    pub(crate) rng: SeededRng,
    /// The numbers of blocks that were never put.
    pub(crate) fresh: RangeFrom<u64>,
    pub(crate) local_bytes: u64,
    pub(crate) control: Option<BucketControl>,
    pub(crate) peaks: Vec<Peak>,
    pub(crate) begun: Instant,
}

impl BucketFixture<'_> {
    /// The settings of all nodes. Only commands make checkpoints within a run, apart from the first.
    pub(crate) fn settings(&self) -> String {
        let delay = if self.control == Some(BucketControl::LateRemoval) { 86_400 } else { REMOVAL_SECONDS };
        let mut text = format!(
            "bucket_pack_delay_seconds = 2\nbucket_removal_delay_seconds = {delay}\n\
             bucket_checkpoint_interval_seconds = 86400\n"
        );
        if self.control != Some(BucketControl::NoBound) {
            text.push_str(&format!("local_bytes = {}\n", self.local_bytes));
        }
        text
    }

    /// Starts a node for the first time.
    pub(crate) fn launch(&mut self, index: usize) -> Result<()> {
        give_keys(&self.members.data(index), self.proxy.address())?;
        self.peaks.push(Peak::watch(self.members.data(index).join(SEGMENTS)));
        self.members.start(index)
    }

    /// Ends a stage: prints the figures, and fails if a node has ended or was over the limit.
    pub(crate) fn passed(&mut self, figures: &str) -> Result<()> {
        println!("{:>10}  {figures}", number_format::time(self.begun.elapsed()));
        let fallen = self.members.fallen();
        ensure!(fallen.is_empty(), "{}", fallen.join("; "));
        match (1..).zip(&self.peaks).find(|(_, peak)| self.local_bytes < peak.bytes()) {
            Some((node, peak)) => {
                let [held, bound] = [peak.bytes(), self.local_bytes].map(number_format::count);
                Err(anyhow!("node {node} held {held} bytes, with a bound of {bound}").context(Check::DiskUsage))
            }
            None => Ok(()),
        }
    }

    /// Waits until the cluster's prefix has stayed the same for longer than the delay of removal.
    pub(crate) fn rest(&self) -> Result<Listing> {
        self.data.tenant.drain()?;
        let dir = self.data.tenant.prefix()?;
        let end = Instant::now() + REST_TIME_MAX;
        let mut listing = self.objects.list(&dir)?;
        loop {
            wait::pause(Duration::from_secs(REMOVAL_SECONDS + 4));
            let later = self.objects.list(&dir)?;
            if later == listing {
                return Ok(listing);
            }
            ensure!(Instant::now() < end, "the cluster goes on changing its folder without writes");
            listing = later;
        }
    }
}

/// `12 MiB`.
pub(crate) fn mib(bytes: u64) -> String {
    format!("{} MiB", number_format::count(bytes >> 20))
}

/// How long a cluster may take to elect a leader, or a node to catch up.
pub(crate) const LEVEL_TIME_MAX: Duration = Duration::from_secs(180);

/// The directory of the segments in a data directory.
const SEGMENTS: &str = "blocks";
const REMOVAL_SECONDS: u64 = 2;
const REST_TIME_MAX: Duration = Duration::from_secs(300);
