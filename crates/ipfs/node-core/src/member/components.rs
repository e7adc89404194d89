//! The components of a member without its runtime, built from the content of its disks.
//!
//! The components have no thread, task, clock or socket. `blockraft_node::start` adds those; a simulator runs the same
//! components in virtual time, without a runtime.

use std::sync::Arc;

use blockraft_blocks::BlockStore;
use blockraft_catalog::tiering::is_safe_in_bucket;
use blockraft_catalog::{Catalog, CatalogReader, SessionLimits, SnapshotImporter, Table};
use blockraft_driver::{ReconciledLogState, reconcile};
use blockraft_log::{Anchor, LogState, LogStore};
use blockraft_types::{ChainDigest, GroupId, HardState, LogIndex, LostLogTail, Membership, Position};
use tokio::sync::{mpsc, watch};
use tracing::{info, warn};

use crate::member::applied_feed::AppliedEntrySender;
use crate::member::config::Identity;
use crate::member::decoded::DecodedEntryCache;
use crate::member::gate::DataPlaneAppendGate;
use crate::member::inline_pending::PendingInlineBlocks;
use crate::member::lost_tail;
use crate::member::machine::CatalogMachine;
use crate::member::marker_row::needs_no_payload;
use crate::member::payload::{BlockPayload, MemberPayload};
use crate::member::replay::{InlinedBlockSource, ReferencedBlock, ReplayContext};
use crate::member::start_error::StartError;
use crate::payloads::{
    ExchangeEffect, ExchangeInput, ExchangeStatus, PayloadExchange, ProcessIdentity as ExchangeIdentity,
};

/// The identity, the settings and the disks of a member.
#[derive(Debug)]
pub struct MemberResources<'a> {
    /// The identity of the node.
    pub identity: Identity,
    /// The group of the node.
    pub group: GroupId,
    /// The initial members of the group.
    pub genesis: &'a Membership,
    /// The limits of the data plane.
    pub exchange: crate::payloads::PayloadExchangeConfig,
    /// The log of the node; a missing group is created in it.
    pub log: &'a mut dyn LogStore,
    /// The block store of the node.
    pub blocks: &'a dyn BlockStore,
    /// The table of the catalog.
    pub table: Arc<dyn Table>,
    /// The limits for sessions in the catalogs of the group: [`SessionLimits::FORMAT`] except in tests.
    pub sessions: SessionLimits,
}

/// The components of a member, for the caller to take apart and run.
///
/// The append gate, which keeps an entry out of the log until its payloads are stored, must be installed in a
/// [`Replica`](blockraft_driver::Replica). The replica may run while the state machine applies entries. The caller
/// performs `effects` in order, and passes `machine_inputs` to the gate in order. `P` is the type by which the data
/// plane refers to a block's bytes.
#[derive(Debug)]
pub struct MemberComponents<P = BlockPayload> {
    /// The state of the log.
    pub log: LogState,
    /// The configuration in force at the catalog's position, and the index of its entry.
    pub membership: (LogIndex, Membership),
    /// The sizes of the entry bodies in the log, summed over ranges of entries, each with the index of its last entry.
    /// For [`Replica::found`](blockraft_driver::Replica::found).
    pub log_sizes: Vec<(LogIndex, u64)>,
    /// Imports a received snapshot next to the catalog's current state.
    pub importer: SnapshotImporter<Arc<dyn Table>>,
    /// Applies committed entries.
    pub machine: CatalogMachine<P>,
    /// The gate through which the data plane decides which entries the replica may append.
    pub gate: DataPlaneAppendGate<P>,
    /// Reads the catalog.
    pub rows: CatalogReader<Arc<dyn Table>>,
    /// Inlined blocks that are applied and not yet in the block store.
    pub inline: Arc<PendingInlineBlocks>,
    /// Responds to the data plane's catalog queries, in order with the results of applied entries.
    pub told: Arc<AppliedEntrySender<P>>,
    /// Inputs for the data plane: the results of applied entries, and responses to its catalog queries.
    pub machine_inputs: mpsc::UnboundedReceiver<ExchangeInput<P>>,
    /// Effects that the data plane requests.
    pub effects: mpsc::UnboundedReceiver<ExchangeEffect<P>>,
    /// The status of the data plane, a few ticks old.
    pub exchange_status: watch::Receiver<ExchangeStatus>,
    /// The blocks that log entries reference by hash without containing their bytes. If the block store lacks one, that
    /// is damage, and the block is repaired by its hash.
    pub named: Vec<ReferencedBlock>,
    /// Whether blocks of the catalog may be missing from the block store: the lost tail of the log may have held the
    /// only copy of inlined blocks. A node ignores this, since it searches for missing blocks at every start.
    pub is_in_doubt: bool,
}

impl MemberComponents {
    /// As [`build_for`](Self::build_for), for a data plane with blocks that were all hashed on this node.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn build(resources: MemberResources<'_>) -> Result<Self, StartError> {
        Self::build_for(resources).await
    }
}

impl<P: MemberPayload> MemberComponents<P> {
    /// Builds the components. Reads the whole log, so that no block that it references can be reclaimed, and checks
    /// that log and catalog match.
    ///
    /// Waits only for the block store.
    ///
    /// # Errors
    /// See [`StartError`].
    pub async fn build_for(resources: MemberResources<'_>) -> Result<Self, StartError> {
        let MemberResources { identity, group, genesis, exchange: config, log, blocks, table, sessions } = resources;
        let genesis_chain = ChainDigest::genesis(identity.cluster, group, genesis);
        let remains = load_or_begin(log, group, genesis_chain)?;
        let mut catalog = Catalog::open(table, group, genesis_chain).map_err(StartError::Catalog)?;
        catalog.limit_sessions(sessions);
        let rows = catalog.reader();
        let applied = catalog.state().position.index;
        let anchor = Anchor { position: catalog.state().position, chain: catalog.state().chain };
        lost_tail::examine(identity.node, &remains, &catalog, genesis)?;
        // Save the inlined blocks first: if the log is reset below, the dropped entries may hold their only copy.
        let mut rescued = Vec::new();
        if let Some(LostLogTail { term, index }) = remains.lost_tail {
            warn!(last = %remains.last.position, lost = index.0, term = term.0, "recovering_lost_tail");
            let store = InlinedBlockSource { reader: log.reader(), group, blocks };
            rescued = store.inlined(&remains, applied).await.map_err(|source| StartError::ReadLog { group, source })?;
        }
        // Raft refuses to start with a log that ends before the applied position. Reconcile such a log only if the
        // cause is known: an installed snapshot, or a lost log tail.
        let may_be_behind = catalog.is_installed() || remains.lost_tail.is_some();
        if may_be_behind && reconcile(log, group, anchor).map_err(StartError::Reconcile)? == ReconciledLogState::Reset {
            info!(applied = %anchor.position, "log_begins_after_catalog");
        } else {
            rescued.clear();
        }
        let state = load_or_begin(log, group, genesis_chain)?;
        let importer = catalog.importer();

        let inline = Arc::new(PendingInlineBlocks::new(usize::try_from(config.inline_bytes_max).unwrap_or(usize::MAX)));
        let Identity { node, incarnation, boot, .. } = identity;
        let mut exchange = PayloadExchange::new(ExchangeIdentity { node, incarnation, boot }, config)
            .map_err(StartError::ExchangeConfig)?;
        let membership = catalog.membership().cloned().unwrap_or_else(|| (LogIndex::ZERO, genesis.clone()));
        if membership.1.is_removed(node) {
            return Err(StartError::Removed { node, index: membership.0 });
        }
        let in_force = state.memberships.last().map_or(&membership.1, |(_, newest)| newest);
        exchange.step(ExchangeInput::Membership { membership: in_force.clone() });
        exchange.leave_out_payloads(needs_no_payload, is_safe_in_bucket);
        if let Some(lost) = state.lost_tail.filter(|lost| !lost.is_recovered_by(state.last.position.term)) {
            exchange.await_lost_tail(lost);
        }
        exchange.step(ExchangeInput::Compacted { through: state.anchor.position.index });
        let replay = ReplayContext {
            exchange: &mut exchange,
            inline: &inline,
            log: InlinedBlockSource { reader: log.reader(), group, blocks },
        };
        let found =
            replay.run(&state, (applied, rescued)).await.map_err(|source| StartError::ReadLog { group, source })?;

        let (effect_sender, effects) = mpsc::unbounded_channel();
        let (told, machine_inputs) = AppliedEntrySender::new();
        let told = Arc::new(told);
        let (status_in, exchange_status) = watch::channel(exchange.status());
        let bodies = Arc::new(DecodedEntryCache::default());
        let machine = CatalogMachine::new(catalog, Arc::clone(&inline), Arc::clone(&told), Arc::clone(&bodies));
        let gate = DataPlaneAppendGate::new(exchange, applied, Arc::clone(&inline), effect_sender, status_in, bodies);
        Ok(Self {
            log: state,
            membership,
            importer,
            machine,
            gate,
            rows,
            inline,
            told,
            machine_inputs,
            effects,
            exchange_status,
            log_sizes: found.sizes,
            named: found.beside,
            is_in_doubt: remains.lost_tail.is_some(),
        })
    }
}

fn load_or_begin(log: &mut dyn LogStore, group: GroupId, genesis: ChainDigest) -> Result<LogState, StartError> {
    let beginning = Anchor { position: Position::ZERO, chain: genesis };
    let state = log.load(group).map_err(|source| StartError::LoadLog { group, source })?;
    let Some(state) = state else {
        log.create_group(group, beginning).map_err(|source| StartError::CreateLog { group, source })?;
        return Ok(LogState::empty(HardState::default(), beginning));
    };
    if state.anchor.position == Position::ZERO && state.anchor != beginning {
        return Err(StartError::ForeignLog { found: state.anchor.chain, expected: genesis });
    }
    Ok(state)
}
