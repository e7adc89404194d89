//! Two harnesses: whole replicas without a shell, in virtual time, and whole drivers over the in-process network.

mod bodies;
mod campaign;
mod clock;
pub(crate) mod cluster;
mod contradictions;
mod defaults;
mod flushes;
mod futures;
mod held_appends;
mod in_loop;
mod mutated;
#[cfg(mutations)]
mod mutation_checks;
mod outcomes;
mod preference;
mod quick_entries;
mod ranges;
mod restoring;
mod retention;
mod shell;
mod steps;
mod stopping;
mod trio;
