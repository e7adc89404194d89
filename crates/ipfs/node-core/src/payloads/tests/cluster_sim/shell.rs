//! The shell of a simulated node: performs effects and reports the results.

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;
use rand::RngExt;

use super::SimulatedCluster;
use super::event::{Event, What};
use super::node::{Catalog, index_of};
use crate::payloads::input::{PeerReadOutcome, PushOutcome, StoreFailure};
use crate::payloads::message::ExchangeMessage;
use crate::payloads::{BlockDescriptor, BulkTransferHeader, ExchangeEffect, ExchangeInput, PutId};

impl SimulatedCluster {
    pub(super) fn step(&mut self, node: usize, input: ExchangeInput<BlockDescriptor>) -> Result<(), String> {
        self.life(node).exchange.step(input);
        self.perform(node)
    }

    pub(super) fn perform(&mut self, node: usize) -> Result<(), String> {
        let boot = self.nodes[node].boot;
        for effect in self.life(node).exchange.take_effects() {
            let what = match effect {
                ExchangeEffect::Store { payload, .. } => What::Store(payload),
                ExchangeEffect::Stat { name } => What::Stat(name),
                ExchangeEffect::Delete { name } => What::Delete(name),
                ExchangeEffect::ListStore { after, limit } => What::List(after, limit),
                ExchangeEffect::CheckRows { ticket, names } => What::Rows(ticket, names),
                ExchangeEffect::Serve { to, serve, ticket, name } => {
                    What::Serve { to: index_of(to), serve, ticket, name }
                }
                ExchangeEffect::Send { to, message } => {
                    self.check_message(node, &message)?;
                    if matches!(message, ExchangeMessage::Receipt(receipt) if receipt.verdict != crate::payloads::message::PayloadPushResult::Durable)
                    {
                        self.coverage.refused_pushes += 1;
                    }
                    self.send(node, index_of(to), |from, link| What::Message { from, link, message });
                    continue;
                }
                ExchangeEffect::Push { to, ticket, payload } => {
                    let header = BulkTransferHeader::Push { ticket, name: payload.name };
                    self.send(node, index_of(to), |from, link| What::Bulk { from, link, header, payload });
                    continue;
                }
                ExchangeEffect::PutReady { op, holders } => {
                    if holders.len() * 2 <= self.nodes.len() {
                        return Err(format!("{op:?} is ready with the holders {holders:?}"));
                    }
                    self.put_ready(node, op)?;
                    continue;
                }
                ExchangeEffect::PutFailed { op, .. } => {
                    self.coverage.puts_failed += 1;
                    self.life(node).puts.remove(&op);
                    continue;
                }
                ExchangeEffect::ProposalReady { ticket } => {
                    if let Some(names) = self.life(node).proposals.remove(&ticket) {
                        self.enter_later(node, ticket, names);
                    }
                    continue;
                }
                ExchangeEffect::ProposalRefused { ticket, .. } => {
                    self.life(node).proposals.remove(&ticket);
                    continue;
                }
                ExchangeEffect::OpenExport { export } => What::OpenExport(export),
                ExchangeEffect::SendChunk { to, export, remote, after, rows_max, .. } => {
                    What::SendChunk { to: index_of(to), export, remote, after, rows_max }
                }
                ExchangeEffect::CloseExport { export } => {
                    self.life(node).exports.remove(&export);
                    continue;
                }
                ExchangeEffect::ImportChunk { chunk } => What::Import(chunk),
                ExchangeEffect::SealImport { manifest } => What::Seal(manifest),
                ExchangeEffect::SnapshotComplete { manifest } => What::Complete(manifest),
                ExchangeEffect::ClearImport => What::ClearImport,
                ExchangeEffect::SnapshotStuck { name, position } => {
                    return Err(format!(
                        "nobody has {name} of the snapshot at {position}, although nothing is ever lost"
                    ));
                }
                ExchangeEffect::GateMoved
                | ExchangeEffect::InlineStored { .. }
                | ExchangeEffect::Repaired { .. }
                | ExchangeEffect::RepairFailed { .. } => continue,
            };
            self.pending.push(Event { node, boot, what });
        }
        Ok(())
    }

    fn put_ready(&mut self, node: usize, op: PutId) -> Result<(), String> {
        let Some((named, _)) = self.life(node).puts.get(&op).copied() else { return Ok(()) };
        if self.life(node).believes_leader {
            return self.forwarded(node, named, None);
        }
        if let Some(leader) = self.leader.filter(|leader| self.linked(node, *leader)) {
            let boot = self.nodes[leader].boot;
            self.pending.push(Event { node: leader, boot, what: What::Forward { from: node, named } });
        }
        Ok(())
    }

    pub(super) fn send(&mut self, from: usize, to: usize, what: impl FnOnce(usize, u64) -> What) {
        if let Some(link) = self.links.get(&(from.min(to), from.max(to))).copied() {
            let boot = self.nodes[to].boot;
            self.pending.push(Event { node: to, boot, what: what(from, link) });
        }
    }

    pub(super) fn perform_one(&mut self) -> Result<(), String> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let chosen = self.rng.random_range(0..self.pending.len());
        let Event { node, boot, what } = self.pending.swap_remove(chosen);
        if self.nodes[node].life.is_none() || self.nodes[node].boot != boot {
            return Ok(());
        }
        match what {
            What::Store(named) => {
                let result = if self.unlucky(0.02) { Err(StoreFailure::Full) } else { Ok(()) };
                if result.is_ok() {
                    self.nodes[node].store.insert(named.name, named.length);
                }
                self.step(node, ExchangeInput::Stored { name: named.name, result })
            }
            What::Stat(name) => {
                let length = self.nodes[node].store.get(&name).copied();
                self.step(node, ExchangeInput::Statted { name, length })
            }
            What::Delete(name) => {
                self.nodes[node].store.remove(&name);
                self.step(node, ExchangeInput::Removed { name, result: Ok(()) })
            }
            What::List(after, limit) => {
                let listed = |(name, length): (&Multihash, &u32)| BlockDescriptor { name: *name, length: *length };
                let rest = self.nodes[node].store.iter().filter(|(name, _)| after.is_none_or(|after| **name > after));
                let entries: Vec<BlockDescriptor> = rest.map(listed).take(limit).collect();
                let next = (entries.len() == limit).then(|| entries.last().map(|named| named.name)).flatten();
                self.step(node, ExchangeInput::StoreListed { entries, next })
            }
            What::Rows(ticket, names) => {
                let Catalog { rows, beside, .. } = &self.life(node).catalog;
                let is_named = |name: &Multihash| rows.contains_key(name) || beside.contains_key(name);
                let absent = names.into_iter().filter(|name| !is_named(name)).collect();
                self.step(node, ExchangeInput::RowsChecked { ticket, absent })
            }
            What::Serve { to, serve, ticket, name } => {
                let held = self.nodes[node].store.get(&name).map(|length| BlockDescriptor { name, length: *length });
                let outcome = if held.is_some() { PeerReadOutcome::Sent } else { PeerReadOutcome::Absent };
                if let Some(payload) = held.filter(|_| !self.unlucky(0.1)) {
                    let header = BulkTransferHeader::Fetched { ticket, name };
                    self.send(node, to, |from, link| What::Bulk { from, link, header, payload });
                }
                self.step(node, ExchangeInput::Served { ticket: serve, outcome })
            }
            What::Synced(log) => {
                self.nodes[node].write_log(&log);
                let position = self.nodes[node].log.last_position();
                self.step(node, ExchangeInput::Persisted { position })?;
                self.commit_and_apply()
            }
            What::Compact(through) => {
                self.nodes[node].log.compact(through);
                self.life(node).log.compact(through);
                self.step(node, ExchangeInput::Compacted { through: LogIndex(through as u64) })
            }
            What::Message { from, link, message } => {
                if !self.is_link(from, node, link) || self.unlucky(0.04) {
                    return Ok(());
                }
                let from = self.nodes[from].id;
                self.step(node, ExchangeInput::Message { from, message })
            }
            What::Bulk { from, link, header, payload } => self.deliver(node, (from, link), header, payload),
            What::OpenExport(export) => self.open_export(node, export),
            What::SendChunk { to, export, remote, after, rows_max } => {
                self.send_chunk(node, to, (export, remote), after, rows_max)
            }
            What::Chunk { from, link, export, chunk } => {
                if !self.is_link(from, node, link) || self.unlucky(0.1) {
                    return Ok(());
                }
                let from = self.nodes[from].id;
                self.step(node, ExchangeInput::ChunkArrived { from, export, chunk })
            }
            What::Import(chunk) => self.import(node, &chunk),
            What::Seal(manifest) => self.seal(node, &manifest),
            What::Complete(manifest) => self.complete(node, &manifest),
            What::ClearImport => {
                let had = !core::mem::take(&mut self.life(node).catalog.beside).is_empty();
                if had { self.step(node, ExchangeInput::ImportCleared) } else { Ok(()) }
            }
            What::Reset(index) => {
                self.reset_log(node, index);
                Ok(())
            }
            What::Forward { from, named } => self.forwarded(node, named, Some(from)),
            What::Lead(term, leader) => self.lead(node, term, leader),
            What::Enter(ticket, names) => self.enter(node, ticket, names),
        }
    }

    fn deliver(
        &mut self,
        node: usize,
        (from, link): (usize, u64),
        header: BulkTransferHeader,
        payload: BlockDescriptor,
    ) -> Result<(), String> {
        if !self.is_link(from, node, link) {
            return Ok(());
        }
        let is_lost = self.unlucky(0.05);
        if let BulkTransferHeader::Push { ticket, .. } = header {
            let outcome = if is_lost { PushOutcome::Failed } else { PushOutcome::Sent };
            let to = self.nodes[node].id;
            self.step(from, ExchangeInput::PushEnded { to, ticket, outcome })?;
        }
        if is_lost {
            return Ok(());
        }
        self.coverage.fetched += u64::from(matches!(header, BulkTransferHeader::Fetched { .. }));
        let from = self.nodes[from].id;
        self.step(node, ExchangeInput::Arrived { from, header, payload })
    }
}
