use super::HostLookupCache;

#[tokio::test]
async fn a_name_is_looked_up_and_an_ip_address_is_taken_as_it_is() {
    let names = HostLookupCache::default();
    assert_eq!(names.look_up("[::1]:4001").await, "[::1]:4001".parse().ok());
    // The standard library doesn't parse this form, so it is left to the resolver, like a name.
    for _ in 0..2 {
        assert_eq!(names.look_up("0x7f.1:4001").await, "127.0.0.1:4001".parse().ok());
    }
    assert_eq!(names.look_up("no..such.host:4001").await, None);
    assert_eq!(names.0.lock().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_slow_lookup_serves_later_callers() {
    let names = HostLookupCache::default();
    let found = "127.0.0.1:4001".parse().ok();
    let time = core::time::Duration::from_secs(5);
    let slow = move |_| async move {
        tokio::time::sleep(time).await;
        Ok(found)
    };
    assert_eq!(names.look_up_with("db.test:4001", slow).await, None);
    tokio::time::sleep(time).await;
    assert_eq!(names.look_up_with("db.test:4001", slow).await, found);
}
