//! A client against scripted nodes on a paused clock, and against QUIC.

mod bucket;
mod connecting;
mod credentials_dir;
mod duplicates;
mod exports;
mod failover;
mod leader_route;
mod members;
mod outcomes;
mod partial_outcomes;
mod progress;
mod quic;
mod reads;
mod references;
mod scripted;
mod swarm;
mod write_batcher;
