//! Objects as files in a folder.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use blockraft_objects::{ObjectError, ObjectInfo, ObjectStore};
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryFutureExt};
use object_store::local::LocalFileSystem;

use crate::failure::{Site, refused};
use crate::objects::{Objects, folder_path};

/// The library's local store, plus private subfolders, synced deletes and the removal of staging files. A root that
/// vanishes is an error, and is neither taken for empty nor created again.
#[derive(Debug)]
pub(crate) struct Folder {
    root: PathBuf,
    objects: Objects,
}

impl Folder {
    pub(crate) fn create(root: &Path) -> Result<(), ObjectError> {
        if root.exists() {
            return Ok(());
        }
        create_private(root).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => refused(format!(
                "can't create {}: its parent folder is missing; check the path, and that the disk is mounted",
                root.display()
            )),
            _ => Site::Folder(root.to_owned()).explain("create", "", &error),
        })
    }

    pub(crate) fn open(root: &Path) -> Result<Self, ObjectError> {
        let site = Site::Folder(root.to_owned());
        let root = fs::read_dir(root).and_then(|_| root.canonicalize());
        let root = root.map_err(|error| site.explain("open", "", &error))?;
        let files = LocalFileSystem::new_with_prefix(&root).map_err(|error| site.explain("open", "", &error))?;
        Ok(Self { objects: Objects::new(files.with_fsync(true), Site::Folder(root.clone())), root })
    }

    /// Runs `work` with the root and `key` on a thread that may block.
    fn on_disk(
        &self,
        verb: &'static str,
        key: &str,
        work: fn(&Path, &Path) -> io::Result<()>,
    ) -> impl Future<Output = Result<(), ObjectError>> + use<> {
        let (site, root, key) = (Site::Folder(self.root.clone()), self.root.clone(), key.to_owned());
        async move {
            let below = PathBuf::from(folder_path(&key)?.as_ref());
            let done = tokio::task::spawn_blocking(move || fs::metadata(&root).and_then(|_| work(&root, &below))).await;
            done.unwrap_or_else(|error| Err(error.into())).map_err(|error| site.explain(verb, &key, &error))
        }
    }
}

#[async_trait]
impl ObjectStore for Folder {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        self.on_disk("write", key, create_parents).await?;
        self.objects.put(key, bytes).await
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.objects.get(key, range).await
    }

    fn list(&self, folder: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let listing = self.objects.list(folder);
        self.on_disk("list", folder, |_, _| Ok(())).map_ok(|()| listing).try_flatten_stream().boxed()
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.objects.delete(key).await?;
        // Otherwise a power cut could bring back a manifest whose packs were deleted later.
        self.on_disk("delete", key, |root, key| unless_missing(sync_parent(&root.join(key)))).await
    }

    async fn remove_unfinished(&self, folder: &str) -> Result<(), ObjectError> {
        self.on_disk("clean", folder, |root, folder| unless_missing(remove_staging_files(&root.join(folder)))).await
    }
}

fn create_parents(root: &Path, key: &Path) -> io::Result<()> {
    let mut folder = root.to_owned();
    key.parent().into_iter().flatten().try_for_each(|name| {
        folder.push(name);
        create_private(&folder)
    })
}

fn create_private(folder: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(folder) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        // The creator of an existing folder may not have synced yet.
        _ => sync_parent(folder),
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    std::path::absolute(path)?.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}

/// The library writes to `name#1`, or a higher number, and renames the file at the end.
fn remove_staging_files(folder: &Path) -> io::Result<()> {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove_staging_files(&entry.path())?;
        } else if entry.file_name().to_string_lossy().split_once('#').is_some_and(|(_, end)| is_number(end)) {
            unless_missing(fs::remove_file(entry.path()))?;
        }
    }
    Ok(())
}

fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
