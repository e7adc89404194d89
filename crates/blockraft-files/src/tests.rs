mod adding;
mod cars;
#[cfg(unix)]
mod folders;
mod hostile;
mod reads;
mod store;
mod threads;
