//! `members transfer` in a cluster of three.

use serde_json::json;

use crate::trio::Trio;

#[test]
fn leadership_moves_only_to_a_running_voter_and_only_for_the_administrator() {
    let mut trio = Trio::start_with_stable_leader();
    let transfer = |trio: &Trio, member: &[&str]| trio.done(&[&["members", "transfer"], member].concat()).remove(0);
    let refusal = |trio: &Trio, arguments: &[&str]| {
        let run = trio.run(&[&["members", "transfer"], arguments].concat());
        assert_eq!(run.code, 1, "{arguments:?}: {}", run.stderr);
        run.stderr
    };
    trio.done(&["status", "--check", "--wait", "60"]);
    assert_eq!(transfer(&trio, &["1"])["leader"], 1);
    assert_eq!(transfer(&trio, &["1"]), json!({ "outcome": "already so", "leader": 1 }));
    assert_eq!(transfer(&trio, &["2"]), json!({ "outcome": "changed", "leader": 2 }));
    trio.line_with(1, r#"who="client:admin" action="members/transfer" objects=["to:2"] outcome="done""#);

    trio.done(&["client", "issue", "guest", "--out", "guest"]);
    assert!(refusal(&trio, &["1", "--client", "guest"]).contains("only the client `admin`"));
    assert!(refusal(&trio, &["9"]).contains("node 9 isn't a member"));

    trio.stop(3);
    trio.wait_until("the leader's notice of the stop", |trio| {
        trio.run(&["status", "--json"]).objects().iter().any(|node| node["node"] == 2 && node["reaches"] == json!([1]))
    });
    assert!(refusal(&trio, &["3"]).contains("node 3 is down"));
    trio.line_with(2, r#"objects=["to:3"] outcome="refused: node 3 is down"#);
    assert_eq!(transfer(&trio, &[]), json!({ "outcome": "changed", "leader": 1 }));
    trio.put(b"after the transfer");

    let (learner, _) = trio.invite();
    assert!(refusal(&trio, &[&learner.to_string()]).contains("node 4 isn't a voter"));
}
