//! Finds the members whose settings differ from those of the other members.

use std::collections::BTreeMap;

use blockraft_catalog::ReferenceTarget;
use blockraft_catalog::settings_records::SettingHeadRecord;
use blockraft_client::internal::reports::QueriedMember;
use blockraft_client::{Client, Consistency, DagError, ListedReference};
use blockraft_node::internal::SETTINGS;
use blockraft_types::NodeId;
use serde::de::DeserializeOwned;

use crate::cluster_settings::records::{NO_GATEWAY, SETTING_REPORTS_PREFIX, SettingReport};
use crate::cluster_settings::values::listed;
use crate::settings::shared::{DENYLIST, KEYS};

/// Returns a message for each setting in which members differ, and one if no member has a gateway to serve
/// `http_sites`.
///
/// `nodes` is from [`Client::status_all`]. Needs no quorum.
///
/// # Errors
/// A request failed.
pub async fn differences(client: &Client, nodes: &[QueriedMember]) -> Result<Vec<String>, DagError> {
    let records = listed(client, SETTING_REPORTS_PREFIX, Consistency::Local).await?;
    let heads = listed(client, SETTINGS, Consistency::Local).await?;
    let marks = listed(client, NO_GATEWAY, Consistency::Local).await?;
    let stances = |node: NodeId| Some((node, record(&records, &format!("{SETTING_REPORTS_PREFIX}{}", node.0))?));
    let members = nodes.iter().filter_map(|(member, _)| stances(member.node));
    let is_set = |key: &str| {
        record::<SettingHeadRecord>(&heads, &format!("{SETTINGS}{key}")).is_some_and(|head| head.value.is_some())
    };
    let mut sentences = compare(&members.collect(), is_set);
    let lacks_gateway =
        |(member, _): &QueriedMember| record::<()>(&marks, &format!("{NO_GATEWAY}{}", member.node.0)).is_some();
    if !nodes.is_empty() && nodes.iter().all(lacks_gateway) {
        sentences.push(UNSERVED.to_owned());
    }
    Ok(sentences)
}

const UNSERVED: &str = "no member can serve http_sites, because none has a gateway: set http_gateway in the \
    blockraft.toml of a member, and restart that member";

fn record<R: DeserializeOwned>(all: &[ListedReference], name: &str) -> Option<R> {
    ReferenceTarget(all.iter().find(|listed| listed.name == name)?.current.target.clone()).record().ok()
}

fn compare(members: &BTreeMap<NodeId, Vec<SettingReport>>, is_set: impl Fn(&str) -> bool) -> Vec<String> {
    let mut sentences = Vec::new();
    for (index, key) in KEYS.iter().enumerate() {
        let mut groups = BTreeMap::<_, Vec<String>>::new();
        for (node, stances) in members {
            let setting_report = stances.get(index).copied().unwrap_or_default();
            groups.entry(setting_report.own).or_default().push(format!("node {node}"));
            if setting_report.fails {
                let hint = "see `cluster_setting_unusable` in its log";
                sentences.push(format!("node {node} can't use the cluster's {key}: {hint}"));
            }
        }
        if groups.len() > 1 && (*key == DENYLIST || !is_set(key)) {
            let mut groups: Vec<String> = groups.into_values().map(|nodes| nodes.join(", ")).collect();
            groups.sort();
            let rest = if *key == DENYLIST {
                "FILE --append` for each own list, then leave only a comment line (#) in those files"
            } else {
                "VALUE`"
            };
            let groups = groups.join(" | ");
            sentences.push(format!("members differ in {key} ({groups}): run `blockraft config set {key} {rest}"));
        }
    }
    sentences
}

#[cfg(test)]
mod tests {
    use blockraft_catalog::settings_records::cid_of;
    use blockraft_types::NodeId;

    use super::compare;
    use crate::cluster_settings::records::SettingReport;
    use crate::settings::shared::KEYS;

    #[test]
    fn a_value_of_the_cluster_ends_every_difference_but_that_of_denylists() {
        let own = vec![SettingReport { own: Some([0xff; 4]), fails: false }; KEYS.len()];
        let _fits = cid_of(&own);
        let mut members = [1, 2].map(|node| (NodeId(node), own.clone())).into();
        assert!(compare(&members, |_| false).is_empty());
        members.insert(NodeId(3), Vec::new());
        assert_eq!(compare(&members, |_| false).len(), KEYS.len());
        let left = compare(&members, |_| true);
        assert!(left.len() == 1 && left[0].contains("http_denylist (node 1, node 2 | node 3)"), "{left:?}");
        assert!(left[0].contains("comment line"), "a node doesn't start with an emptied file");
        assert!(left[0].contains("--append"), "without it, the advice would lift the takedowns of the cluster");
    }
}
