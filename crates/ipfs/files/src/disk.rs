//! Adds files and directories from the disk, and restores them. Needs a Tokio runtime.
//!
//! ```
//! use std::error::Error;
//! use std::path::Path;
//!
//! use blockraft_files::disk::{Existing, add_path, restore};
//! use blockraft_files::{BlockAccess, PinningBackend, TreeOptions, keep};
//!
//! async fn copy<K>(access: &impl BlockAccess, pins: K, pin: &K::Options) -> Result<(), Box<dyn Error>>
//! where
//!     K: PinningBackend<Error: Error + 'static>,
//! {
//!     let add = async {
//!         let directory = add_path(access, Path::new("photos"), TreeOptions::default(), &|_| {}).await?;
//!         Ok::<_, Box<dyn Error>>((directory.cid.clone(), vec![directory.cid]))
//!     };
//!     let root = keep(pins, pin, add).await?;
//!     restore(access, root, Path::new("copy"), Existing::Kept, &|_| {}).await?;
//!     Ok(())
//! }
//! ```

pub(crate) mod add;
mod cache;
mod free_name;
mod partial;
pub(crate) mod restore;
mod scan;
mod stamp;
mod unfinished;

pub use add::{AddPathError, add_path, insert_changed, insert_path};
pub use cache::FileCache;
pub use restore::{DownloadTarget, Existing, RestoreError, RestoreSummary, restore, resume, resume_with};
pub use scan::{ReadPathError, measure};
pub use unfinished::UnfinishedPath;
