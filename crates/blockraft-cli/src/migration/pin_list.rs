//! A list of pins in a temporary file, since there may be millions.

use std::fs::File;
use std::io::{self, BufRead, BufReader, BufWriter, Read, Seek, Write};
use std::iter;

use crate::exit::CommandError;
use crate::migration::foreign_pin::ForeignPin;
use crate::migration::rpc::{KuboRpc, RpcError};

/// A list that is written first, and then read any number of times.
#[derive(Debug)]
pub(crate) struct PinList {
    file: BufWriter<File>,
}

impl PinList {
    pub(crate) fn new() -> Result<Self, CommandError> {
        Ok(Self { file: BufWriter::new(tempfile::tempfile().map_err(unusable)?) })
    }

    /// Reads all pins of a Kubo at once, because Kubo can't add pins while a listing is in progress.
    pub(crate) async fn of_kubo(rpc: &KuboRpc) -> Result<Self, RpcError> {
        let mut file = tokio::io::BufWriter::new(tokio::fs::File::from_std(tempfile::tempfile()?));
        for kind in ["direct", "recursive"] {
            rpc.pins(kind, &mut file).await?;
        }
        Ok(Self { file: BufWriter::new(file.into_inner().into_std().await) })
    }

    pub(crate) fn push(&mut self, pin: &ForeignPin) -> Result<(), CommandError> {
        serde_json::to_writer(&mut self.file, pin).map_err(|error| unusable(error.into()))?;
        self.file.write_all(b"\n").map_err(unusable)
    }

    /// Iterates over all pins, from the start of the list.
    pub(crate) fn read(&mut self) -> Result<impl Iterator<Item = Result<ForeignPin, CommandError>>, CommandError> {
        self.file.rewind().map_err(unusable)?;
        let mut lines = BufReader::new(self.file.get_ref());
        Ok(iter::from_fn(move || next(&mut lines).transpose()))
    }
}

fn next(lines: &mut impl BufRead) -> Result<Option<ForeignPin>, CommandError> {
    let mut line = Vec::new();
    while line.trim_ascii().is_empty() {
        line.clear();
        if lines.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line).map_err(unusable)? == 0 {
            return Ok(None);
        }
    }
    let pin = serde_json::from_slice(&line);
    pin.map(Some).map_err(|error| CommandError::failed("reading the pins, as Kubo lists them", &error))
}

fn unusable(error: io::Error) -> CommandError {
    CommandError::failed("keeping the pins in a temporary file", &error).hint("set TMPDIR to use another directory")
}

/// The maximum length of a line in the temporary file. Enough for the longest pinset object, even when it is quoted in
/// an error.
const LINE_BYTES_MAX: u64 = 4 << 20;
