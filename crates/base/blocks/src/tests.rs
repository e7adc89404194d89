mod cid;
mod convert;
mod fault;
mod memory;
mod multihash;
mod mutated;
mod suite;
