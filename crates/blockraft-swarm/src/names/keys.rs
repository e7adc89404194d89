//! Stores a node's private keys, one file each, in the format of `ipfs key export`. All calls block on disk I/O.

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Read};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use blockraft_input::shell::ShellCommand;
use blockraft_node::swarm::SwarmError;
use blockraft_node::swarm::SwarmErrorKind::{Absent, Failed, Invalid};
use blockraft_platform::{durable_file, sync_directory};
use libp2p::PeerId;
use libp2p::identity::{KeyType, Keypair, PublicKey};
use parking_lot::Mutex;
use tokio::task::spawn_blocking;

use crate::names::key_format::decode;

#[derive(Debug)]
pub(crate) struct KeyStore {
    dir: PathBuf,
    /// Caches the public keys by name, so that storing a key doesn't read all the others. The lock also serializes
    /// changes to the key files.
    public_keys: Mutex<BTreeMap<String, PublicKey>>,
    is_changed: AtomicBool,
    /// The result of the last [`ids`](Self::ids), with the time of each read, so that only changed files are read again
    /// before [`REREAD_PERIOD`] has passed.
    ids: Mutex<BTreeMap<String, (FileStamp, Instant, PeerId)>>,
}

/// The inode, length and change time of a file.
type FileStamp = (u64, u64, i64, i64);

impl KeyStore {
    /// Opens the key directory, and returns the key of the node's peer id, which is generated at the first start.
    pub(crate) fn open(swarm_dir: &Path) -> Result<(Self, Keypair), SwarmError> {
        let keys = Self {
            dir: swarm_dir.join("keys"),
            public_keys: Mutex::default(),
            is_changed: AtomicBool::new(false),
            ids: Mutex::default(),
        };
        DirBuilder::new().recursive(true).mode(0o700).create(&keys.dir).map_err(|error| failed(&keys.dir, &error))?;
        let own = match keys.get(OWN) {
            Err(error) if error.kind == Absent => keys.store(OWN, None)?,
            read => read?,
        };
        Ok((keys, own))
    }

    /// Runs `act` on the key store in a blocking task.
    pub(crate) async fn with<T: Send + 'static>(
        self: &Arc<Self>,
        act: impl FnOnce(&Self) -> Result<T, SwarmError> + Send + 'static,
    ) -> Result<T, SwarmError> {
        let keys = Arc::clone(self);
        spawn_blocking(move || act(&keys)).await.map_err(|error| Failed.from_error(&error))?
    }

    pub(crate) fn get(&self, name: &str) -> Result<Keypair, SwarmError> {
        self.load(name).map(|(key, _)| key)
    }

    /// Reads the key called `name`, and also returns the bytes of its file.
    fn load(&self, name: &str) -> Result<(Keypair, Vec<u8>), SwarmError> {
        let damaged = || {
            Failed.because(format!("{} is not a valid key: restore or remove the file", self.dir.join(name).display()))
        };
        let bytes = self.read(name)?;
        Ok((intact(&bytes).ok_or_else(damaged)?, bytes))
    }

    /// Reads all keys, by name. Skips damaged files, which cause an error only when they are accessed by name.
    pub(crate) fn all(&self) -> Result<BTreeMap<String, Keypair>, SwarmError> {
        Ok(self.names()?.filter_map(|name| self.get(&name).ok().map(|key| (name, key))).take(FILES_MAX).collect())
    }

    /// Returns the peer id of each key that [`all`](Self::all) would return.
    pub(crate) fn ids(&self) -> Result<BTreeMap<String, PeerId>, SwarmError> {
        // Lock out concurrent changes, which could make the directory listing miss a file.
        let _turn = self.public_keys.lock();
        let mut known = self.ids.lock();
        let read = |name: String| {
            let file = fs::metadata(self.dir.join(&name)).ok()?;
            let stamp = (file.ino(), file.len(), file.ctime(), file.ctime_nsec());
            let cached = known.get(&name).filter(|(then, read, _)| *then == stamp && read.elapsed() < REREAD_PERIOD);
            let load = || Some((stamp, Instant::now(), self.get(&name).ok()?.public().to_peer_id()));
            let entry = cached.copied().or_else(load)?;
            Some((name, entry))
        };
        *known = self.names()?.filter_map(read).take(FILES_MAX).collect();
        Ok(known.iter().map(|(name, (.., id))| (name.clone(), *id)).collect())
    }

    /// The names of all files, whether or not they hold a key.
    pub(crate) fn file_names(&self) -> Result<BTreeSet<String>, SwarmError> {
        Ok(self.names()?.collect())
    }

    /// If the file `name` is damaged, replaces it with the key in `bytes`. Returns whether the file was replaced.
    ///
    /// The damaged bytes may be the remains of another key, so they stay in a hidden file until this key is removed. A file
    /// with wrong permissions isn't damaged.
    pub(crate) fn repair(&self, name: &str, bytes: &[u8]) -> Result<bool, SwarmError> {
        let path = self.path(not_own(name)?)?;
        let (key, bytes) = decode(bytes)?;
        let mut cache = self.public_keys.lock();
        match read_file(&path) {
            Ok(old) if intact(&old).is_none() => self.write(&self.remains(&key), &old)?,
            Err(error) if error.raw_os_error() == Some(EIO) => {}
            Ok(_) | Err(_) => return Ok(false),
        }
        cache.remove(name);
        self.write(&path, &bytes).map(|()| true)
    }

    /// Returns the path of the hidden file in which [`repair`](Self::repair) saves the damaged bytes that `key`
    /// replaced.
    fn remains(&self, key: &Keypair) -> PathBuf {
        self.dir.join(format!(".damaged-{}", key.public().to_peer_id()))
    }

    /// Returns the error for the first damaged or unreadable key file, which [`all`](Self::all) would silently skip.
    pub(crate) fn check(&self) -> Result<(), SwarmError> {
        self.names()?.find_map(|name| self.get(&name).err().filter(|error| error.kind == Failed)).map_or(Ok(()), Err)
    }

    /// Fails if `name` is invalid, or if a file with that name exists, even a damaged one.
    pub(crate) fn check_free(&self, name: &str) -> Result<(), SwarmError> {
        let path = self.path(name)?;
        if path.try_exists().map_err(|error| failed(&path, &error))? {
            self.get(name)?;
            return Err(name_taken(name));
        }
        Ok(())
    }

    /// Whether a key was stored since the last call.
    pub(crate) fn take_change(&self) -> bool {
        self.is_changed.swap(false, Ordering::SeqCst)
    }

    pub(crate) fn add(&self, name: &str, bytes: Option<Vec<u8>>) -> Result<Keypair, SwarmError> {
        self.store(not_own(name)?, bytes)
    }

    /// Replaces the `self` key, which determines the node's peer id. The former key is first saved durably under
    /// another name.
    pub(crate) fn set_own(&self, bytes: &[u8]) -> Result<Keypair, SwarmError> {
        let (key, bytes) = decode(bytes)?;
        let _turn = self.public_keys.lock();
        let former = self.get(OWN)?.public();
        if former != key.public() {
            let all = self.all()?;
            if !all.iter().any(|(name, known)| name != OWN && known.public() == former) {
                self.create(&format!("former-{}", former.to_peer_id()), &self.read(OWN)?, all.len())?;
            }
            self.write(&self.path(OWN)?, &bytes)?;
        }
        Ok(key)
    }

    /// Returns the bytes of a key file. Fails if the file is damaged, so that no backup or member mistakes it for a
    /// valid copy.
    pub(crate) fn export(&self, name: &str) -> Result<Vec<u8>, SwarmError> {
        let loaded = self.load(name);
        if loaded.is_err() {
            self.ids.lock().remove(name);
        }
        loaded.map(|(_, bytes)| bytes)
    }

    pub(crate) fn remove(&self, name: &str) -> Result<(), SwarmError> {
        let path = self.path(not_own(name)?)?;
        let mut cache = self.public_keys.lock();
        cache.remove(name);
        self.ids.lock().remove(name);
        if let Ok(key) = self.get(name) {
            let remains = self.remains(&key);
            match fs::remove_file(&remains) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(&remains, &error)),
                Ok(()) | Err(_) => {}
            }
        }
        fs::remove_file(&path).and_then(|()| sync_directory(&self.dir)).map_err(|error| failed(&path, &error))
    }

    pub(crate) fn rename(&self, old: &str, new: &str) -> Result<Keypair, SwarmError> {
        let from = self.path(not_own(old)?)?;
        let to = self.path(not_own(new)?)?;
        let mut cache = self.public_keys.lock();
        let key = self.get(old)?;
        if old != new && to.try_exists().map_err(|error| failed(&to, &error))? {
            return Err(name_taken(new));
        }
        cache.retain(|name, _| name != old && name != new);
        self.ids.lock().retain(|name, _| name != old && name != new);
        durable_file::rename(&from, &to).map_err(|error| failed(&from, &error))?;
        Ok(key)
    }

    fn names(&self) -> Result<impl Iterator<Item = String>, SwarmError> {
        let entries = fs::read_dir(&self.dir).map_err(|error| failed(&self.dir, &error))?;
        let entries = entries.collect::<io::Result<Vec<_>>>().map_err(|error| failed(&self.dir, &error))?;
        Ok(entries.into_iter().filter_map(|entry| entry.file_name().into_string().ok()))
    }

    fn store(&self, name: &str, bytes: Option<Vec<u8>>) -> Result<Keypair, SwarmError> {
        self.path(name)?;
        let bytes = bytes.map_or_else(generate_key, Ok)?;
        let (key, bytes) = decode(&bytes)?;
        let mut all = self.public_keys.lock();
        let public = key.public();
        let read = |name: &str| self.get(name).ok().map(|key| key.public());
        if read(name).as_ref() == Some(&public) {
            return Ok(key);
        }
        // Refresh the cache of public keys before checking for duplicates, since an operator may have added, removed or
        // replaced key files: list the directory, and reread any file that is cached as containing the new key.
        let mut cached = core::mem::take(&mut *all);
        cached.retain(|_, known| *known != public);
        let found =
            self.names()?.filter_map(|name| cached.remove(&name).or_else(|| read(&name)).map(|known| (name, known)));
        all.extend(found.take(FILES_MAX));
        // Refuse a key that this node already has under another name. The exception is the peer key, `self`: it may
        // have a second name, under which other members store it.
        if let Some((known, _)) = all.iter().find(|(name, known)| *name != OWN && **known == public) {
            return Err(Invalid.because(format!("this node already has the key, as {known}")));
        }
        self.create(name, &bytes, all.len()).map(|()| key)
    }

    /// Writes a key to a new file. `count` is the number of existing keys, which is checked against `KEYS_MAX`.
    fn create(&self, name: &str, bytes: &[u8], count: usize) -> Result<(), SwarmError> {
        self.check_free(name)?;
        if count > KEYS_MAX {
            return Err(Invalid.because(format!("a node can store at most {KEYS_MAX} IPNS keys")));
        }
        self.write(&self.path(name)?, bytes)
    }

    fn write(&self, path: &Path, bytes: &[u8]) -> Result<(), SwarmError> {
        // The temporary file can't collide with a key, because key names never begin with a dot.
        let draft = self.dir.join(".new");
        let create = |draft| OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(draft);
        let written = durable_file::replace_with(path, bytes, &draft, create);
        // Flag the change before checking the result, since the new key may be in place even after an error.
        self.is_changed.store(true, Ordering::SeqCst);
        // Sync the key directory's parents too: the node's first start has created these directories, and a power cut
        // could otherwise lose them with the key.
        let mut parents = self.dir.ancestors().skip(1).take(2).filter(|dir| !dir.as_os_str().is_empty());
        written.and_then(|()| parents.try_for_each(sync_directory)).map_err(|error| failed(path, &error))
    }

    fn read(&self, name: &str) -> Result<Vec<u8>, SwarmError> {
        let path = self.path(name)?;
        // Refuse a key file that other users can access. Group permissions are allowed, because container volumes may
        // add them.
        if fs::metadata(&path).is_ok_and(|file| file.mode() & 0o007 != 0) {
            return Err(Failed.because(format!(
                "other users may read the key {}: run `{}`",
                path.display(),
                ShellCommand::new("chmod 600").operand(path.display())
            )));
        }
        match read_file(&path) {
            Ok(bytes) => Ok(bytes),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Err(Absent.because(format!("this node has no key named {name}: see `blockraft key list`")))
            }
            Err(error) => Err(failed(&path, &error)),
        }
    }

    fn path(&self, name: &str) -> Result<PathBuf, SwarmError> {
        check_key_name(name).map(|()| self.dir.join(name))
    }
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(KEY_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Parses the contents of a key file; `None` if they are damaged.
fn intact(bytes: &[u8]) -> Option<Keypair> {
    // Test an RSA key with a signature, because parsing doesn't validate all of its private components.
    let signs = |key: &Keypair| key.sign(b"check").is_ok_and(|signature| key.public().verify(b"check", &signature));
    Keypair::from_protobuf_encoding(bytes).ok().filter(|key| key.key_type() != KeyType::RSA || signs(key))
}

/// Checks that a key can have this name.
///
/// # Errors
/// The name is empty or too long, begins with a dot, or contains a slash or a control character.
pub fn check_key_name(name: &str) -> Result<(), SwarmError> {
    let is_plain = !name.contains(|letter: char| letter == '/' || letter.is_control());
    if is_plain && (1..=NAME_BYTES_MAX).contains(&name.len()) && !name.starts_with('.') {
        return Ok(());
    }
    let rule = "bytes, no slash or control character, and no leading dot";
    Err(Invalid.because(format!("the name of a key must have 1 to {NAME_BYTES_MAX} {rule}")))
}

pub(crate) fn not_own(name: &str) -> Result<&str, SwarmError> {
    let own = || Invalid.because("the key self is the node's peer id, and stays at its node: choose another name");
    Some(name).filter(|name| *name != OWN).ok_or_else(own)
}

pub(crate) fn generate_key() -> Result<Vec<u8>, SwarmError> {
    Keypair::generate_ed25519().to_protobuf_encoding().map_err(|error| Failed.from_error(&error))
}

/// Returns the error for a key name that is already in use, with the same text as Kubo's.
pub(crate) fn name_taken(name: &str) -> SwarmError {
    Invalid.because(format!("key with name '{name}' already exists"))
}

fn failed(path: &Path, error: &io::Error) -> SwarmError {
    Failed.because(format!("{}: {error}", path.display()))
}

/// The name of the key behind the node's peer id, as in Kubo.
pub(crate) const OWN: &str = "self";

const NAME_BYTES_MAX: usize = 64;

/// The maximum number of keys that a node stores, not counting its `self` key.
const KEYS_MAX: usize = 1_000;

/// The maximum number of key files that are read. It exceeds `KEYS_MAX` because a restore puts the keys of several
/// members on one node.
const FILES_MAX: usize = 4 * KEYS_MAX;

/// The maximum number of bytes read from a key file. It exceeds the size of an 8,192-bit RSA key.
const KEY_BYTES_MAX: u64 = 8 << 10;

/// How often key files are read again even if they look unchanged: a failing disk changes a file's bytes, but not its
/// [`FileStamp`].
const REREAD_PERIOD: Duration = Duration::from_mins(10);

/// The error number of an unreadable sector, on all Unix systems.
const EIO: i32 = 5;

#[cfg(test)]
mod tests;
