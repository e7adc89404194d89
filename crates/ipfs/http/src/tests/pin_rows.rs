//! Lists of pins from the index: the rows of the web page, and deep pages of `/pins`.

use blockraft_blocks::Codec;
use serde_json::{Value, json};

use crate::tests::pinning::{get, request_pin, send};
use crate::tests::site::Site;

#[tokio::test]
async fn pins_are_paged_counted_searched_and_removed_one_by_one() {
    let site = Site::new().await;
    let cid = site.add_block(Codec::RAW, "kept").await.to_string();
    let mut pin_requests = Vec::new();
    for number in 0..51 {
        pin_requests.push(request_pin(&site, json!({ "cid": cid, "name": format!("Pin-{number}.") })).await);
    }
    let absent = "bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy";
    request_pin(&site, json!({ "cid": absent, "name": "lost" })).await;

    let deep = get(&site, &format!("/pins?limit=2&before={}", pin_requests[40]["created"].as_str().unwrap())).await;
    assert_eq!((&deep["count"], &deep["results"][1]["requestid"]), (&json!(40), &pin_requests[38]["requestid"]));
    assert_eq!(get(&site, "/pins?limit=1&status=pinned,failed").await["count"], 52);

    let names = |page: &Value| Value::from_iter(page["pins"].as_array().unwrap().iter().map(|pin| pin["name"].clone()));
    let first = get(&site, "/page/pins").await;
    assert_eq!(json!([first["total"], first["unfinished"], first["pins"][1]["bytes"]]), json!([52, 1, 4]));
    let last = get(&site, &format!("/page/pins?after={}", first["next"].as_str().unwrap())).await;
    assert_eq!((names(&last), &last["next"]), (json!(["Pin-1.", "Pin-0."]), &Value::Null));
    let stuck = get(&site, "/page/pins?stuck=true").await;
    assert_eq!(names(&stuck), json!(["lost"]));
    assert!(stuck["pins"][0]["reason"].as_str().unwrap().contains(absent), "{stuck}");

    let by_cid = get(&site, &format!("/page/pins?search=+{cid}")).await;
    let rest = get(&site, &format!("/page/pins?search={cid}&after={}", by_cid["next"].as_str().unwrap())).await;
    assert_eq!(json!([names(&by_cid)[0], names(&rest), rest["next"]]), json!(["Pin-50.", ["Pin-0."], null]));

    let by_part = get(&site, &format!("/page/pins?cid_part={}", &absent[20..30])).await;
    assert_eq!(json!([names(&by_part), by_part["next"], by_part["scope"]]), json!([["lost"], null, "admin"]));
    let common = get(&site, "/page/pins?cid_part=bafk").await;
    assert_eq!((names(&common), &common["next"]), (names(&first), &first["next"]));

    let found = get(&site, "/page/pins?search=pIN-7").await;
    assert_eq!(names(&found), json!(["Pin-7."]));
    let row = format!("/page/pins/{}", found["pins"][0]["id"].as_str().unwrap());
    for status in [202, 404] {
        assert_eq!(send(&site, "DELETE", &row, &Value::Null).await.status, status);
    }
    assert_eq!(get(&site, "/pins").await["count"], 50);
    for query in ["after=zz", "after=root-1", "stuck=1", "owner=ann"] {
        assert_eq!(send(&site, "GET", &format!("/page/pins?{query}"), &Value::Null).await.status, 400);
    }
}
