//! The client's side of WebSocket, on a connected socket.
//!
//! libp2p's transport limits the message size only for the connections that it accepts: a dialled peer could claim 256
//! MiB with one header.
//!
//! Redirects aren't followed. With `/wss`, `/tls/ws` or `/tls/sni/NAME/ws`, the certificate must come from a CA on the
//! built-in Mozilla list.

use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::io;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, IntoAsyncRead};
use futures::{AsyncRead, AsyncWrite, FutureExt, StreamExt, TryStreamExt};
use futures_rustls::TlsConnector;
use rustls::{ClientConfig, RootCertStore};
use soketto::connection::{Builder, Error, Mode};
use soketto::handshake::{Client, ServerResponse};

use crate::address::WebSocket;
use crate::dial_failure::DialFailure;
use crate::transport::socket::{Socket, checked};

pub(super) fn connector(roots: RootCertStore) -> Result<TlsConnector, rustls::Error> {
    #[expect(deprecated, reason = "the IPFS node uses ring, although it has no post-quantum key exchange")]
    let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let config = builder.with_safe_default_protocol_versions()?.with_root_certificates(roots).with_no_client_auth();
    Ok(Arc::new(config).into())
}

/// Performs the WebSocket client handshake on `socket`, over TLS if `server` requires it. Redirects aren't followed.
pub(super) async fn open(
    mut socket: Box<dyn Socket>,
    server: WebSocket,
    tls: TlsConnector,
) -> Result<Box<dyn Socket>, DialFailure> {
    if let Some(name) = server.tls_name {
        socket = Box::new(tls.connect(name, socket).await.map_err(|_| DialFailure::Tls)?);
    }
    let read_ahead = {
        let mut length = 0;
        let bounded = checked(&mut socket, move |bytes| {
            length += bytes.len();
            length <= RESPONSE_BYTES_MAX
        });
        let mut client = Client::new(bounded, &server.authority, "/");
        let Ok(ServerResponse::Accepted { .. }) = client.handshake().await else { return Err(DialFailure::WebSocket) };
        client.take_buffer()
    };
    let mut builder = Builder::new(socket, Mode::Client);
    builder.set_buffer(read_ahead);
    builder.set_max_frame_size(MESSAGE_BYTES_MAX);
    builder.set_max_message_size(MESSAGE_BYTES_MAX);
    let (sender, receiver) = builder.finish();
    let incoming = stream::try_unfold(receiver, |mut receiver| async move {
        let mut message = Vec::new();
        match receiver.receive_data(&mut message).await {
            Ok(_) => Ok(Some((message, receiver))),
            Err(Error::Closed) => Ok(None),
            Err(error) => Err(io::Error::other(error)),
        }
    });
    Ok(Box::new(WebSocketStream { incoming: incoming.boxed().into_async_read(), idle: Some(sender), sending: None }))
}

/// A byte stream over WebSocket, which sends each write as one message. The sender is in `idle` or `sending`, or in
/// neither after an error or a close.
struct WebSocketStream {
    incoming: IntoAsyncRead<BoxStream<'static, io::Result<Vec<u8>>>>,
    idle: Option<WebSocketSender>,
    sending: Option<BoxFuture<'static, Result<Option<WebSocketSender>, Error>>>,
}

type WebSocketSender = soketto::Sender<Box<dyn Socket>>;

impl AsyncRead for WebSocketStream {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &mut [u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.incoming).poll_read(context, bytes)
    }
}

impl AsyncWrite for WebSocketStream {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.as_mut().poll_flush(context))?;
        let mut sender = self.idle.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let message = bytes.to_vec();
        self.sending = Some(Box::pin(async move {
            sender.send_binary_mut(message).await?;
            sender.flush().await?;
            Ok(Some(sender))
        }));
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(sending) = &mut self.sending {
            let sent = ready!(sending.poll_unpin(context));
            self.sending = None;
            self.idle = sent.map_err(io::Error::other)?;
        }
        Poll::Ready(Ok(()))
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.as_mut().poll_flush(context))?;
        self.sending = self.idle.take().map(|mut sender| async move { sender.close().await.map(|()| None) }.boxed());
        self.poll_flush(context)
    }
}

const RESPONSE_BYTES_MAX: usize = 32 << 10;

/// The maximum size of an incoming WebSocket message. A Noise frame has up to 64 KiB, and a peer may put several into
/// one message.
const MESSAGE_BYTES_MAX: usize = 4 << 20;
