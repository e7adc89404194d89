//! The filters of a listing.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use blockraft_catalog::PinQuery;
use blockraft_node::PinInfo;

use crate::pinning::created_at::PinCreationTime;
use crate::pinning::error::PinningError;
use crate::pinning::pin_request::parse_cid;
use crate::pinning::status::NAMES;

/// The query of `GET /pins`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PinListFilter {
    /// The root CIDs whose pins are listed; `None` for all.
    pub(crate) roots: Option<Vec<Cid>>,
    /// The filters on a pin's name and creation time.
    pub(crate) query: PinQuery,
    /// The pin statuses to list, such as `pinned`.
    statuses: Vec<String>,
    pub(crate) limit: usize,
    pub(crate) meta: BTreeMap<String, String>,
}

impl PinListFilter {
    /// Parses the query. Unknown and contradictory filters are refused, because ignoring them could make a client
    /// remove the wrong pins.
    pub(crate) fn parse(query: &str) -> Result<Self, PinningError> {
        let mut filter = Self {
            roots: None,
            query: PinQuery::default(),
            statuses: Vec::new(),
            limit: LIMIT_DEFAULT,
            meta: BTreeMap::new(),
        };
        let (mut cids, mut given) = (0, BTreeMap::new());
        for (key, value) in form_urlencoded::parse(query.as_bytes()).filter(|(_, value)| !value.is_empty()) {
            let is_list = matches!(&*key, "cid" | "status");
            if !is_list && given.insert(key.clone(), value.clone()).is_some_and(|earlier| earlier != value) {
                return Err(PinningError::bad_request(format!("`{key}` has two values; give the filter once")));
            }
            match &*key {
                "cid" => {
                    let roots = filter.roots.get_or_insert_default();
                    for text in value.split(',') {
                        cids += 1;
                        if cids > CIDS_MAX {
                            return Err(PinningError::bad_request(format!("a listing takes at most {CIDS_MAX} CIDs")));
                        }
                        roots.push(parse_cid(text)?);
                    }
                }
                "name" => filter.query.name = Some(value.into_owned()),
                "match" => (filter.query.is_partial, filter.query.ignores_case) = matching(&value)?,
                "status" => {
                    for status in value.split(',') {
                        if !NAMES.contains(&status) {
                            let names = NAMES.join(", ");
                            return Err(PinningError::bad_request(format!(
                                "{status:?} is not a valid status: use {names}"
                            )));
                        }
                        filter.statuses.push(status.to_owned());
                    }
                }
                "before" => filter.query.before = Some(moment(&value)?.0),
                "after" => filter.query.after = Some(moment(&value)?.0),
                "limit" => {
                    let limit = value.parse().ok().filter(|limit| (1..=LIMIT_MAX).contains(limit));
                    filter.limit = limit.ok_or_else(|| {
                        PinningError::bad_request(format!("`limit` must be a number from 1 to {LIMIT_MAX}"))
                    })?;
                }
                "meta" => {
                    filter.meta = serde_json::from_str(&value).map_err(|_| {
                        PinningError::bad_request("`meta` must be a JSON object of strings, such as {\"app_id\":\"…\"}")
                    })?;
                }
                other => return Err(PinningError::bad_request(format!("there is no filter {other:?}"))),
            }
        }
        if filter.statuses.is_empty() {
            // Without a status filter, the specification lists only `pinned` pins.
            filter.statuses.push("pinned".to_owned());
        }
        Ok(filter)
    }

    /// Whether a pin passes all filters but those of root and status.
    pub(crate) fn takes(&self, pin: &PinInfo, created: PinCreationTime) -> bool {
        self.query.takes_name(pin.ordered_name())
            && self.query.takes_moment(created.0)
            && self.meta.iter().all(|(key, value)| pin.meta().any(|note| note == (key.as_str(), value.as_str())))
    }

    pub(crate) fn wants(&self, status: &str) -> bool {
        self.statuses.iter().any(|wanted| wanted == status)
    }
}

/// Parses the parameter `match`: whether a partial name matches, and whether case is ignored.
fn matching(text: &str) -> Result<(bool, bool), PinningError> {
    match text {
        "exact" => Ok((false, false)),
        "iexact" => Ok((false, true)),
        "partial" => Ok((true, false)),
        "ipartial" => Ok((true, true)),
        other => {
            let refusal = format!("{other:?} is not a valid `match` value: use exact, iexact, partial or ipartial");
            Err(PinningError::bad_request(refusal))
        }
    }
}

fn moment(text: &str) -> Result<PinCreationTime, PinningError> {
    PinCreationTime::parse(text)
        .ok_or_else(|| PinningError::bad_request(format!("{text:?} is not a timestamp such as 2026-01-31T12:00:00Z")))
}

const CIDS_MAX: usize = 10;
const LIMIT_DEFAULT: usize = 10;
const LIMIT_MAX: usize = 1_000;
