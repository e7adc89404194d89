//! The bounds of each exploration. `size.pick(small, full)` raises a limit for the full size.

use crate::tests::explore::bounds::{Bounds, Budget};
use crate::tests::explore::store::BlockSet;

#[derive(Clone, Copy)]
pub(super) enum Size {
    Small,
    Full,
}

impl Size {
    fn pick<T>(self, small: T, full: T) -> T {
        match self {
            Self::Small => small,
            Self::Full => full,
        }
    }
}

const ONE_BLOCK: Bounds = Bounds::QUIET;
const ONE_STORED_BLOCK: Bounds = Bounds { stored: BlockSet::FIRST, ..ONE_BLOCK };
const ONE_BROUGHT_FILE: Bounds = Bounds { brought: BlockSet::FIRST, ..ONE_BLOCK };
const TWO_BLOCKS: Bounds = Bounds { blocks: BlockSet::BOTH, ..ONE_BLOCK };
const TWO_CIDS: Bounds = Bounds { shares_file: true, stored: BlockSet::FIRST, ..TWO_BLOCKS };
const NONE: Budget = Budget::NONE;

pub(super) fn two_blocks_in_a_table(size: Size) -> Bounds {
    Bounds { budget: Budget { puts: 2, deletes: 1, saves: size.pick(0, 1), restarts: 1, ..NONE }, ..TWO_BLOCKS }
}

pub(super) fn two_blocks_in_memory(size: Size) -> Bounds {
    let budget = Budget { puts: 2, deletes: size.pick(0, 1), saves: 1, restarts: 1, ..NONE };
    Bounds { budget, has_table: false, ..TWO_BLOCKS }
}

pub(super) fn shared_file(size: Size) -> Bounds {
    Bounds {
        budget: Budget { puts: 1, deletes: size.pick(1, 2), saves: size.pick(0, 1), restarts: 1, ..NONE },
        ..TWO_CIDS
    }
}

pub(super) fn failing_store(size: Size) -> Bounds {
    let budget = Budget { puts: size.pick(1, 2), deletes: 1, saves: 1, refusals: 1, failures: 1, ..NONE };
    Bounds { budget, ..ONE_BLOCK }
}

pub(super) fn full_store(size: Size) -> Bounds {
    let budget = Budget { puts: 2, saves: size.pick(1, 2), refusals: 1, restarts: 1, ..NONE };
    Bounds { budget, ..TWO_BLOCKS }
}

pub(super) fn failing_saves(size: Size) -> Bounds {
    let budget = Budget { puts: 1, deletes: 1, refusals: 1, failures: 1, restarts: size.pick(0, 1), ..NONE };
    Bounds { budget, has_table: false, ..ONE_STORED_BLOCK }
}

pub(super) fn damage_and_restarts(size: Size) -> Bounds {
    let budget = Budget { damages: 1, reads: 1, denials: 1, restarts: 2, ..NONE };
    let blocks = size.pick(BlockSet::FIRST, BlockSet::BOTH);
    Bounds { budget, blocks, stored: blocks, ..ONE_BLOCK }
}

pub(super) fn damage_and_deletes(size: Size) -> Bounds {
    let budget = Budget { puts: size.pick(0, 1), deletes: 1, damages: 1, reads: 1, restarts: 1, ..NONE };
    Bounds { budget, ..ONE_STORED_BLOCK }
}

pub(super) fn damaged_shared_file(size: Size) -> Bounds {
    let budget = Budget { damages: 1, reads: 1, refusals: size.pick(0, 1), restarts: 1, ..NONE };
    Bounds { budget, stored: BlockSet::BOTH, ..TWO_CIDS }
}

pub(super) fn denials(size: Size) -> Bounds {
    let budget = Budget { damages: 1, reads: size.pick(1, 2), read_errors: 1, denials: 2, inquiries: 1, ..NONE };
    Bounds { budget, ..ONE_STORED_BLOCK }
}

pub(super) fn adoption_after_a_delete(size: Size) -> Bounds {
    let budget = Budget { deletes: 1, adoptions: 1, reads: size.pick(0, 1), restarts: 1, ..NONE };
    Bounds { budget, ..ONE_STORED_BLOCK }
}

pub(super) fn adoption_of_a_shared_file(size: Size) -> Bounds {
    let budget = Budget { deletes: 1, adoptions: 1, saves: size.pick(0, 1), restarts: 1, ..NONE };
    Bounds { budget, ..TWO_CIDS }
}

pub(super) fn install_in_a_table(size: Size) -> Bounds {
    let budget = Budget { puts: 1, installs: 1, denials: size.pick(0, 1), restarts: 1, ..NONE };
    Bounds { budget, ..TWO_BLOCKS }
}

pub(super) fn install_in_memory(size: Size) -> Bounds {
    let budget = Budget { puts: 1, deletes: size.pick(0, 1), refusals: 1, installs: 1, restarts: 1, ..NONE };
    Bounds { budget, has_table: false, ..ONE_BLOCK }
}

pub(super) fn install_with_a_shared_file(size: Size) -> Bounds {
    Bounds { budget: Budget { puts: 1, installs: 1, restarts: size.pick(1, 2), ..NONE }, ..TWO_CIDS }
}

pub(super) fn full_snapshot(size: Size) -> Bounds {
    let budget = Budget { puts: 1, deletes: 1, installs: size.pick(0, 1), full_snapshots: 1, ..NONE };
    Bounds { budget, ..TWO_CIDS }
}

pub(super) fn untracked_file() -> Bounds {
    Bounds { budget: Budget { puts: 1, installs: 1, untracked_calls: 2, restarts: 1, ..NONE }, ..ONE_BROUGHT_FILE }
}

pub(super) fn unfinished_adoption() -> Bounds {
    let budget = Budget { adoptions: 1, untracked_calls: 2, restarts: 1, ..NONE };
    Bounds { budget, is_adopting: true, ..ONE_BROUGHT_FILE }
}

pub(super) fn joining(size: Size) -> Bounds {
    let budget = Budget { puts: 1, deletes: 1, reads: 1, read_errors: 1, restarts: size.pick(0, 1), ..NONE };
    Bounds { budget, is_joining: true, ..ONE_BROUGHT_FILE }
}

pub(super) fn deletes_without_the_volume(size: Size) -> Bounds {
    let budget = Budget { deletes: 1, reads: size.pick(0, 1), restarts: 2, remounts: 2, ..NONE };
    Bounds { budget, ..ONE_STORED_BLOCK }
}

pub(super) fn puts_without_the_volume(size: Size) -> Bounds {
    let budget = Budget { puts: 1, saves: 1, installs: size.pick(0, 1), restarts: 2, remounts: 2, ..NONE };
    Bounds { budget, ..ONE_BLOCK }
}

pub(super) fn puts_without_the_volume_beside_a_peer(size: Size) -> Bounds {
    let budget = Budget { puts: 1, saves: 1, restarts: size.pick(2, 3), remounts: 2, ..NONE };
    Bounds { budget, has_recognised_peer: true, ..ONE_BLOCK }
}

pub(super) fn denials_without_the_volume(size: Size) -> Bounds {
    let budget = Budget { reads: 1, denials: 1, restarts: size.pick(1, 2), remounts: size.pick(1, 2), ..NONE };
    Bounds { budget, ..ONE_STORED_BLOCK }
}

pub(super) fn put_during_a_read() -> Bounds {
    Bounds { budget: Budget { puts: 1, reads: 1, ..NONE }, ..ONE_BLOCK }
}

pub(super) fn install_after_a_delete() -> Bounds {
    Bounds { budget: Budget { puts: 1, deletes: 1, saves: 1, installs: 1, restarts: 1, ..NONE }, ..ONE_BLOCK }
}

pub(super) fn install_after_a_refused_save() -> Bounds {
    Bounds {
        budget: Budget { deletes: 1, refusals: 1, installs: 1, restarts: 1, ..NONE },
        has_table: false,
        ..ONE_STORED_BLOCK
    }
}

pub(super) fn fetch_of_a_shared_file() -> Bounds {
    Bounds { budget: Budget { puts: 1, adoptions: 1, saves: 1, ..NONE }, shares_file: true, ..TWO_BLOCKS }
}
