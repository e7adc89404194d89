//! A client that imports and pins DAGs, and collects unpinned blocks.

use blockraft_blocks::{Block, Codec, Multihash};
use blockraft_catalog::{Command, DagCommand, DagLinks, DagNodeId, DagOutcome, Names, Outcome, PinMode};
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::{ImportId, LogIndex};

use crate::client_operation::ClientOperation;
use crate::environment::End;
use crate::oracle::Oracle;
use crate::rng::SeededRng;

/// The state of an importing client, with a single open import at a time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Importer {
    step: Step,
    /// Whether the request under way belongs to the importer.
    is_asking: bool,
    import: Option<ImportId>,
    /// The blocks of the import, with the root last.
    blocks: Vec<Block>,
    /// The links of the root.
    leaves: Vec<DagNodeId>,
    /// How often the current step failed.
    failures: u32,
    /// The pins acknowledged to the client.
    pinned: Vec<DagNodeId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Step {
    #[default]
    Begin,
    /// Puts the block at the given index.
    Put(usize),
    Link,
    Pin,
    End,
    /// Cleans up, once.
    Garden,
}

impl Importer {
    /// Whether the importer needs blocks for a new import.
    pub(crate) fn wants_blocks(&self) -> bool {
        self.step == Step::Begin && self.blocks.is_empty()
    }

    /// Sets the blocks of the next import; the root is new.
    pub(crate) fn bring(&mut self, rng: &mut SeededRng, leaves: Vec<Block>, root: Block) {
        let known = self.pinned.clone();
        let dag_node = |block: &Block| {
            // A pinned root is linked as a root again, so that DAGs get deeper.
            let as_root = known.iter().find(|root| root.multihash == *block.multihash());
            as_root.copied().unwrap_or(DagNodeId { multihash: *block.multihash(), codec: Codec::RAW })
        };
        self.leaves = leaves.iter().map(dag_node).collect();
        if let Some(deeper) = rng.pick(&self.pinned).filter(|_| rng.permille(300)) {
            self.leaves.push(deeper);
        }
        self.blocks = leaves;
        self.blocks.push(root);
    }

    /// The next request. `known` is the name of a block put by any client.
    pub(crate) fn ask(&mut self, rng: &mut SeededRng, oracle: &Oracle, known: Option<Multihash>) -> ClientOperation {
        self.is_asking = true;
        if rng.permille(60) {
            // The client goes away and leaves its import open.
            self.reset();
        }
        if let Some(import) = self.import.filter(|_| rng.permille(100)) {
            return ClientOperation::Command(Command::KeepImport { import });
        }
        match self.step {
            Step::Begin | Step::Garden if self.blocks.is_empty() || rng.permille(500) => {
                self.step = Step::Garden;
                self.garden(rng, oracle, known)
            }
            Step::Begin | Step::Garden => {
                self.step = Step::Begin;
                ClientOperation::Command(Command::OpenImport)
            }
            Step::Put(index) => match self.blocks.get(index) {
                Some(block) => ClientOperation::Put(block.clone(), None),
                None => ClientOperation::Command(Command::Noop),
            },
            Step::Link => {
                let links = DagLinks::new(self.leaves.iter().copied()).unwrap_or_default();
                self.root().map_or(ClientOperation::Command(Command::Noop), |parent| {
                    ClientOperation::Command(Command::Link { parent, links })
                })
            }
            Step::Pin => self.root().map_or(ClientOperation::Command(Command::Noop), |root| {
                ClientOperation::Command(Command::Pin { root, mode: PinMode::Recursive })
            }),
            Step::End => match (self.import, self.root()) {
                (None, _) => ClientOperation::Command(Command::Noop),
                (Some(import), Some(root)) if rng.permille(500) => {
                    let reference = Some(oracle.references.draw(rng, root.multihash));
                    ClientOperation::Dag(DagCommand::Publish { import: Some(import), pin: None, reference })
                }
                (Some(import), _) => ClientOperation::Command(Command::EndImport { import }),
            },
        }
    }

    /// Draws a cleanup: unpin a root, expire an abandoned import, move a reference, or collect a block that may be
    /// unpinned.
    fn garden(&mut self, rng: &mut SeededRng, oracle: &Oracle, known: Option<Multihash>) -> ClientOperation {
        if (self.pinned.len() > PINS_MAX || rng.permille(150))
            && let Some(root) = rng.pick(&self.pinned)
        {
            self.pinned.retain(|pinned| *pinned != root);
            return ClientOperation::Command(Command::Unpin { root, mode: PinMode::Recursive });
        }
        if let Some((import, last_kept)) = oracle.oldest_import().filter(|_| rng.permille(350)) {
            // Some clients saw the import before it was last kept.
            let last_kept = if rng.permille(700) { last_kept } else { import.opened };
            return ClientOperation::Command(Command::ExpireImport { import, last_kept });
        }
        let Some(multihash) = known else { return ClientOperation::Command(Command::Noop) };
        if rng.permille(250) {
            return ClientOperation::Dag(DagCommand::MoveReference(oracle.references.draw(rng, multihash)));
        }
        if rng.permille(200) {
            return ClientOperation::Command(Command::Collect { multihash });
        }
        // Some blocks are too young.
        let before = if rng.permille(700) { LogIndex(u64::MAX) } else { oracle.min_index() };
        let names = Names::new(vec![multihash]).unwrap_or_default();
        ClientOperation::Dag(DagCommand::CollectOlder { names, before })
    }

    fn root(&self) -> Option<DagNodeId> {
        self.blocks.last().map(|block| DagNodeId { multihash: *block.multihash(), codec: Codec::DAG_PB })
    }

    fn reset(&mut self) {
        let pinned = core::mem::take(&mut self.pinned);
        *self = Self { pinned, is_asking: self.is_asking, ..Self::default() };
    }

    /// The open import and its blocks that were put by now: none of them may be collected.
    pub(crate) fn relies_on(&self) -> Option<(ImportId, &[Block])> {
        let put = match self.step {
            Step::Begin | Step::Garden => 0,
            Step::Put(index) => index,
            Step::Link | Step::Pin | Step::End => self.blocks.len(),
        };
        Some((self.import?, self.blocks.get(..put)?))
    }

    /// Notes that the request couldn't be sent.
    pub(crate) const fn stand_by(&mut self) {
        self.is_asking = false;
    }

    /// Takes the end of a request; returns whether the request was the importer's.
    pub(crate) fn hear(&mut self, end: End) -> bool {
        let was_asking = core::mem::take(&mut self.is_asking);
        if was_asking {
            self.go_on(end);
        }
        was_asking
    }

    fn go_on(&mut self, end: End) {
        let outcome = match end {
            End::Written(CompletedWrite { settled, .. }) => Some(settled.outcome),
            _ => None,
        };
        match (self.step, outcome, end) {
            (_, Some(Outcome::ImportKept), _) => {}
            (_, Some(Outcome::ImportExpired), _) if self.step != Step::Garden => self.reset(),
            (Step::Begin, Some(Outcome::ImportOpened), End::Written(CompletedWrite { settled, number, .. })) => {
                self.import = Some(ImportId { opened: settled.position.index, number });
                self.go_to(Step::Put(0));
            }
            (Step::Garden, _, _) => self.go_to(Step::Begin),
            (Step::Put(index), _, End::Responded(_) | End::Written(_)) => {
                let next = if index + 1 < self.blocks.len() { Step::Put(index + 1) } else { Step::Link };
                self.go_to(next);
            }
            (Step::Link, Some(_), _) => self.go_to(Step::Pin),
            (Step::Pin, Some(Outcome::Pinned | Outcome::AlreadyPinned), _) => {
                self.pinned.extend(self.root());
                self.go_to(Step::End);
            }
            (Step::Pin, Some(_), _) => {
                // Another client deleted blocks of the import: they are put again, a few times.
                let failures = self.failures + 1;
                self.go_to(if failures < FAILURES_MAX { Step::Put(0) } else { Step::End });
                self.failures = failures;
            }
            // The import is still open, and another change may succeed.
            (Step::End, _, End::Written(CompletedWrite { dag: Some(DagOutcome::ReferenceDiffers), .. })) => {}
            (Step::End, Some(_), _) => self.reset(),
            _ => {
                self.failures += 1;
                if self.failures > FAILURES_MAX {
                    self.reset();
                }
            }
        }
    }

    fn go_to(&mut self, step: Step) {
        self.step = step;
        self.failures = 0;
    }
}

/// The most pins before the client removes a pin.
const PINS_MAX: usize = 3;

/// How often a step is tried before the import is given up.
const FAILURES_MAX: u32 = 4;
