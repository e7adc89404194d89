//! Internal items for blockraft's node and its front ends. Any release may change them.

pub use crate::cid_map::CidMap;
pub use crate::dag::directory::index::{DirectoryIndex, DirectoryNode, LinkTarget};
pub use crate::decoding::{decode_offloaded, decoding_cost};
pub use crate::download::{download, download_block, download_opened};
pub use crate::error_kinds::known_kind;
pub use crate::export::export_pieces;
pub use crate::link_stack::LinkStack;
pub use crate::memory_budget::{MemoryBudget, MemoryReservation, ReclaimableValue};
pub use crate::offload::set_works_in_place;
pub use crate::walk::visits_large;
