//! Cancels the writing or reading of a snapshot that is no longer needed.

use std::io::{self, BufRead, Read, Write};

use crate::snapshot::Snapshot;

/// A stream that fails once `is_wanted` returns false. The function gets the size of each write, and zero for a read.
pub(crate) struct CancellableStream<S, F> {
    pub(crate) stream: S,
    pub(crate) is_wanted: F,
}

pub(crate) fn cancellable(snapshot: Snapshot, is_wanted: impl Fn(usize) -> bool + Send + 'static) -> Snapshot {
    Snapshot::of_bytes(move |stream| {
        let mut out = CancellableStream { stream, is_wanted };
        // Check for cancellation once more: the application may have ignored a write error, which would leave a gap in
        // the snapshot.
        snapshot.write_to(&mut out).and_then(|()| out.check(0))
    })
}

impl<S, F: Fn(usize) -> bool> CancellableStream<S, F> {
    fn check(&self, bytes: usize) -> io::Result<()> {
        if (self.is_wanted)(bytes) { Ok(()) } else { Err(io::Error::other("the snapshot was cancelled")) }
    }
}

impl<S: Write, F: Fn(usize) -> bool> Write for CancellableStream<S, F> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self.stream.write(bytes)?;
        self.check(written).map(|()| written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

impl<S: Read, F: Fn(usize) -> bool> Read for CancellableStream<S, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.check(0)?;
        self.stream.read(buffer)
    }
}

impl<S: BufRead, F: Fn(usize) -> bool> BufRead for CancellableStream<S, F> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        self.check(0)?;
        self.stream.fill_buf()
    }

    fn consume(&mut self, bytes: usize) {
        self.stream.consume(bytes);
    }
}
