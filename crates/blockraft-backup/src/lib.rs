//! Incremental backups of a blockraft cluster in an object store: packs, checkpoints, verification and pruning.
