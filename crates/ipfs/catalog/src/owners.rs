//! Owners of pins: their rights, quotas and usage.
//!
//! **Uploads.** Before a node puts or fetches blocks for a tenant, it *charges* them to the tenant's quota with a log
//! command. The catalog rejects the command unless all of them fit in the quota. Pinned blocks are free, and at most 16
//! tenants are charged for one unpinned block. A charge is removed when the block is pinned or deleted, when its upload
//! fails, or when the block is still absent after five to ten minutes.
//!
//! **Pins.** A pin under a quota needs an exact running total, so it writes its own record for each block (a private
//! hold), which the keeper later converts to a record shared between pins. Pinning stops at the first block that would
//! exceed the quota. A pinning service request resumes once there is enough quota, and other pins are abandoned. A pin
//! that started before its tenant had a quota can overshoot it.
//!
//! **Garbage.** Ordinary GC can't limit a tenant's garbage, because it would also delete unpinned blocks that other
//! clients rely on. The catalog therefore records which blocks only one tenant has stored, and nodes delete the excess
//! of those blocks even when GC is disabled. They keep the newest, up to the size of the quota, so that the tenant can
//! retry a failed pin. The same records limit a tenant's `repo/gc` to the unpinned uploads that nobody else has stored.

pub(crate) mod change;
pub(crate) mod charges;
mod garbage;
pub(crate) mod owner;
pub(crate) mod pin_usage;
mod reader;
pub(crate) mod record;
mod rules;
pub(crate) mod uncharged_bytes;
mod usage;
