mod members;
mod mutated;
mod state;
