//! Searches and counts pins, for every front end.

use core::time::Duration;

use blockraft_blocks::Cid;
use blockraft_catalog::{CatalogReader, PinId, PinListPosition, PinPage, PinQuery, PinRoot, UnpinNameFilter};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::{PinRow, PinRows, PinSearch};
use tokio::time::{Instant, timeout_at};

use crate::pins::pin_info::PinInfo;
use crate::pins::pin_requests::PinState;
use crate::pins::pin_set::PinSet;
use crate::read::read_error::ReadError;
use crate::read_response::ReadResponse;

impl PinSet {
    /// A page of at most `limit` (1 to 1,000) pins, the newest first. A page may be short, or empty, before the end.
    ///
    /// While an upgraded cluster builds its index, the oldest pins come first.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn search(
        &self,
        query: &PinQuery,
        after: Option<PinListPosition>,
        limit: usize,
        consistency: Consistency,
    ) -> Result<ReadResponse<PinPage<PinInfo, PinListPosition>>, ReadError> {
        let owner = self.owner().cloned();
        let query = query.clone();
        let look = move |rows: &CatalogReader<_>| rows.search_pins(owner.as_ref(), &query, after, limit);
        let ReadResponse { value: page, position } = self.node.shared.reader.look_up(consistency, look).await?;
        let mut items: Vec<PinInfo> = page.items.into_iter().filter_map(PinInfo::listed).collect();
        self.restore_cids(&mut items).await?;
        Ok(ReadResponse { value: PinPage { items, next: page.next }, position })
    }

    /// The number of pins that a [search](Self::search) finds, without reading them. `None` for a query with a name, and
    /// until an upgraded cluster has built its index.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn count(&self, query: &PinQuery, consistency: Consistency) -> Result<Option<u64>, ReadError> {
        let owner = self.owner().cloned();
        let query = query.clone();
        let look = move |rows: &CatalogReader<_>| rows.count_pins(owner.as_ref(), &query);
        Ok(self.node.shared.reader.look_up(consistency, look).await?.value)
    }

    /// A page of current search results, with details for display. `None` if `search.after` isn't a valid cursor.
    ///
    /// If the text is a CID, the pins of that root come first, in either CID version.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn rows(&self, search: &PinSearch, limit: usize) -> Result<Option<ReadResponse<PinRows>>, ReadError> {
        let listed = search.after.as_deref().map_or(Some(0), |after| after.strip_prefix(BY_ROOT)?.parse().ok());
        let by_root: Option<(Cid, usize)> = search.text.trim().parse().ok().zip(listed);
        let after = search.after.as_deref().filter(|_| by_root.is_none()).map(PinListPosition::parse);
        if after == Some(None) {
            return Ok(None);
        }
        let mut query = PinQuery::default();
        query.name = Some(search.text.clone()).filter(|text| !text.is_empty());
        query.is_partial = true;
        query.ignores_case = true;
        query.is_complete = (search.is_stuck && !self.node.has_lost_blocks()).then_some(false);
        let mut pins = Vec::new();
        let limit = limit.max(1);
        if let Some((cid, listed)) = &by_root {
            let of_root =
                self.pins_named(PinRoot::any(PinRoot::for_cid(cid).dag_node()), UnpinNameFilter::All).await?.value;
            let unmatched = of_root.into_iter().rev().filter(|pin| !query.takes_name(pin.ordered_name()));
            pins.extend(unmatched.skip(*listed).take(limit));
            self.restore_cids(&mut pins).await?;
        }
        let page = self.search(&query, after.flatten(), limit - pins.len(), Consistency::Linearizable).await?;
        let mut rows = PinRows::default();
        let deadline = Instant::now() + DEFECTS_TIME;
        if let Some((_, listed)) = by_root.filter(|_| pins.len() == limit) {
            rows.next = Some(format!("{BY_ROOT}{}", listed + limit));
        } else {
            rows.next = page.value.next.map(|next| next.to_string());
            pins.extend(page.value.items);
        }
        for pin in pins {
            let mut row = row_of(&pin);
            if let Some(id) = pin.id.filter(|_| !pin.is_complete) {
                let obstacle = self.obstacle(id, deadline).await?;
                row.obstacle = obstacle.map(|text| text.chars().take(OBSTACLE_CHARACTERS_MAX).collect());
            } else if let Some(id) = pin.id
                && let Some(lost) = self.node.lost_blocks_of_pin(id, 1).await?.pop()
            {
                let cid = PinRoot::any(lost).cid();
                row.is_complete = false;
                row.obstacle = Some(format!("blocks are lost, such as {cid}; upload them again, or remove the pin"));
            }
            if !search.is_stuck || row.obstacle.is_some() {
                rows.pins.push(row);
            }
        }
        Ok(Some(ReadResponse { value: rows, position: page.position }))
    }

    /// Explains why a pin is stuck, and what the user should do; `None` if it isn't stuck.
    async fn obstacle(&self, id: PinId, deadline: Instant) -> Result<Option<String>, ReadError> {
        // Read the fetch state first, because its record is deleted when the pin completes.
        let fetch = self.fetch_state(id, Consistency::Local).await?;
        Ok(match (self.state(id).await?, fetch) {
            (PinState::OverQuota, _) => Some(self.quota_refusal(id).await?),
            (PinState::Queued | PinState::Complete | PinState::Gone, _) => None,
            (_, Some(fetch)) if fetch.node.is_some() => None,
            (PinState::Lacks(_), Some(fetch)) => Some(format!(
                "the fetch failed: {}; fetch again, or remove the pin",
                fetch.details().unwrap_or_default()
            )),
            (PinState::Lacks(missing), None) => missing.first().map(|first| {
                format!("blocks are missing, such as {}; upload them, or remove the pin", PinRoot::any(*first).cid())
            }),
            (PinState::Pinning, _) => timeout_at(deadline, self.defect(id))
                .await
                .ok()
                .flatten()
                .map(|defect| format!("{defect}; remove the pin")),
        })
    }
}

fn row_of(pin: &PinInfo) -> PinRow {
    let mut row = PinRow::new(pin.cid.clone(), pin.extent);
    row.id = pin.id.map(|id| id.to_string());
    row.name = pin.ordered_name().to_owned();
    row.owner = pin.owner.as_ref().map(ToString::to_string);
    // Show the reference only for a pin without an expiry. A pin with one is left over from an interrupted deploy, and
    // isn't a version of the reference.
    row.reference = pin.name.kept_reference().filter(|_| pin.expires.is_none()).map(str::to_owned);
    row.bytes = pin.progress.filter(|_| pin.is_measured || !pin.is_complete).map(|held| held.bytes);
    row.created = pin.created.map(|milliseconds| milliseconds / 1_000);
    row.expires = pin.expires.map(|milliseconds| milliseconds / 1_000);
    row.is_complete = pin.is_complete;
    row
}

/// The prefix of a search cursor that points into the pins of one root. It is followed by the number of pins listed so
/// far.
const BY_ROOT: &str = "root-";

/// The maximum time that one page of search results spends checking incomplete pins for malformed blocks.
const DEFECTS_TIME: Duration = Duration::from_secs(3);

/// Limits the length of the explanation for a stuck pin, because a page has to fit in a frame header.
const OBSTACLE_CHARACTERS_MAX: usize = 600;
