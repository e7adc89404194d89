//! Serves an action result only while the cache has everything that it refers to.
//!
//! On a hit, Bazel downloads only the outputs that it needs at once, and relies on finding the others later.

use std::collections::BTreeSet;

use blockraft_raft_blocks::{Bytes, CidStore};

use crate::bazel::{Format, Part, may_be_action_result};
use crate::cache::Cache;
use crate::command::{Command, Reply};
use crate::error::Error;
use crate::logic::STEPS_MAX;
use crate::records::{Object, ObjectId, blob_name, content_hash, find, is_hash};

impl<S: CidStore> Cache<S> {
    /// If the entry is an action result, counts a use of it and of all its parts, and returns it. `None` for other entries.
    ///
    /// # Errors
    /// `NotFound` if a part is absent. Then nothing is renewed, so the useless result is evicted in its turn.
    pub(super) async fn use_result(&self, name: &str, id: ObjectId, object: &Object) -> Result<Option<Bytes>, Error> {
        if content_hash(name).is_some() || object.chunks == 0 {
            return Ok(None);
        }
        let _slot = self.transfer_slot().await;
        let start = self.read_unleased(id, 0).await?;
        if !may_be_action_result(&start) {
            return Ok(None);
        }
        let result = if object.chunks == 1 { start } else { self.read_message(id, object).await? };
        let Some(parts) = Format::ActionResult.parts(&result) else { return Ok(None) };

        // The result is renewed first, so it is evicted before its parts.
        let mut names = vec![name.to_owned()];
        names.extend(self.find_parts(parts).await?.iter().map(|part| blob_name(&part.hash)));
        for names in names.chunks(STEPS_MAX) {
            match self.execute(Command::Touch { names: names.to_vec() }, None).await {
                Ok(Reply::Done) => {}
                Ok(_) => return Err(Error::NotFound),
                // During a rolling upgrade, the parts are checked but not renewed.
                Err(error) if error.is_unsupported() => break,
                Err(error) => return Err(error),
            }
        }
        Ok(Some(result))
    }

    /// Returns these parts and all that they refer to, each once.
    async fn find_parts(&self, mut pending: Vec<Part>) -> Result<BTreeSet<Part>, Error> {
        let mut parts = BTreeSet::new();
        while !pending.is_empty() {
            let mut batch = pending.split_off(pending.len().saturating_sub(STEPS_MAX));
            batch.retain(|part| parts.insert(part.clone()));
            let found = self.read(|state| {
                let find_part = |part: Part| {
                    let (id, object) = is_hash(&part.hash).then(|| find(state, &blob_name(&part.hash)))??;
                    (object.size == part.size).then_some((part.format, id, object))
                };
                batch.into_iter().map(find_part).collect::<Option<Vec<_>>>()
            });
            for (format, id, object) in found.await?.ok_or(Error::NotFound)? {
                if format != Format::File {
                    pending.extend(format.parts(&self.read_message(id, &object).await?).ok_or(Error::NotFound)?);
                }
            }
        }
        Ok(parts)
    }

    async fn read_message(&self, id: ObjectId, object: &Object) -> Result<Bytes, Error> {
        if object.size > MESSAGE_BYTES_MAX {
            return Err(Error::NotFound);
        }
        let mut message = Vec::new();
        for index in 0..object.chunks {
            message.extend_from_slice(&self.read_unleased(id, index).await?);
        }
        Ok(message.into())
    }

    /// Takes no lease, so that a miss writes nothing to the log. An entry that is deleted meanwhile is a miss.
    async fn read_unleased(&self, id: ObjectId, index: u64) -> Result<Bytes, Error> {
        self.read_chunk(id, index).await?.ok_or(Error::NotFound)
    }
}

/// A message is decoded in memory. A larger one can't be checked, so its result is a miss.
const MESSAGE_BYTES_MAX: u64 = 16 << 20;
