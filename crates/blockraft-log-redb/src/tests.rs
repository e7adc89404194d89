mod crashes;
mod damage;
mod directories;
mod disk;
mod mutated;
mod sample;
