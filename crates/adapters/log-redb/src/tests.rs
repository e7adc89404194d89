mod crashes;
mod damage;
mod directories;
mod disk;
mod mutated;
mod pieces;
mod sample;
mod space;
