//! The catalog as the driver's state machine.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_catalog::applied::PayloadChange;
use blockraft_catalog::{
    AnyCommand, AnyOutcome, AppliedEntry, Catalog, CatalogFlusher, Command, OpenImports, Outcome, PinStepLimits,
    RecordedOutcome, Request, Sessions, Table,
};
use blockraft_driver::state_machine::{ApplyError, BackgroundFlush, FlushError, SnapshotInstallError, StateMachine};
use blockraft_log::Anchor;
use blockraft_types::{Entry, LogIndex};

use crate::member::applied_feed::AppliedEntrySender;
use crate::member::decoded::{DecodedEntryBody, DecodedEntryCache};
use crate::member::inline_pending::PendingInlineBlocks;
use crate::member::payload::{BlockPayload, MemberPayload};
use crate::payloads::ExchangeInput;

/// The catalog, owned by the driver.
///
/// [`apply`](StateMachine::apply) waits while too many inlined blocks are on their way to the block store. A caller
/// with a single thread checks [`PendingInlineBlocks::has_space`] first.
#[derive(Debug)]
pub struct CatalogMachine<P = BlockPayload> {
    catalog: Catalog<Arc<dyn Table>>,
    flusher: CatalogFlusher<Arc<dyn Table>>,
    inline: Arc<PendingInlineBlocks>,
    feed: Arc<AppliedEntrySender<P>>,
    bodies: Arc<DecodedEntryCache>,
    observer: Option<Arc<dyn StateMachineObserver<P>>>,
}

/// Lets a simulator check each change of a state machine, before any client learns of it.
pub trait StateMachineObserver<P>: core::fmt::Debug + Send + Sync {
    /// Called after `machine` has applied `entries`.
    fn applied(&self, machine: &CatalogMachine<P>, entries: &[Entry], outputs: &[Vec<AnyOutcome>]);

    /// Called after `machine` has installed a snapshot.
    fn installed(&self, machine: &CatalogMachine<P>);
}

impl<P> CatalogMachine<P> {
    pub(crate) fn new(
        catalog: Catalog<Arc<dyn Table>>,
        inline: Arc<PendingInlineBlocks>,
        feed: Arc<AppliedEntrySender<P>>,
        bodies: Arc<DecodedEntryCache>,
    ) -> Self {
        let flusher = catalog.flusher();
        Self { catalog, flusher, inline, feed, bodies, observer: None }
    }

    /// The cache of decoded bodies.
    ///
    /// A received body is decoded in the cache before its entry is applied.
    #[must_use]
    pub fn bodies(&self) -> Arc<DecodedEntryCache> {
        Arc::clone(&self.bodies)
    }

    /// The sessions of clients after the last applied entry.
    #[must_use]
    pub const fn sessions(&self) -> &Sessions {
        self.catalog.sessions()
    }

    /// The open imports after the last applied entry.
    #[must_use]
    pub const fn imports(&self) -> &OpenImports {
        self.catalog.imports()
    }

    /// As [`Catalog::limit_steps`], for simulations: all members need the same limits from the first entry on.
    pub fn limit_steps(&mut self, limits: PinStepLimits) {
        self.catalog.limit_steps(limits);
    }

    /// Reports every later change to `observer`.
    pub fn observe(&mut self, observer: Arc<dyn StateMachineObserver<P>>) {
        self.observer = Some(observer);
    }

    fn anchor(&self) -> Anchor {
        let state = self.catalog.state();
        Anchor { position: state.position, chain: state.chain }
    }

    /// Makes the entries' inlined blocks readable. Runs before the catalog applies the entries, because a reader that
    /// finds a block in the catalog must also find its bytes.
    fn hold_inlined(&self, entries: &[Entry], bodies: &[Arc<DecodedEntryBody>]) {
        self.inline.wait_for_space();
        for (entry, body) in entries.iter().zip(bodies) {
            for block in body.inlined() {
                self.inline.add(entry.head.position.index, block);
            }
        }
    }
}

impl<P: MemberPayload> StateMachine for CatalogMachine<P> {
    type Output = Vec<AnyOutcome>;

    fn applied(&self) -> Anchor {
        self.anchor()
    }

    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<Vec<AnyOutcome>>, ApplyError> {
        let bodies: Vec<Arc<DecodedEntryBody>> = entries.iter().map(|entry| self.bodies.take(entry)).collect();
        self.hold_inlined(entries, &bodies);
        let catalog = &mut self.catalog;
        let applied = self.feed.in_order(|| {
            let mut decoded = bodies.iter();
            let requests = |_: &Entry| decoded.next().and_then(|body| body.requests()).map(<[Request]>::to_vec);
            let applied = catalog.apply(entries, requests);
            let inputs = applied.iter().flatten().zip(&bodies).flat_map(|(applied, body)| inputs_of(applied, body));
            let inputs = inputs.collect();
            (applied, inputs)
        });
        let applied = applied.map_err(|source| ApplyError {
            index: entries.first().map_or(LogIndex::ZERO, |entry| entry.head.position.index),
            source: Box::new(source),
        })?;
        let outputs: Vec<_> = applied.into_iter().map(|applied| applied.outcomes).collect();
        self.observer.iter().for_each(|observer| observer.applied(self, entries, &outputs));
        Ok(outputs)
    }

    fn install(&mut self, anchor: Anchor) -> Result<(), SnapshotInstallError> {
        let installed = self.catalog.install(anchor.position, anchor.chain);
        installed.map_err(|source| SnapshotInstallError { index: anchor.position.index, source: Box::new(source) })?;
        self.observer.iter().for_each(|observer| observer.installed(self));
        Ok(())
    }

    fn flush(&mut self) -> Result<Anchor, FlushError> {
        self.flusher.flush().map_err(|source| FlushError { source: Box::new(source) })?;
        // The current position is the flushed one: this state machine is the only writer, so no entry was applied
        // during the flush.
        Ok(self.anchor())
    }

    fn background_flush(&self) -> Option<BackgroundFlush> {
        let flusher = self.flusher.clone();
        let anchor = self.anchor();
        Some(Box::new(move || {
            flusher.flush().map(|_| anchor).map_err(|source| FlushError { source: Box::new(source) })
        }))
    }
}

/// Builds the data plane's inputs for an applied entry: the blocks that it inlined, put and deleted.
fn inputs_of<P: MemberPayload>(applied: &AppliedEntry, body: &DecodedEntryBody) -> Vec<ExchangeInput<P>> {
    let index = applied.position.index;
    let mut created: Vec<Multihash> = Vec::new();
    let mut deleted: Vec<Multihash> = Vec::new();
    for effect in &applied.effects {
        match effect {
            PayloadChange::Live { multihash, .. } => {
                deleted.retain(|other| other != multihash);
                created.push(*multihash);
            }
            PayloadChange::Dead { multihash, .. } => {
                created.retain(|other| other != multihash);
                deleted.push(*multihash);
            }
        }
    }
    // Also report to the data plane the blocks that a put found already present, but only if the outcome has this
    // entry's position. A retried put returns the outcome of its first attempt, and the block may have been deleted
    // since.
    let found = AnyOutcome::Basic(RecordedOutcome { outcome: Outcome::AlreadyPresent, position: applied.position });
    let requests = body.requests().unwrap_or_default().iter().zip(&applied.outcomes);
    created.extend(requests.filter(|(_, outcome)| **outcome == found).filter_map(
        |(request, _)| match &request.command {
            AnyCommand::Basic(Command::Put { multihash, .. }) if !deleted.contains(multihash) => Some(*multihash),
            _ => None,
        },
    ));
    let inlined = body.inlined().iter().filter_map(|block| P::try_from(block.clone()).ok());
    let inlined = inlined.map(|payload| ExchangeInput::InlineApplied { index, payload });
    inlined.chain([ExchangeInput::Applied { index, created, deleted }]).collect()
}

#[cfg(test)]
mod tests;
