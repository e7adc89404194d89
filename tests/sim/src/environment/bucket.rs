//! The bucket's server: requests travel, fail and land, and every landed write is checked.

use blockraft_catalog::AnyOutcome;
use blockraft_objects::{ErrorKind, ObjectError};
use blockraft_types::Entry;
use bytes::Bytes;
use tokio::sync::oneshot::Sender;

use crate::bucket::model::BucketModel;
use crate::bucket::objects::{Objects, WRONG_PUT_BIT, WRONG_READ_BIT, flipped, is_pack, is_probe};
use crate::bucket::parameters::BucketParameters;
use crate::bucket::takeover::TakeoverCluster;
use crate::call::{Author, Flight, ObjectRequest, Reply, Verb, Wake};
use crate::coverage::{Coverage, CoveragePoint};
use crate::environment::{Bucket, Environment};
use crate::event_queue::EventKind;
use crate::invariant::{Invariant, Verdict, demand};
use crate::node_index::genesis;
use crate::rng::SeededRng;
use crate::time::Time;

impl Environment {
    /// Gives the run a bucket and its operator, before any node starts.
    pub(crate) fn add_bucket(&mut self, bucket_parameters: BucketParameters, rng: SeededRng) {
        let model = BucketModel::new(&genesis(self.parameters.nodes), self.parameters.sessions, self.steps);
        let objects = Objects::default();
        let down_until = Time::default();
        self.bucket = Some(Bucket { bucket_parameters, rng, objects, model, heir: None, down_until });
        self.after(bucket_parameters.attach_at, 0, None, EventKind::Visit);
    }

    /// Sends a request of the life `boot` of a node.
    pub(crate) fn request(&mut self, (node, boot): (usize, u64), request: ObjectRequest, response: Sender<Reply>) {
        let author = if self.forked() == Some(node) { Author::Fork } else { Author::Group };
        let Some(bucket) = &mut self.bucket else { return };
        let delay = bucket.travel();
        let is_late = request.verb.writes() && bucket.rng.permille(bucket.bucket_parameters.faults.late_writes);
        if !is_late && bucket.down_until <= self.now {
            let flight = Flight { request, author, response: Some(response) };
            return self.after(delay, node, Some(boot), EventKind::Land(Box::new(flight)));
        }
        if is_late {
            let late = delay + bucket.rng.between(0, LATE_MICROS_MAX);
            self.after(late, node, Some(boot), EventKind::Land(Box::new(Flight { request, author, response: None })));
        }
        self.after(delay, node, Some(boot), EventKind::Wake(Wake(response, Err(unavailable()))));
    }

    /// Carries a request out, and sends the response.
    pub(crate) fn land(&mut self, node: usize, boot: Option<u64>, Flight { request, author, response }: Flight) {
        let Self { bucket: Some(bucket), coverage, trace, now, .. } = self else { return };
        let late = if response.is_none() { ", late" } else { "" };
        trace.say(*now, format_args!("node {} {} {}{late}", node + 1, request.verb.name(), request.key));
        let (reply, verdict) = match &request.verb {
            Verb::Get(range) => {
                let read = bucket.objects.read(&request.key, range.clone());
                (read.map(|bytes| (bucket.garble(&request.key, range.start, bytes), Vec::new())), Ok(()))
            }
            Verb::List => (Ok((Bytes::new(), bucket.objects.list(&request.key))), Ok(())),
            Verb::Put(bytes) => (Ok(Default::default()), bucket.put(&request.key, bytes, author, coverage)),
            Verb::Delete => (Ok(Default::default()), bucket.delete(&request.key, author, coverage)),
        };
        let is_lost = bucket.rng.permille(bucket.bucket_parameters.faults.lost_responses);
        let delay = bucket.travel();
        let reply = if is_lost { Err(unavailable()) } else { reply };
        match response {
            Some(response) => self.after(delay, node, boot, EventKind::Wake(Wake(response, reply))),
            None => self.meet(CoveragePoint::WriteLandedLate),
        }
        self.check(verdict);
    }

    /// Lets another cluster take over the group's prefix, or gives the prefix back.
    pub(crate) fn change_holder(&mut self) {
        let Self { bucket: Some(Bucket { objects, model, heir, .. }), coverage, trace, now, .. } = self else { return };
        let verdict = match heir.take() {
            Some(heir) => heir.leave(objects),
            None => {
                model.audit(objects).map_or(Ok(None), |audit| TakeoverCluster::restore(&audit)).and_then(|restored| {
                    let Some(restored) = restored else { return Ok(()) };
                    coverage.meet(CoveragePoint::TakenOver);
                    if restored.layers > 1 {
                        coverage.meet(CoveragePoint::TakenOverFromIncrement);
                    }
                    heir.insert(restored).arrive(objects)
                })
            }
        };
        trace.say(*now, format_args!("the folder is the {}", if heir.is_some() { "heir's" } else { "group's" }));
        self.check(verdict);
    }

    /// Checks an entry that a member has applied, after the oracle has.
    pub(crate) fn check_cold_entry(&mut self, node: usize, entry: &Entry, outcomes: &[AnyOutcome]) {
        let index = entry.head.position.index;
        let is_alone = self.is_alone();
        let Some(Bucket { model, objects, .. }) = self.bucket.as_mut().filter(|_| !is_alone) else { return };
        let is_new = model.rows.state().position.index < index;
        let verdict = if is_new { model.apply(entry, (&self.oracle, objects), &mut self.coverage) } else { Ok(()) };
        let verdict = verdict.and_then(|()| model.check_outcomes(node, index, outcomes));
        self.check(verdict);
    }
}

impl Bucket {
    /// An extra wait, which is mostly zero.
    pub(crate) fn hitch(&mut self) -> u64 {
        if self.rng.permille(self.bucket_parameters.faults.delays) { self.rng.between(0, HITCH_MICROS_MAX) } else { 0 }
    }

    fn travel(&mut self) -> u64 {
        self.bucket_parameters.latency.draw(&mut self.rng) + self.hitch()
    }

    fn garble(&mut self, key: &str, offset: u64, bytes: Bytes) -> Bytes {
        // Reads from inside a pack are rare, because the nodes cache blocks.
        let often = self.bucket_parameters.faults.wrong_reads * if offset == 0 { 1 } else { 6 };
        if self.rng.permille(often) && self.objects.misread(key) {
            return flipped(&bytes, self.rng.below(bytes.len() as u64) as usize, WRONG_READ_BIT);
        }
        bytes
    }

    fn put(&mut self, key: &str, bytes: &Bytes, author: Author, coverage: &mut Coverage) -> Verdict {
        // The operator attaches a bucket only after giving the new cluster up.
        if let Some(heir) = self.heir.take_if(|_| key.ends_with("/cluster")) {
            heir.leave(&mut self.objects)?;
        }
        // No writer could notice a wrong put over an object that it has read back.
        let is_wrong = self.rng.permille(self.bucket_parameters.faults.wrong_puts) && !self.objects.was_put(key);
        let at = if is_wrong { self.rng.below(bytes.len() as u64) as usize } else { usize::MAX };
        if author == Author::Fork && key.contains("/manifests/") {
            coverage.meet(CoveragePoint::ForkWrote);
        }
        self.objects.put(key, (bytes, flipped(bytes, at, WRONG_PUT_BIT)), author)?;
        self.model
            .audit(&self.objects)
            .filter(|_| key.contains("/manifests/"))
            .map_or(Ok(()), |it| it.check_checkpoints())
    }

    fn delete(&mut self, key: &str, author: Author, coverage: &mut Coverage) -> Verdict {
        if let Some(heir) = self.heir.as_ref().filter(|_| author == Author::Group) {
            heir.check_delete(key, &self.objects, &self.model.rows)?;
        }
        let Some(object) = self.objects.delete(key).filter(|_| !is_probe(key)) else { return Ok(()) };
        demand(object.author == Author::Group || author == Author::Fork, Invariant::HistoriesKeepApart, || {
            format!("the group deletes {key}, which a node wrote after its forced recovery")
        })?;
        let Some(audit) = self.model.audit(&self.objects).filter(|_| !key.contains("/indexes/")) else { return Ok(()) };
        if is_pack(key) {
            if !audit.has_record(key) {
                coverage.meet(CoveragePoint::OrphanSwept);
            }
            audit.check_locations()?;
        }
        audit.check_checkpoints()
    }
}

fn unavailable() -> ObjectError {
    ObjectError::new(ErrorKind::Unavailable, "no answer")
}

/// The longest time between a failed write and its landing.
const LATE_MICROS_MAX: u64 = 3_000_000;

const HITCH_MICROS_MAX: u64 = 600_000;
