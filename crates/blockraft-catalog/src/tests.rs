//! Tests of the catalog, one file per part.

mod apply;
mod audit;
mod batch;
mod cold;
mod cold_random;
mod collection;
mod collection_random;
mod dag;
mod durability;
mod golden;
mod golden_gradual;
mod gradual;
mod gradual_costs;
mod gradual_random;
mod gradual_snapshot;
mod history;
mod imports;
mod model;
mod model_dag;
mod outcome_list;
mod readers;
mod references;
mod requests;
mod roots;
mod sessions;
mod sharing;
mod sharing_random;
mod snapshot;
#[cfg(seeded_bugs)]
mod teeth;
mod versions;
mod wide;
