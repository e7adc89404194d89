//! When a history with small limits forgets and refuses ids.

use blockraft_types::LogIndex;

use crate::requests::history::RequestHistory;
use crate::requests::request::{Key, RequestError};
use crate::requests::stamp::Stamp;

#[test]
pub(crate) fn protocol_1_forgets_by_count_alone() {
    let mut history = Small::default();
    (1..=9).for_each(|id| push(&mut history, key(id, id, None)));
    assert_eq!((ids(&history), history.is_timed()), (vec![8, 9], false));
}

#[test]
fn an_id_stays_until_a_horizon_passes_it() {
    let mut history = Small::default();
    (1..=2).for_each(|id| push(&mut history, key(id, id, None)));
    // The age of the first two counts from here, and a late entry of protocol 1 evicts nothing.
    push(&mut history, key(3, 3, Some(2)));
    push(&mut history, key(4, 4, None));
    assert_eq!(ids(&history), [1, 2, 3, 4]);
    push(&mut history, key(5, 5, Some(0)));
    push(&mut history, key(6, 6, Some(3)));
    assert_eq!(ids(&history), [4, 5, 6]);
    push(&mut history, key(7, 7, Some(6)));
    assert_eq!(ids(&history), [6, 7]);
}

#[test]
pub(crate) fn a_full_history_refuses_new_ids_until_one_is_old_enough() {
    let mut history = full(0);
    assert_eq!(history.find(&key(9, 9, Some(0))).err(), Some(RequestError::Overloaded));
    assert!(history.find(&key(1, 9, Some(0))).unwrap().is_some());
    push(&mut history, key(9, 9, Some(1)));
    assert_eq!(ids(&history), [2, 3, 4, 5, 6, 7, 8, 9]);
}

#[test]
pub(crate) fn a_request_waits_for_earlier_ones_that_may_fill_the_history_or_expire_its_mark() {
    let mut history = Small::default();
    (1..=6).for_each(|id| push(&mut history, key(id, id, Some(0))));
    assert_eq!([0, 1, 2].map(|pushes| history.stays_new(&key(9, 9, Some(0)), pushes)), [true, true, false]);
    let marked = Key { mark: Some(3), ..key(9, 9, Some(6)) };
    assert_eq!([0, 1].map(|pushes| history.stays_new(&marked, pushes)), [true, false]);
    push(&mut history, key(7, 7, Some(6)));
    assert_eq!(history.find(&marked).err(), Some(RequestError::Expired));
}

#[test]
fn ids_from_a_longer_log_age_in_the_new_one() {
    let mut history = full(100);
    push(&mut history, key(9, 5, Some(4)));
    assert_eq!(history.first, 0);
    push(&mut history, key(10, 6, Some(5)));
    assert_eq!(history.first, 4);
}

#[test]
fn requests_without_a_stamp_are_neither_refused_nor_kept_for_ever() {
    let mut history = full(0);
    (9..=12).for_each(|id| push(&mut history, Key { stamp: None, ..key(id, 0, None) }));
    assert_eq!(ids(&history), [5, 6, 7, 8, 9, 10, 11, 12]);
}

type Small = RequestHistory<2, 8>;

fn full(start: u8) -> Small {
    let mut history = Small::default();
    (1..=8).for_each(|id| push(&mut history, key(id, start + id, Some(0))));
    history
}

fn key(id: u8, index: u8, horizon: Option<u64>) -> Key {
    let stamp = Stamp { index: LogIndex(index.into()), horizon: horizon.map(LogIndex) };
    Key { id: [id].into(), fingerprint: 0, mark: None, stamp: Some(stamp) }
}

fn push(history: &mut Small, key: Key) {
    assert!(history.stays_new(&key, 0));
    history.push(key, None, drop);
}

fn ids(history: &Small) -> Vec<u8> {
    history.records.iter().map(|record| record.id[0]).collect()
}
