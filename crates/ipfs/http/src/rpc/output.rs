//! Streamed responses: JSON lines, or bytes.

use std::fmt::Write;
use std::io;
use std::task::Poll;

use axum::body::Body;
use axum::http::header::{CONTENT_LENGTH, CONTENT_TYPE, TRAILER};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::future::{BoxFuture, poll_fn};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use serde::Serialize;
use tokio::sync::mpsc;
use tokio::task::yield_now;

use crate::rpc::error::RpcError;

/// How a client is told of a failure after the first byte has been sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum MidStreamErrorFormat {
    /// In the trailer `X-Stream-Error`, for clients that take trailers.
    Trailer,
    /// By breaking the connection, so that no client mistakes a partial response for a complete one. A response of JSON
    /// lines first gets the error as its last line.
    Break,
}

/// The content of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamFormat {
    /// Lines of JSON.
    Lines,
    /// Bytes of a media type.
    Bytes(&'static str),
    /// File content of this total length. The length is announced, so every client notices missing bytes.
    Files(u64),
}

/// The channel to which a command writes its response in chunks. At most a few chunks are buffered, so a slow client
/// makes the command wait.
#[derive(Debug)]
pub(crate) struct RpcOutput {
    pieces: mpsc::Sender<Bytes>,
}

impl RpcOutput {
    /// Sends a chunk, and returns once the connection has taken it. A slow client thus pauses the command between two
    /// chunks, where the memory budget can reclaim its blocks, and never in the middle of a read.
    pub(crate) async fn bytes(&self, piece: impl Into<Bytes>) {
        let piece = piece.into();
        // Ignore a failed send: if the receiver is gone, the command that is writing gets dropped as well.
        if !piece.is_empty() && self.pieces.send(piece).await.is_ok() {
            let _gone = self.pieces.reserve_many(PIECES_MAX).await;
        }
    }

    pub(crate) async fn line(&self, line: &impl Serialize) -> Result<(), RpcError> {
        self.text(line_of(line)?).await;
        Ok(())
    }

    /// Queues a short chunk of the response.
    pub(crate) async fn text(&self, piece: impl Into<Bytes>) {
        let piece = piece.into();
        let _gone = self.pieces.send(piece).await;
    }

    /// Queues a JSON line without waiting. The line is dropped if the client reads slowly, or doesn't read until its
    /// upload has ended.
    pub(crate) fn try_send_line(&self, line: &impl Serialize) {
        if let Ok(line) = line_of(line) {
            let _full = self.pieces.try_send(line.into());
        }
    }
}

fn line_of(line: &impl Serialize) -> Result<Vec<u8>, RpcError> {
    let mut text = serde_json::to_vec(line)?;
    text.push(b'\n');
    Ok(text)
}

/// Runs a command while the client reads the response. A disconnect ends the command.
///
/// # Errors
///
/// A failure before the first piece.
pub(crate) async fn stream<F>(
    late: MidStreamErrorFormat,
    form: StreamFormat,
    command: impl FnOnce(RpcOutput) -> F,
) -> Result<Response, RpcError>
where
    F: Future<Output = Result<(), RpcError>> + Send + 'static,
{
    // A response with a `Content-Length` can't have a trailer, so it reports a late error by breaking the connection.
    let late = if matches!(form, StreamFormat::Files(_)) { MidStreamErrorFormat::Break } else { late };
    let (sender, pieces) = mpsc::channel(PIECES_MAX);
    let mut running =
        RunningCommand { command: Some(command(RpcOutput { pieces: sender }).boxed()), pieces, failure: None };
    let first = running.next().await.transpose()?;
    let rest = stream::unfold(Some(running), |running| async move {
        let mut running = running?;
        match running.next().await? {
            Ok(piece) => Some((Ok(piece), Some(running))),
            Err(failure) => Some((Err(failure), None)),
        }
    });
    let mut ends_line = false;
    let frames = stream::iter(first.map(Ok)).chain(rest).flat_map(move |piece| {
        let frames = match piece {
            Ok(piece) => {
                ends_line = piece.ends_with(b"\n");
                [Some(Ok(Frame::data(piece))), None]
            }
            Err(failure) => match late {
                MidStreamErrorFormat::Trailer => [Some(Ok(Frame::trailers(trailer(failure.message())))), None],
                MidStreamErrorFormat::Break => {
                    let line = line_of(&failure.to_json()).ok().filter(|_| form == StreamFormat::Lines && ends_line);
                    [
                        line.map(|line| Ok(Frame::data(line.into()))),
                        Some(Err(io::Error::other(failure.message().to_owned()))),
                    ]
                }
            },
        };
        stream::iter(frames.into_iter().flatten())
    });
    let frames = frames.or_else(async |error| {
        // Yield once, so that the earlier bytes are sent: hyper flushes its buffer only when the body is pending, and
        // drops the buffer at an error.
        yield_now().await;
        Err(error)
    });
    let (mark, content_type) = match form {
        StreamFormat::Lines => ("x-chunked-output", "application/json"),
        StreamFormat::Bytes(content_type) => ("x-stream-output", content_type),
        StreamFormat::Files(_) => ("x-stream-output", "text/plain"),
    };
    let headers = [
        (CONTENT_TYPE, content_type),
        (HeaderName::from_static("x-content-type-options"), "nosniff"),
        (HeaderName::from_static(mark), "1"),
    ];
    let ending: HeaderMap = match form {
        StreamFormat::Files(bytes) => [CONTENT_LENGTH, HeaderName::from_static("x-content-length")]
            .into_iter()
            .map(|name| (name, HeaderValue::from(bytes)))
            .collect(),
        StreamFormat::Lines | StreamFormat::Bytes(_) => {
            HeaderMap::from_iter([(TRAILER, HeaderValue::from_static("X-Stream-Error"))])
        }
    };
    Ok((headers, ending, Body::new(StreamBody::new(frames))).into_response())
}

/// A running command, with the receiver of its response chunks.
struct RunningCommand {
    command: Option<BoxFuture<'static, Result<(), RpcError>>>,
    pieces: mpsc::Receiver<Bytes>,
    /// The command's error, which is reported after its last chunk.
    failure: Option<RpcError>,
}

impl RunningCommand {
    async fn next(&mut self) -> Option<Result<Bytes, RpcError>> {
        poll_fn(|context| {
            if let Some(command) = &mut self.command
                && let Poll::Ready(done) = command.poll_unpin(context)
            {
                self.command = None;
                self.failure = done.err();
            }
            match self.pieces.poll_recv(context) {
                Poll::Ready(Some(piece)) => Poll::Ready(Some(Ok(piece))),
                // The command has sent its last piece but is still running, so don't end the body yet.
                Poll::Ready(None) if self.command.is_some() => Poll::Pending,
                Poll::Ready(None) => Poll::Ready(self.failure.take().map(Err)),
                Poll::Pending => Poll::Pending,
            }
        })
        .await
    }
}

fn trailer(message: &str) -> HeaderMap {
    let mut text = String::new();
    for letter in message.chars() {
        // Escape everything but visible ASCII characters and spaces, which is all that a header value may contain.
        let _infallible = match letter {
            ' '..='~' => write!(text, "{letter}"),
            other => write!(text, "{}", other.escape_default()),
        };
    }
    let value = HeaderValue::from_str(&text).unwrap_or_else(|_| HeaderValue::from_static("the command failed"));
    HeaderMap::from_iter([(HeaderName::from_static("x-stream-error"), value)])
}

/// The maximum number of pieces queued between a command and the connection.
const PIECES_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use blockraft_files::internal::MemoryBudget;
    use http_body_util::BodyExt;

    use super::{MidStreamErrorFormat, StreamFormat, stream};

    #[tokio::test]
    async fn a_client_that_does_not_read_holds_few_blocks() {
        const BLOCK_BYTES: usize = 128 << 10;
        let budget = MemoryBudget::new(usize::MAX);
        let charged = budget.clone();
        let response = stream(MidStreamErrorFormat::Break, StreamFormat::Bytes("text/plain"), |output| async move {
            for _ in 0..20 {
                output.bytes(charged.charge(BLOCK_BYTES).attach(vec![7_u8; BLOCK_BYTES].into())).await;
            }
            Ok(())
        });
        let response = response.await.unwrap();
        assert_eq!(budget.used(), BLOCK_BYTES);
        assert_eq!(response.into_body().collect().await.unwrap().to_bytes().len(), 20 * BLOCK_BYTES);
    }
}
