//! What a member's process is asked to do. A request is a line of JSON, and so is its response: the measured time.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// `blocks` and `keys` count the inputs, which are numbered from 0.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Does nothing, but the response proves that the member has started.
    Ping,
    /// Waits until the member has applied all acknowledged commands.
    Read,
    /// Also waits until its store has all blocks.
    Settle,
    Lead,
    Snapshot,
    AddMember {
        id: u64,
        address: String,
    },
    Backup {
        path: PathBuf,
    },
    CompareReplicas,

    PutMany {
        blocks: u64,
    },
    GetMany {
        blocks: u64,
    },
    ListBlocks {
        blocks: u64,
    },
    DeleteMany {
        blocks: u64,
    },
    Adopt {
        blocks: u64,
    },

    FillKeys {
        keys: u64,
    },
    UpdateKeys {
        keys: u64,
        commands: u32,
    },
    ScanKeys {
        keys: u64,
    },

    PutBlocks(Items),
    GetBlocks(Items),
    PutBlobs(Items),
    GetBlobs(Items),
    Upload {
        bytes: u64,
    },
    Download {
        bytes: u64,
    },
    /// Reads random ranges of the upload.
    GetRanges {
        bytes: u64,
        ranges: Items,
    },
}

/// Items of equal size, which [`CLIENTS`] clients share.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Items {
    pub(crate) count: u64,
    pub(crate) bytes: u64,
}

pub(crate) const CLIENTS: u64 = 64;
