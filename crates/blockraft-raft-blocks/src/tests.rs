mod members;
mod state;
