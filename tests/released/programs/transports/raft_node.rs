use std::{io, sync::Arc};

use blockraft_raft::{App, Builder};
use blockraft_transport::{Binding, Peer, Transport};

fn over<A: App, T: Transport>(builder: Builder<A>, bind: fn(Peer, &str) -> io::Result<Arc<T>>) -> Builder<A> {
    builder.transport(async move |binding: Binding| bind(binding.peer(), binding.address().as_str()))
}
