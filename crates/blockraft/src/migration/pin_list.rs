//! The pins of a Kubo, kept in a temporary file.
//!
//! Kubo sets no pin while a listing is under way, and may have millions of pins. So the list is read fast, into a file.

use std::io::SeekFrom;

use blockraft_client::PinExtent;
use serde::Deserialize;
use tokio::fs::File;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncSeekExt, BufReader, BufWriter};

use crate::exit::Failure;
use crate::migration::rpc::{Rpc, RpcError};

/// The list, direct pins first.
#[derive(Debug)]
pub(crate) struct PinList {
    lines: BufReader<File>,
}

/// A pin of Kubo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KuboPin {
    /// The root as Kubo writes it, perhaps with a hash function that is unknown here.
    pub(crate) cid: String,
    pub(crate) extent: PinExtent,
    /// Empty without a name.
    pub(crate) name: String,
}

#[derive(Deserialize)]
struct Line {
    #[serde(rename = "Cid")]
    cid: String,
    #[serde(rename = "Type")]
    kind: String,
    #[serde(rename = "Name", default)]
    name: String,
}

impl PinList {
    pub(crate) async fn read(rpc: &Rpc) -> Result<Self, RpcError> {
        let mut file = BufWriter::new(File::from_std(tempfile::tempfile()?));
        for kind in ["direct", "recursive"] {
            rpc.pins(kind, &mut file).await?;
        }
        let mut file = file.into_inner();
        file.seek(SeekFrom::Start(0)).await?;
        Ok(Self { lines: BufReader::new(file) })
    }

    /// The next pin; `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<KuboPin>, Failure> {
        let mut line = Vec::new();
        loop {
            line.clear();
            let read = (&mut self.lines).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).await;
            if read.map_err(|error| Failure::failed("reading a temporary file", &error))? == 0 {
                return Ok(None);
            }
            if !line.trim_ascii().is_empty() {
                break;
            }
        }
        let attempt = "reading the pins, as Kubo lists them";
        let Line { cid, kind, name } =
            serde_json::from_slice(&line).map_err(|error| Failure::failed(attempt, &error))?;
        let extent = if kind == "direct" { PinExtent::Direct } else { PinExtent::Recursive };
        Ok(Some(KuboPin { cid, extent, name }))
    }
}

const LINE_BYTES_MAX: u64 = 64 << 10;
