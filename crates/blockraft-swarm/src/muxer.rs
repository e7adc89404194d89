//! Yamux as a libp2p muxer, with a limit on the total receive window of a connection.
//!
//! A hostile connection can make Yamux buffer 80 MiB beyond the limits on messages: 256 streams of 256 KiB, and the
//! windows' growth.

use core::convert::Infallible;
use core::future::{Ready, ready};
use core::pin::Pin;
use core::task::{Context, Poll};
use std::collections::VecDeque;

use futures::{AsyncRead, AsyncWrite};
use libp2p::core::UpgradeInfo;
use libp2p::core::muxing::{StreamMuxer, StreamMuxerEvent};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade};
use yamux::{Config, Connection, ConnectionError, DEFAULT_CREDIT, Mode, Stream};

#[derive(Clone, Copy, Debug)]
pub(crate) struct Yamux;

pub(crate) struct YamuxMuxer<C> {
    connection: Connection<C>,
    /// The inbound streams that libp2p hasn't accepted yet.
    inbound: VecDeque<Stream>,
}

impl UpgradeInfo for Yamux {
    type Info = &'static str;
    type InfoIter = [&'static str; 1];

    fn protocol_info(&self) -> Self::InfoIter {
        ["/yamux/1.0.0"]
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> InboundConnectionUpgrade<C> for Yamux {
    type Output = YamuxMuxer<C>;
    type Error = Infallible;
    type Future = Ready<Result<YamuxMuxer<C>, Infallible>>;

    fn upgrade_inbound(self, socket: C, _: &'static str) -> Self::Future {
        ready(Ok(YamuxMuxer::new(socket, Mode::Server)))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> OutboundConnectionUpgrade<C> for Yamux {
    type Output = YamuxMuxer<C>;
    type Error = Infallible;
    type Future = Ready<Result<YamuxMuxer<C>, Infallible>>;

    fn upgrade_outbound(self, socket: C, _: &'static str) -> Self::Future {
        ready(Ok(YamuxMuxer::new(socket, Mode::Client)))
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> YamuxMuxer<C> {
    fn new(socket: C, mode: Mode) -> Self {
        let mut config = Config::default();
        config.set_max_num_streams(STREAMS_MAX).set_split_send_size(FRAME_BYTES);
        config.set_max_connection_receive_window(Some(STREAMS_MAX * DEFAULT_CREDIT as usize + GROWTH_BYTES_MAX));
        Self { connection: Connection::new(socket, config, mode), inbound: VecDeque::new() }
    }

    /// Drives the connection's I/O, and queues new inbound streams. Yamux reads and writes only inside
    /// `poll_next_inbound`.
    fn drive(&mut self, context: &mut Context<'_>) -> Result<(), ConnectionError> {
        while let Poll::Ready(stream) = self.connection.poll_next_inbound(context) {
            let stream = stream.ok_or(ConnectionError::Closed)??;
            if self.inbound.len() >= STREAMS_MAX {
                return Err(ConnectionError::TooManyStreams);
            }
            self.inbound.push_back(stream);
        }
        Ok(())
    }
}

impl<C: AsyncRead + AsyncWrite + Unpin> StreamMuxer for YamuxMuxer<C> {
    type Substream = Stream;
    type Error = ConnectionError;

    /// Returns a queued inbound stream. It needn't register a waker, because the same task has already done so in
    /// [`poll`](Self::poll).
    fn poll_inbound(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<Stream, ConnectionError>> {
        self.get_mut().inbound.pop_front().map_or(Poll::Pending, |stream| Poll::Ready(Ok(stream)))
    }

    fn poll_outbound(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<Stream, ConnectionError>> {
        self.get_mut().connection.poll_new_outbound(context)
    }

    fn poll_close(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), ConnectionError>> {
        self.get_mut().connection.poll_close(context)
    }

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<StreamMuxerEvent, ConnectionError>> {
        self.get_mut().drive(context)?;
        Poll::Pending
    }
}

/// The maximum number of streams per connection; exceeding it closes the connection. Kubo opens a stream for each
/// response, so the limit must exceed the number of blocks requested from a peer at once, plus the DHT's 32 streams.
const STREAMS_MAX: usize = 256;

/// The maximum number of bytes by which the receive windows of a connection's streams may grow in total, beyond the
/// initial 256 KiB of each stream.
const GROWTH_BYTES_MAX: usize = 16 << 20;

/// The maximum payload size of a Yamux frame, chosen so that a frame and its header fit into one Noise message.
const FRAME_BYTES: usize = 62 << 10;
