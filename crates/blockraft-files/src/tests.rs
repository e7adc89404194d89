mod adding;
mod cars;
#[cfg(unix)]
mod folders;
mod hostile;
#[cfg(unix)]
mod metadata;
mod reads;
mod store;
mod threads;
