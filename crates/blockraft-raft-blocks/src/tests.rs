//! Tests of the state machines, alone and in groups. All but those on directories run in virtual time.

mod cids;
mod costs;
mod directories;
mod faults;
mod formats;
mod group;
#[cfg(seeded_bugs)]
mod injected_bugs;
mod members;
mod mutated;
mod repairs;
mod restarts;
mod state;
mod store;
