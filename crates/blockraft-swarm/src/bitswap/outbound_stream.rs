//! A stream to a peer, opened on demand.

use core::time::Duration;
use std::io;

use futures::AsyncWriteExt;
use libp2p::Stream;
use tokio::time::timeout;

use crate::bitswap::peer::BitswapPeer;

pub(crate) struct OutboundStream<'a> {
    peer: &'a BitswapPeer,
    stream: Option<Stream>,
}

impl<'a> OutboundStream<'a> {
    pub(crate) const fn to(peer: &'a BitswapPeer) -> Self {
        Self { peer, stream: None }
    }

    /// Sends a frame. Fails if the peer speaks no Bitswap, or has stopped reading.
    pub(crate) async fn send(&mut self, frame: &[u8]) -> io::Result<()> {
        if let Some(stream) = self.stream.take() {
            match self.write(stream, frame).await {
                // The peer may have closed the old stream, so retry on a new one.
                Err(error) if error.kind() != io::ErrorKind::TimedOut => {}
                written => return written,
            }
        }
        let stream = self.peer.open().await.ok_or(io::ErrorKind::NotConnected)?;
        self.write(stream, frame).await
    }

    /// Waits for `next`, and closes the stream if the wait exceeds `IDLE_TIME`. Helia terminates idle streams, and an
    /// open stream would keep the connection alive.
    pub(crate) async fn idle<T>(&mut self, next: impl Future<Output = T>) -> T {
        let mut next = core::pin::pin!(next);
        if let Some(stream) = &mut self.stream {
            if let Ok(next) = timeout(IDLE_TIME, &mut next).await {
                return next;
            }
            let _peer_is_gone = timeout(IDLE_TIME, stream.close()).await;
            self.stream = None;
        }
        next.await
    }

    async fn write(&mut self, mut stream: Stream, mut frame: &[u8]) -> io::Result<()> {
        while !frame.is_empty() {
            let written = timeout(STALL_TIME, stream.write(frame)).await??;
            frame = frame.get(written..).filter(|_| written > 0).ok_or(io::ErrorKind::WriteZero)?;
        }
        timeout(STALL_TIME, stream.flush()).await??;
        self.stream = Some(stream);
        Ok(())
    }
}

const IDLE_TIME: Duration = Duration::from_secs(1);

/// How long a write may make no progress. A slow reader can look stalled, since Yamux reports progress only after half
/// a window.
const STALL_TIME: Duration = Duration::from_secs(60);
