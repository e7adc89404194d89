//! Tests of the state machines, alone and in groups. All but those on directories run in virtual time.

mod adoptions;
mod blockstores;
mod broken_stores;
mod calls;
mod catch_ups;
mod cids;
mod costs;
mod decoding;
mod directories;
mod faults;
mod flushes;
mod formats;
mod full_stores;
mod group;
mod hanging_stores;
mod holders;
#[cfg(seeded_bugs)]
mod injected_bugs;
mod large_blocks;
mod lists;
mod members;
mod multihashes;
mod mutated;
mod own_state;
mod ownership;
mod read_errors;
mod removals;
mod repairs;
mod restarts;
mod returning_volumes;
mod state;
mod store;
mod wrappers;
