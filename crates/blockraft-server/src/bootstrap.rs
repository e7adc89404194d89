//! Bootstraps a cluster from one secret: how members on empty volumes get their identities.
//!
//! An empty member generates a random incarnation, and asks the listed members for their state. The member formats its
//! data directory only when a Raft configuration includes that incarnation. A wiped volume has a new incarnation, and
//! so never gets the old identity.
//!
//! The first configuration comes from the member whose name sorts first, once all listed members are empty at the same
//! time, and none has [evidence](vetoes) that the cluster exists. Any later configuration comes from the log, after an
//! operator has admitted the member.

pub(crate) mod admission;
pub(crate) mod decision;
pub(crate) mod inquiry;
pub(crate) mod name_records;
pub(crate) mod names;
pub(crate) mod plan;
pub(crate) mod secret;
pub(crate) mod unfinished_data_dir;
pub(crate) mod vetoes;
pub(crate) mod volume;
pub(crate) mod waiting;
