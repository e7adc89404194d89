//! A client against scripted nodes on a paused clock, and against QUIC.

mod bucket;
mod connecting;
mod duplicates;
mod exports;
mod failover;
mod credentials_dir;
mod write_batcher;
mod leader_route;
mod members;
mod outcomes;
mod progress;
mod quic;
mod reads;
mod references;
mod scripted;
mod partial_outcomes;
mod swarm;
