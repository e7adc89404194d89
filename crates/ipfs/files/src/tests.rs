mod adding;
mod cars;
#[cfg(unix)]
mod directories;
mod hostile;
mod memory_budget;
#[cfg(unix)]
mod metadata;
mod mutable;
mod mutated;
mod reads;
mod second_runs;
mod spilling;
mod store;
mod threads;
