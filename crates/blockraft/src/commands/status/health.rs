//! The health of a member in JSON.

use serde_json::{Value, json};

pub(crate) use blockraft_client::condition::{Condition, store_trouble};

pub(super) fn add_condition(condition: &Condition, object: &mut Value) {
    object["catch_up"] = json!(condition.catch_up.map(|(done, all)| json!({ "blocks": done, "of": all })));
    object["health"] = json!(condition.health.map(|health| json!({
        "store": health.store.as_str(),
        "free_bytes": health.free_bytes,
        "damaged": health.damaged,
        "repaired": health.repaired,
        "unrepairable": health.unrepairable,
        "lacks_copies": health.lacks_copies,
        "last_scrub": health.last_scrub,
        "scrub_blocks": health.scrub_blocks,
    })));
}
