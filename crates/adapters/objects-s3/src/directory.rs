//! Objects as files in a directory.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use blockraft_objects::{ObjectError, ObjectInfo, ObjectStore};
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use object_store::local::LocalFileSystem;

use crate::failure::{StoreLocation, refused};
use crate::objects::{ObjectStoreAdapter, prefix_path};
use crate::walk::{DirectoryWalk, staged_name};

/// An object store in a local directory. Wraps `object_store`'s `LocalFileSystem`, and adds owner-only subdirectories,
/// synced deletes and the removal of staging files. If the root directory disappears, that is an error: it is neither
/// treated as empty nor created again.
#[derive(Debug)]
pub(crate) struct DirectoryStore {
    root: PathBuf,
    objects: ObjectStoreAdapter,
}

impl DirectoryStore {
    pub(crate) fn create(root: &Path) -> Result<(), ObjectError> {
        if root.try_exists().map_err(|error| StoreLocation::Directory(root.to_owned()).explain("create", "", &error))? {
            return Ok(());
        }
        create_private(root).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => refused(format!(
                "can't create {}: its parent directory is missing; check the path, and that the disk is mounted",
                root.display()
            )),
            _ => StoreLocation::Directory(root.to_owned()).explain("create", "", &error),
        })
    }

    pub(crate) fn open(root: &Path) -> Result<Self, ObjectError> {
        let site = StoreLocation::Directory(root.to_owned());
        let root = fs::read_dir(root).and_then(|_| root.canonicalize());
        let root = root.map_err(|error| site.explain("open", "", &error))?;
        let files = LocalFileSystem::new_with_prefix(&root).map_err(|error| site.explain("open", "", &error))?;
        Ok(Self {
            objects: ObjectStoreAdapter::new(files.with_fsync(true), StoreLocation::Directory(root.clone())),
            root,
        })
    }

    /// Runs `work` with the root and `key` on a thread that may block.
    fn on_disk<T: Send + 'static, W: FnOnce(&Path, &str) -> io::Result<T> + Send + 'static>(
        &self,
        verb: &'static str,
        key: &str,
        work: W,
    ) -> impl Future<Output = Result<T, ObjectError>> + use<T, W> {
        let site = StoreLocation::Directory(self.root.clone());
        let root = self.root.clone();
        let key = key.to_owned();
        async move {
            let below = String::from(prefix_path(&key)?);
            let done = tokio::task::spawn_blocking(move || fs::metadata(&root).and_then(|_| work(&root, &below))).await;
            done.unwrap_or_else(|error| Err(error.into())).map_err(|error| site.explain(verb, &key, &error))
        }
    }
}

#[async_trait]
impl ObjectStore for DirectoryStore {
    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), ObjectError> {
        self.on_disk("write", key, create_parents).await?;
        self.objects.put(key, bytes).await
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.objects.get(key, range).await
    }

    fn list(&self, dir: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        let opened = self.on_disk("list", dir, DirectoryWalk::new);
        let pages = |walk| stream::try_unfold(walk, next_page);
        let site = StoreLocation::Directory(self.root.clone());
        let dir = dir.to_owned();
        let pages = opened.map_ok(move |walk| pages(walk).map_err(move |error| site.explain("list", &dir, &error)));
        pages.try_flatten_stream().map_ok(|page| stream::iter(page).map(Ok)).try_flatten().boxed()
    }

    async fn delete(&self, key: &str) -> Result<(), ObjectError> {
        self.objects.delete(key).await?;
        // Sync the deletion. Otherwise a power cut could restore a deleted backup manifest whose packs were deleted
        // afterwards.
        self.on_disk("delete", key, |root, key| unless_missing(sync_parent(&root.join(key)))).await
    }

    async fn remove_unfinished(&self, dir: &str) -> Result<(), ObjectError> {
        self.on_disk("clean", dir, |root, dir| unless_missing(remove_staging_files(&root.join(dir)))).await
    }

    async fn remove_unfinished_of(&self, dir: &str, is_own: for<'k> fn(&'k str) -> bool) -> Result<(), ObjectError> {
        self.on_disk("clean", dir, move |root, dir| unless_missing(remove_own_staging_files(root, dir, is_own))).await
    }
}

async fn next_page(mut walk: DirectoryWalk) -> io::Result<Option<(Vec<ObjectInfo>, DirectoryWalk)>> {
    tokio::task::spawn_blocking(move || walk.page().map(|page| (!page.is_empty()).then_some((page, walk)))).await?
}

fn create_parents(root: &Path, key: &str) -> io::Result<()> {
    let mut dir = root.to_owned();
    Path::new(key).parent().into_iter().flatten().try_for_each(|name| {
        dir.push(name);
        create_private(&dir)
    })
}

fn create_private(dir: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        // Sync the parent even if the directory already existed: the process that created it may not have synced it
        // yet.
        _ => sync_parent(dir),
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    std::path::absolute(path)?.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}

fn remove_own_staging_files(root: &Path, dir: &str, is_own: fn(&str) -> bool) -> io::Result<()> {
    for entry in fs::read_dir(root.join(dir))? {
        let entry = entry?;
        let key = entry.file_name().to_str().and_then(staged_name).map(|name| Path::new(dir).join(name));
        if key.as_deref().and_then(Path::to_str).is_some_and(is_own) && entry.file_type()?.is_file() {
            unless_missing(fs::remove_file(entry.path()))?;
        }
    }
    Ok(())
}

fn remove_staging_files(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove_staging_files(&entry.path())?;
        } else if entry.file_name().to_str().and_then(staged_name).is_some() {
            unless_missing(fs::remove_file(entry.path()))?;
        }
    }
    Ok(())
}

fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == io::ErrorKind::NotFound { Ok(()) } else { Err(error) })
}
