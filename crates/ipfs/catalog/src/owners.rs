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
//!
//! **Rights.** A node attaches the tenant, if there is one, to each pin or reference request.
//!
//! | operation | a tenant's request | a request without a tenant |
//! |---|---|---|
//! | reuse, update or publish a pin, or remove it by name | its own pins | unowned pins |
//! | remove all pins of a root | its own pins | unowned pins |
//! | release or replace a pin by id | its own pins; other ids appear not to exist | all pins; `/pins` requires the tenant's name |
//! | change a reference | granted references, to a root that it has completely pinned | all references |
//! | name a pin `public/…` | needs permission to share | always allowed |
//!
//! When a request without a tenant moves a reference back to a tenant's version, the node proposes the move in that
//! tenant's name, so the version keeps its owner. If the tenant may no longer deploy the reference, the version becomes
//! unowned.
//!
//! Tenants can't be granted references under `blockraft/`. A tenant can't be removed while it has pins or uploads, or
//! lose permission to share while it has shared pins.
//!
//! A version remains the tenant's after a rollback only if the tenant still has a complete pin on it. If the tenant's
//! quota has no space for the reference's pin, that pin has no owner, and lasts until the next move.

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
