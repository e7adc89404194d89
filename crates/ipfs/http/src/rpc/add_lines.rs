//! The lines in the response to `add`.

use std::sync::Arc;

use parking_lot::Mutex;
use serde::Serialize;
use tokio::task::yield_now;

use crate::rpc::output::RpcOutput;
use crate::rpc::part_headers::UploadPartMetadata;

/// A line about progress, or about a finished entry. As in Kubo, zeros are left out.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct AddOutputLine {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    hash: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    size: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mode: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mtime: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    mtime_nsecs: Option<u32>,
}

impl AddOutputLine {
    pub(crate) fn new(path: &[u8], UploadPartMetadata { mode, modified }: UploadPartMetadata) -> Self {
        Self {
            name: String::from_utf8_lossy(path).into_owned(),
            hash: None,
            bytes: None,
            size: None,
            mode: (mode.0 != 0).then(|| format!("0{:o}", mode.0)),
            mtime: modified.map(|time| time.seconds).filter(|seconds| *seconds != 0),
            mtime_nsecs: modified.map(|time| time.nanoseconds).filter(|nanoseconds| *nanoseconds != 0),
        }
    }

    pub(crate) fn added(self, cid: String, total_size: u64) -> Self {
        Self { hash: Some(cid), size: Some(total_size.to_string()), ..self }
    }
}

/// Reports the incoming bytes of a file. A client that doesn't read during the upload misses some lines.
#[derive(Clone)]
pub(crate) struct AddProgressReporter {
    /// The last progress line, and the number of bytes received so far.
    state: Arc<Mutex<(AddOutputLine, u64)>>,
    output: Arc<RpcOutput>,
}

impl AddProgressReporter {
    pub(crate) fn new(line: AddOutputLine, output: Arc<RpcOutput>) -> Self {
        Self { state: Arc::new(Mutex::new((line, 0))), output }
    }

    pub(crate) fn advance(&self, more: usize) {
        let (line, bytes) = &mut *self.state.lock();
        *bytes += more as u64;
        if more != 0 && line.bytes.is_none_or(|told| *bytes - told >= PROGRESS_BYTES) {
            line.bytes = Some(*bytes);
            self.output.try_send_line(line);
        }
    }

    /// Reports the total length, unless the last line already did.
    pub(crate) async fn finish(self) {
        let (line, bytes) = self.state.lock().clone();
        if line.bytes != Some(bytes) {
            self.output.try_send_line(&AddOutputLine { bytes: (bytes != 0).then_some(bytes), ..line });
        }
        // Yield so that the connection can send the queued lines. It does so only while the command waits, and small
        // files cause no other wait.
        yield_now().await;
    }
}

/// The number of uploaded bytes between two progress lines.
const PROGRESS_BYTES: u64 = 256 << 10;
