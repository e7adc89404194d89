//! Requests to fetch the blocks of a pin, and their state.

use core::pin::pin;
use core::time::Duration;

use blockraft_blocks::Cid;
use blockraft_catalog::PinId;
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::PinOptions;
use blockraft_types::NodeId;
use thiserror::Error;
use tokio::time::timeout;

use crate::node::Node;
use crate::pins::dag::PinError;
use crate::pins::options::new_pin;
use crate::pins::pin_set::PinSet;
use crate::pins::references::ReferenceError;
use crate::read::read_error::ReadError;
use crate::runtime;
use crate::swarm::fetch_records::{FetchNotes, FetchTextNoteKind, ORIGIN_BYTES_MAX, ORIGINS_MAX, UnfinishedFetch};
use crate::token::{Token, TokenName, TokenUsage};

/// The options of a fetch: the origins to try first, and the token whose quota is charged.
#[derive(Clone, Debug, Default)]
pub struct FetchRequest {
    origins: Vec<String>,
    surplus: Vec<String>,
    payer: Option<(String, TokenUsage)>,
}

/// The state of a pin's fetch.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FetchState {
    /// The member that fetches; `None` after a failure.
    pub node: Option<NodeId>,
    /// Why the fetch failed. A new request restarts it.
    pub failure: Option<String>,
    /// The sources that were asked for a missing block, each with its response. Empty unless the fetch is stuck or has
    /// failed.
    pub asked: Vec<String>,
}

/// Why blocks aren't fetched.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FetchError {
    /// Fetching from the IPFS network is disabled on this node.
    #[error("this node fetches no blocks from the IPFS network: set swarm_fetch = true in its blockraft.toml")]
    Off,
    /// An origin is invalid.
    #[error("{reason}")]
    Origin {
        /// The origin, and what is wrong with it.
        reason: String,
    },
    /// The fetch has ended without all blocks. The incomplete pin stays.
    #[error("{reason}")]
    Failed {
        /// The reason, and the sources that were asked.
        reason: String,
    },
    /// The node is stopping, so the wait ended before the fetch did.
    #[error("the node is stopping; the fetch continues on another member, or after the restart")]
    Stopping,
    /// The pin or the pin request failed.
    #[error(transparent)]
    Pin(#[from] PinError),
}

impl FetchRequest {
    /// Adds origins: multiaddresses with peer ids, of which a fetch uses at most 20. The rest become
    /// [surplus](Self::surplus_origins).
    ///
    /// # Errors
    /// The node doesn't fetch, or an origin is wrong.
    pub fn with_origins(mut self, node: &Node, origins: &[String]) -> Result<Self, FetchError> {
        let swarm = node.swarm().filter(|_| node.fetches()).ok_or(FetchError::Off)?;
        for origin in origins {
            let usable = swarm.usable_origin(origin).map_err(|error| FetchError::Origin { reason: error.message })?;
            if usable.len() > ORIGIN_BYTES_MAX {
                return Err(FetchError::Origin {
                    reason: format!("an origin may have at most {ORIGIN_BYTES_MAX} bytes"),
                });
            }
            if !self.origins.contains(&usable) && !self.surplus.contains(&usable) {
                let list = if self.origins.len() < ORIGINS_MAX { &mut self.origins } else { &mut self.surplus };
                list.push(usable);
            }
        }
        Ok(self)
    }

    /// Returns the origins that were left out because a fetch accepts only a limited number, in
    /// [usable](crate::swarm::Swarm::usable_origin) form.
    #[must_use]
    pub fn surplus_origins(&self) -> &[String] {
        &self.surplus
    }

    /// Charges the fetched blocks to a token, if the token has a quota. If the pin has an owner, the owner is charged
    /// instead.
    #[must_use]
    pub fn paid_by(mut self, name: &TokenName, token: &Token) -> Self {
        self.payer = token.quota.map(|_| (name.to_string(), token.usage(0)));
        self
    }
}

impl FetchState {
    /// The failure and the sources that were asked, as one sentence; `None` while blocks arrive.
    #[must_use]
    pub fn details(&self) -> Option<String> {
        let asked = (!self.asked.is_empty()).then(|| format!("asked {}", self.asked.join("; ")));
        let parts: Vec<String> = self.failure.clone().into_iter().chain(asked).collect();
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}

impl PinSet {
    /// Creates or finds an incomplete pin, and makes this node [fetch](Self::fetch) its missing blocks.
    ///
    /// Call [`add`](Self::add) first: that call checks the metadata of an existing pin, and needs no fetch for present blocks.
    ///
    /// The request continues if the future is dropped, so a disconnect can't leave a pin without a fetch.
    ///
    /// # Errors
    /// See [`FetchError`]. The call may be repeated after any error.
    pub async fn request_fetch(
        &self,
        root: &Cid,
        options: &PinOptions,
        request: FetchRequest,
    ) -> Result<PinId, FetchError> {
        if !self.node.fetches() {
            return Err(FetchError::Off);
        }
        let pins = self.clone();
        let root = root.clone();
        let options = options.clone();
        let ordering = runtime::spawn(async move {
            let root = pins.prepare_root(&root).await.map_err(PinError::from)?;
            let new = new_pin(root, &options)?;
            // Fail early if the DAG has lost blocks: a fetch gets only blocks that aren't in the catalog, so it
            // wouldn't restore them.
            pins.node.check_none_lost(new.root, new.mode).await?;
            let pin = pins.open_waiting(new).await?.pin;
            pins.fetch(pin, request).await.map(|()| pin)
        });
        ordering.await.map_err(|_| PinError::from(UNRECORDED))?
    }

    /// Makes this node fetch the missing blocks of a [pin request](Self::pin_request). Another member continues if this
    /// one dies.
    ///
    /// A fetch that is under way moves to this node, since the client may dial only this one. It adds the new origins,
    /// restarts its timeout, and is still charged to the original token.
    ///
    /// # Errors
    /// See [`FetchError`]. The call may be repeated after any error.
    pub async fn fetch(&self, pin: PinId, request: FetchRequest) -> Result<(), FetchError> {
        let node = &self.node;
        if !node.fetches() {
            return Err(FetchError::Off);
        }
        let notes = FetchNotes::read(node, pin, Consistency::Linearizable).await.map_err(PinError::from)?;
        notes.add_origins(node, &request.origins).await.map_err(unwritten)?;
        // Clear the recorded responses of the sources asked so far, since the origins may have changed.
        notes.set_lines(node, FetchTextNoteKind::Asked, &[]).await.map_err(unwritten)?;
        take_job(node, pin, request.payer).await?;
        let mut ordered = node.shared.swarm.requested.lock();
        if ordered.len() < REQUESTED_MAX {
            ordered.insert(pin);
        }
        node.shared.swarm.has_fetch_requests.notify_one();
        Ok(())
    }

    /// The state of a pin's fetch; `None` if none was requested, or once the pin is complete.
    ///
    /// Read the pin afterwards, since its fetch may end at any moment.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn fetch_state(&self, pin: PinId, consistency: Consistency) -> Result<Option<FetchState>, ReadError> {
        let job = UnfinishedFetch::read(&self.node, pin, consistency).await?;
        // A local read is enough: the previous read has already brought this replica up to date.
        let notes = FetchNotes::read(&self.node, pin, Consistency::Local).await?;
        let failure =
            Some(notes.lines(FetchTextNoteKind::Failure).concat()).filter(|reason| job.is_none() && !reason.is_empty());
        let state = FetchState { node: job.map(|job| job.node), failure, asked: notes.lines(FetchTextNoteKind::Asked) };
        Ok((state.node.is_some() || state.failure.is_some()).then_some(state))
    }

    /// Waits until a pin is complete, or its fetch has failed. The wait outlasts changes of the leader.
    ///
    /// # Errors
    /// [`FetchError::Failed`]; [`PinError::Gone`] if somebody removes the pin; [`FetchError::Stopping`].
    pub async fn until_fetched(&self, id: PinId) -> Result<(), FetchError> {
        tokio::select! {
            biased;
            () = self.node.shared.writer.closed() => Err(FetchError::Stopping),
            fetched = self.watch_fetch(id) => fetched,
        }
    }

    async fn watch_fetch(&self, id: PinId) -> Result<(), FetchError> {
        loop {
            let mut ended = pin!(self.node.shared.swarm.ended.notified());
            ended.as_mut().enable();
            let look = async {
                let state = self.fetch_state(id, Consistency::default()).await?;
                Ok::<_, ReadError>((state, self.get(id, Consistency::Local).await?))
            };
            match look.await {
                Ok((_, None)) => return Err(PinError::Gone { pin: id }.into()),
                Ok((_, Some(pin))) if pin.is_complete => return Ok(()),
                Ok((Some(FetchState { node: Some(_), .. }), _)) | Err(ReadError::NotConfirmed { .. }) => {}
                Ok((state, _)) => {
                    let reason = state.and_then(|state| state.details());
                    return Err(FetchError::Failed {
                        reason: reason.unwrap_or_else(|| "no node is fetching the pin".into()),
                    });
                }
                Err(error) => return Err(PinError::from(error).into()),
            }
            let _woken = timeout(POLL_INTERVAL, ended).await;
        }
    }
}

async fn take_job(node: &Node, pin: PinId, payer: Option<(String, TokenUsage)>) -> Result<(), PinError> {
    let me = node.shared.identity.node;
    let mut known = None::<UnfinishedFetch>;
    for _ in 0..ATTEMPTS_MAX {
        let job = match known.clone() {
            Some(job) => UnfinishedFetch { node: me, repeats: job.repeats.wrapping_add(1), ..job },
            None => UnfinishedFetch { node: me, payer: payer.clone(), repeats: 0 },
        };
        match UnfinishedFetch::change(node, pin, known.as_ref(), Some(&job)).await {
            Err(ReferenceError::Differs { .. }) => {
                known = UnfinishedFetch::read(node, pin, Consistency::Linearizable).await?;
            }
            changed => return changed.map_err(unwritten),
        }
    }
    // Every attempt to update the fetch job lost a race with a concurrent request. That request has renewed the job, so
    // the fetch runs anyway: report success.
    Ok(())
}

fn unwritten(error: ReferenceError) -> PinError {
    match error {
        ReferenceError::Write(error) => error.into(),
        _ => UNRECORDED.into(),
    }
}

const UNRECORDED: WriteError = WriteError::Unknown { reason: "the fetch wasn't recorded" };

const ATTEMPTS_MAX: usize = 8;

const REQUESTED_MAX: usize = 1_024;

/// How often a waiting caller polls a fetch that runs on another member.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
