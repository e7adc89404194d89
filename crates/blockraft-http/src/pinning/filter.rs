//! The filters of a listing.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use blockraft_node::PinInfo;

use crate::pinning::order::parse_cid;
use crate::pinning::refusal::Refusal;
use crate::pinning::status::NAMES;
use crate::pinning::when::When;

/// The query of `GET /pins`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Filter {
    /// The roots; `None` for all.
    pub(crate) roots: Option<Vec<Cid>>,
    name: Option<String>,
    matching: Matching,
    /// Names of states.
    pub(crate) statuses: Vec<String>,
    before: Option<When>,
    after: Option<When>,
    pub(crate) limit: usize,
    meta: BTreeMap<String, String>,
}

/// How names are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Matching {
    is_partial: bool,
    ignores_case: bool,
}

impl Filter {
    /// Unknown and contradictory filters are refused: a listing without them could have a client remove the wrong pins.
    pub(crate) fn parse(query: &str) -> Result<Self, Refusal> {
        let mut filter = Self {
            roots: None,
            name: None,
            matching: Matching { is_partial: false, ignores_case: false },
            statuses: Vec::new(),
            before: None,
            after: None,
            limit: LIMIT_DEFAULT,
            meta: BTreeMap::new(),
        };
        let (mut cids, mut given) = (0, BTreeMap::new());
        for (key, value) in form_urlencoded::parse(query.as_bytes()).filter(|(_, value)| !value.is_empty()) {
            let is_list = matches!(&*key, "cid" | "status");
            if !is_list && given.insert(key.clone(), value.clone()).is_some_and(|earlier| earlier != value) {
                return Err(Refusal::bad_request(format!("`{key}` has two values; give the filter once")));
            }
            match &*key {
                "cid" => {
                    let roots = filter.roots.get_or_insert_default();
                    for text in value.split(',') {
                        cids += 1;
                        if CIDS_MAX < cids {
                            return Err(Refusal::bad_request(format!("a listing takes at most {CIDS_MAX} CIDs")));
                        }
                        roots.push(parse_cid(text)?);
                    }
                }
                "name" => filter.name = Some(value.into_owned()),
                "match" => filter.matching = Matching::parse(&value)?,
                "status" => {
                    for status in value.split(',') {
                        if !NAMES.contains(&status) {
                            let names = NAMES.join(", ");
                            return Err(Refusal::bad_request(format!("{status:?} is no status: use {names}")));
                        }
                        filter.statuses.push(status.to_owned());
                    }
                }
                "before" => filter.before = Some(moment(&value)?),
                "after" => filter.after = Some(moment(&value)?),
                "limit" => {
                    let limit = value.parse().ok().filter(|limit| (1..=LIMIT_MAX).contains(limit));
                    filter.limit = limit
                        .ok_or_else(|| Refusal::bad_request(format!("`limit` is a number from 1 to {LIMIT_MAX}")))?;
                }
                "meta" => {
                    filter.meta = serde_json::from_str(&value).map_err(|_| {
                        Refusal::bad_request("`meta` is a JSON object of texts, such as {\"app_id\":\"…\"}")
                    })?;
                }
                other => return Err(Refusal::bad_request(format!("there is no filter {other:?}"))),
            }
        }
        if filter.statuses.is_empty() {
            // The specification's default.
            filter.statuses.push("pinned".to_owned());
        }
        Ok(filter)
    }

    /// Whether a pin passes all filters but those of root and status.
    pub(crate) fn takes(&self, pin: &PinInfo, created: When) -> bool {
        self.name.as_ref().is_none_or(|name| self.matching.is_match(name, pin.ordered_name()))
            && self.before.is_none_or(|before| created < before)
            && self.after.is_none_or(|after| after < created)
            && self.meta.iter().all(|(key, value)| pin.meta().any(|note| note == (key.as_str(), value.as_str())))
    }
}

impl Matching {
    fn parse(text: &str) -> Result<Self, Refusal> {
        let (is_partial, ignores_case) = match text {
            "exact" => (false, false),
            "iexact" => (false, true),
            "partial" => (true, false),
            "ipartial" => (true, true),
            other => {
                let refusal = format!("{other:?} is no way to match names: use exact, iexact, partial or ipartial");
                return Err(Refusal::bad_request(refusal));
            }
        };
        Ok(Self { is_partial, ignores_case })
    }

    fn is_match(self, wanted: &str, name: &str) -> bool {
        let (wanted, name) = match self.ignores_case {
            true => (wanted.to_lowercase(), name.to_lowercase()),
            false => (wanted.to_owned(), name.to_owned()),
        };
        if self.is_partial { name.contains(&wanted) } else { name == wanted }
    }
}

fn moment(text: &str) -> Result<When, Refusal> {
    When::parse(text).ok_or_else(|| Refusal::bad_request(format!("{text:?} is no time such as 2026-01-31T12:00:00Z")))
}

const CIDS_MAX: usize = 10;
const LIMIT_DEFAULT: usize = 10;
const LIMIT_MAX: usize = 1_000;
