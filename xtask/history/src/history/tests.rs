use crate::history::story::HistoryBuilder;
use crate::history::{Consistency, Continuation, HistoryWriter, Observation, read};

#[test]
fn what_was_written_is_read_back() {
    let told = HistoryBuilder::default()
        .put("a", Observation::Created)
        .get("a", Consistency::Local, Observation::Wrong)
        .delete("a", Observation::Deleted)
        .unknown()
        .list(&["b", "c"])
        .put("d", Observation::AlreadyPresent)
        .refused();
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("history.jsonl");
    let writer = HistoryWriter::append(&path).unwrap();
    for operation in &told.operations {
        writer.sender().blocking_send(operation.clone()).unwrap();
    }
    writer.finish().unwrap();
    assert_eq!(read(&path).unwrap(), told.operations);
}

#[test]
fn a_line_that_is_no_operation_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("history.jsonl");
    std::fs::write(&path, "{\"client\":1}\n").unwrap();
    assert!(read(&path).unwrap_err().to_string().ends_with("history.jsonl:1 is not an operation"));
}

#[test]
fn a_history_goes_on_behind_its_last_operation_with_new_clients() {
    let dir = tempfile::tempdir().unwrap();
    let beginning = Continuation { begins_ns: 0, first_client: 0 };
    assert_eq!(Continuation::behind(&dir.path().join("none")).unwrap(), beginning);
    let story = HistoryBuilder::default()
        .put("a", Observation::Created)
        .during(5, 90)
        .by(4)
        .put("b", Observation::Created)
        .during(7, 8);
    assert_eq!(Continuation::of(&story.operations), Continuation { begins_ns: 91, first_client: 5 });
}
