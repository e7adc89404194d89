//! The checks of the interface's requirements ("claims"), one function each.

use blockraft_types::{EntryKind, HardState, LogIndex, LostLogTail, NodeId, PersistBatchNumber, Position, Term};

use super::directory::{Directory, PowerCutOutcome, TailLossSupport};
use super::model_log::{ModelLog, ok, same};
use crate::batch::LogWriteBatch;
use crate::reader::ReadError;
use crate::state::{Anchor, InvalidLogChange};
use crate::store::{CompactError, CreateGroupError, PersistError, ResetError};

type ClaimCheck = fn(&dyn Directory) -> Result<(), String>;

pub(super) const CLAIMS: &[(&str, ClaimCheck)] = &[
    ("a_new_group_is_empty_after_its_anchor", a_new_group_is_empty_after_its_anchor),
    ("a_group_is_made_once", a_group_is_made_once),
    ("a_group_that_is_not_here_is_named", a_group_that_is_not_here_is_named),
    ("what_was_persisted_comes_back", what_was_persisted_comes_back),
    ("every_batch_gets_its_receipt_in_order", every_batch_gets_its_receipt_in_order),
    ("one_call_syncs_once_however_many_batches", one_call_syncs_once_however_many_batches),
    ("an_empty_call_writes_nothing", an_empty_call_writes_nothing),
    ("a_truncation_drops_the_tail", a_truncation_drops_the_tail),
    ("a_truncation_reaches_batches_of_the_same_call", a_truncation_reaches_batches_of_the_same_call),
    ("a_truncation_beyond_the_end_drops_nothing", a_truncation_beyond_the_end_drops_nothing),
    ("a_hard_state_never_goes_back", a_hard_state_never_goes_back),
    ("a_compaction_moves_the_anchor", a_compaction_moves_the_anchor),
    ("a_log_compacted_to_its_end_goes_on", a_log_compacted_to_its_end_goes_on),
    ("a_reset_begins_anew_and_keeps_the_vote", a_reset_begins_anew_and_keeps_the_vote),
    ("what_does_not_fit_is_refused_whole", what_does_not_fit_is_refused_whole),
    ("reads_are_bounded_and_never_empty_handed", reads_are_bounded_and_never_empty_handed),
    ("a_reader_sees_what_is_persisted_after_it_was_made", a_reader_sees_what_is_persisted_after_it_was_made),
    ("groups_do_not_mix", groups_do_not_mix),
    ("what_has_a_receipt_survives_a_power_cut", what_has_a_receipt_survives_a_power_cut),
    ("a_lost_tail_is_told_until_it_is_made_good", a_lost_tail_is_told_until_it_is_made_good),
];

fn a_new_group_is_empty_after_its_anchor(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let model = ModelLog::born(3, store.as_mut())?;
    model.check(store.as_ref())?;
    same("the groups", &store.groups(), &vec![model.group])?;
    drop(store);
    model.check(directory.open().as_ref())
}

fn a_group_is_made_once(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(3, store.as_mut())?;
    model.fill(store.as_mut(), 1, 2)?;
    match store.create_group(model.group, model.anchor) {
        Err(CreateGroupError::Exists { group }) => same("the group in the error", &group, &model.group)?,
        other => return Err(format!("creating a group twice gave {other:?}")),
    }
    model.check(store.as_ref())
}

fn a_group_that_is_not_here_is_named(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut here = ModelLog::born(1, store.as_mut())?;
    let mut other_model = ModelLog::new(2);
    same("load", &ok("load", store.load(other_model.group))?, &None)?;
    let fits = filled(&mut here.clone(), 1);
    let foreign = filled(&mut other_model, 1);
    match store.persist(vec![fits, foreign]) {
        Err(PersistError::UnknownGroup { group }) => same("the group in the error", &group, &other_model.group)?,
        other => return Err(format!("persisting for an unknown group gave {other:?}")),
    }
    match store.compact(other_model.group, LogIndex::ZERO) {
        Err(CompactError::UnknownGroup { .. }) => {}
        other => return Err(format!("compacting an unknown group gave {other:?}")),
    }
    match store.reset(other_model.group, other_model.anchor) {
        Err(ResetError::UnknownGroup { .. }) => {}
        other => return Err(format!("resetting an unknown group gave {other:?}")),
    }
    match store.reader().entries(other_model.group, LogIndex(1), LogIndex(1), 1) {
        Err(ReadError::UnknownGroup { .. }) => {}
        other => return Err(format!("reading an unknown group gave {other:?}")),
    }
    here.check(store.as_ref())?;
    here.fill(store.as_mut(), 1, 1)?;
    here.check(store.as_ref())
}

fn what_was_persisted_comes_back(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(0, store.as_mut())?;
    let mut batch = model.batch();
    model.vote(&mut batch, 1, Some(1));
    model.append_membership(&mut batch, 1, 3);
    model.append(&mut batch, 1, b"");
    model.append(&mut batch, 1, &[0xEE; 70_000]);
    model.persist(store.as_mut(), batch)?;
    model.check(store.as_ref())?;
    let mut vote_alone = model.batch();
    model.vote(&mut vote_alone, 7, None);
    model.persist(store.as_mut(), vote_alone)?;
    let mut entries_alone = model.batch();
    model.append(&mut entries_alone, 7, b"after a change of term");
    model.append_membership(&mut entries_alone, 7, 5);
    model.persist(store.as_mut(), entries_alone)?;
    let ticket_alone = model.batch();
    model.persist(store.as_mut(), ticket_alone)?;
    model.check(store.as_ref())?;
    for _ in 0..2 {
        drop(store);
        store = directory.open();
        model.check(store.as_ref())?;
    }
    model.fill(store.as_mut(), 8, 3)?;
    model.check(store.as_ref())
}

fn every_batch_gets_its_receipt_in_order(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut one = ModelLog::born(1, store.as_mut())?;
    let mut two = ModelLog::born(2, store.as_mut())?;
    let batches = vec![filled(&mut two, 1), filled(&mut one, 1), filled(&mut two, 2), filled(&mut two, 1)];
    let receipts = ok("persist", store.persist(batches))?;
    let seen: Vec<_> = receipts.iter().map(|receipt| (receipt.group(), receipt.number())).collect();
    let number = PersistBatchNumber;
    let expected = vec![(two.group, number(1)), (one.group, number(1)), (two.group, number(2)), (two.group, number(3))];
    same("the receipts", &seen, &expected)?;
    one.check(store.as_ref())?;
    two.check(store.as_ref())
}

fn groups_do_not_mix(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let ids = [u32::MAX, 0, 256, 1, 255];
    let mut authors = Vec::new();
    for id in ids {
        authors.push(ModelLog::born(id, store.as_mut())?);
    }
    for round in 1..=3 {
        let mut batches = Vec::new();
        for (nth, model) in authors.iter_mut().enumerate() {
            let mut batch = model.batch();
            model.vote(&mut batch, round, Some(nth as u64 + 1));
            if nth == 2 && round == 3 {
                model.truncate(&mut batch, 2);
            }
            for _ in 0..=nth {
                model.append(&mut batch, round, &[nth as u8; 9]);
            }
            batches.push(batch);
        }
        ok("persist", store.persist(batches))?;
    }
    ok("compact", store.compact(authors[3].group, LogIndex(4)))?;
    authors[3].compacted(4);
    ok("reset", store.reset(authors[4].group, elsewhere()))?;
    authors[4].reset(elsewhere());
    same("the groups", &store.groups(), &[0, 1, 255, 256, u32::MAX].map(blockraft_types::GroupId).to_vec())?;
    authors.iter().try_for_each(|model| model.check(store.as_ref()))?;
    drop(store);
    let store = directory.open();
    authors.iter().try_for_each(|model| model.check(store.as_ref()))
}

fn one_call_syncs_once_however_many_batches(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut authors = Vec::new();
    for id in 0..8 {
        authors.push(ModelLog::born(id, store.as_mut())?);
    }
    let before = store.totals();
    let batches = (0..64).map(|nth| filled(&mut authors[nth % 8], 4)).collect();
    ok("persist", store.persist(batches))?;
    let after = store.totals();
    let syncs = after.syncs - before.syncs;
    // All batches must share one sync. A second sync is allowed for data that a store keeps outside the log, such as
    // each group's last index.
    if syncs == 0 || syncs > 2 {
        return Err(format!("64 batches of 8 groups took {syncs} syncs"));
    }
    if after.bytes_written <= before.bytes_written {
        return Err("256 entries were written without writing a byte".into());
    }
    authors.iter().try_for_each(|model| model.check(store.as_ref()))
}

fn an_empty_call_writes_nothing(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let model = ModelLog::born(1, store.as_mut())?;
    let before = store.totals();
    same("the receipts", &ok("persist", store.persist(Vec::new()))?.len(), &0)?;
    same("the totals", &store.totals(), &before)?;
    model.check(store.as_ref())
}

fn a_truncation_drops_the_tail(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    model.fill(store.as_mut(), 1, 5)?;
    model.fill(store.as_mut(), 2, 5)?;
    let mut batch = model.batch();
    model.append_membership(&mut batch, 4, 3);
    model.persist(store.as_mut(), batch)?;
    for (from, term, count) in [(11, 5, 0), (8, 5, 2), (7, 6, 9), (3, 7, 0), (1, 8, 0), (1, 9, 3)] {
        let mut batch = model.batch();
        model.truncate(&mut batch, from);
        for _ in 0..count {
            model.append(&mut batch, term, b"rewritten");
        }
        model.persist(store.as_mut(), batch)?;
        model.check(store.as_ref())?;
        drop(store);
        store = directory.open();
        model.check(store.as_ref())?;
    }
    Ok(())
}

fn a_truncation_reaches_batches_of_the_same_call(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    model.fill(store.as_mut(), 1, 4)?;
    let appended = filled(&mut model, 6);
    let mut into_it = model.batch();
    model.truncate(&mut into_it, 8);
    model.append(&mut into_it, 2, b"over the sixth to last");
    let mut below_it = model.batch();
    model.truncate(&mut below_it, 3);
    model.append(&mut below_it, 3, b"over all");
    let more = filled(&mut model, 2);
    ok("persist", store.persist(vec![appended, into_it, below_it, more]))?;
    model.check(store.as_ref())?;
    drop(store);
    model.check(directory.open().as_ref())
}

fn a_truncation_beyond_the_end_drops_nothing(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    for from in [1, 4, 99, u64::MAX] {
        let mut batch = model.batch();
        model.truncate(&mut batch, from);
        model.append(&mut batch, 1, b"next");
        model.append(&mut batch, 1, b"next");
        model.persist(store.as_mut(), batch)?;
        model.check(store.as_ref())?;
    }
    drop(store);
    model.check(directory.open().as_ref())
}

fn what_does_not_fit_is_refused_whole(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    let mut other = ModelLog::born(2, store.as_mut())?;
    model.fill(store.as_mut(), 2, 5)?;
    ok("compact", store.compact(model.group, LogIndex(2)))?;
    model.compacted(2);
    let last = model.last().position;
    let good = model.next_entry(2, EntryKind::Command, b"good");
    let mut gap = good.clone();
    gap.head.position.index = gap.head.position.index.next();
    let mut overlap = good.clone();
    overlap.head.position.index = last.index;
    let older = model.next_entry(1, EntryKind::Command, b"of an older term");
    let mut foreign = good.clone();
    foreign.head.chain = elsewhere().chain;
    let mut torn = good.clone();
    torn.body = "tail".into();
    let cases = [
        (None, gap, "OutOfOrder"),
        (None, overlap, "OutOfOrder"),
        (None, older, "OutOfOrder"),
        (None, foreign, "BreaksChain"),
        (None, torn, "ForeignBody"),
        (Some(LogIndex(4)), good.clone(), "OutOfOrder"),
        (Some(LogIndex(2)), good.clone(), "TruncatesCompacted"),
        (Some(LogIndex(0)), good, "TruncatesCompacted"),
    ];
    for (truncate_from, entry, expected) in cases {
        let what = format!("{:?} after truncating from {truncate_from:?}", entry.head.position);
        let mut draft = model.clone();
        let fits = filled(&mut other.clone(), 1);
        let mut invalid_change = draft.batch();
        draft.vote(&mut invalid_change, 99, Some(9));
        invalid_change.truncate_from = truncate_from;
        invalid_change.entries.push(entry);
        let verdict = store.persist(vec![fits, invalid_change]);
        refused(&what, verdict, expected)?;
        model.check(store.as_ref())?;
        other.check(store.as_ref())?;
    }
    model.fill(store.as_mut(), 2, 1)?;
    other.fill(store.as_mut(), 2, 1)?;
    drop(store);
    let store = directory.open();
    model.check(store.as_ref())?;
    other.check(store.as_ref())
}

fn a_hard_state_never_goes_back(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    for (term, voted_for) in [(3, None), (3, Some(2)), (3, Some(2)), (4, Some(1)), (9, None)] {
        let mut batch = model.batch();
        model.vote(&mut batch, term, voted_for);
        model.persist(store.as_mut(), batch)?;
        model.check(store.as_ref())?;
        let backward = HardState { term: Term(term - 1), voted_for: None };
        let revoted = Some(NodeId(8));
        let mut regressions = vec![backward];
        if voted_for.is_some() {
            regressions.push(HardState { voted_for: revoted, ..model.hard_state });
            regressions.push(HardState { voted_for: None, ..model.hard_state });
        }
        for next in regressions {
            let mut batch = model.batch();
            batch.hard_state = Some(next);
            refused(&format!("{next:?} after {:?}", model.hard_state), store.persist(vec![batch]), "HardState")?;
            model.check(store.as_ref())?;
        }
    }
    drop(store);
    model.check(directory.open().as_ref())
}

fn a_compaction_moves_the_anchor(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    for term in [1, 2, 5] {
        let mut batch = model.batch();
        model.append_membership(&mut batch, term, term);
        model.persist(store.as_mut(), batch)?;
        model.fill(store.as_mut(), term, 5)?;
    }
    for through in [0, 3, 6, 5, 7, 17] {
        let anchor = ok("compact", store.compact(model.group, LogIndex(through)))?;
        model.compacted(through);
        same("the anchor", &anchor, &model.anchor)?;
        model.check(store.as_ref())?;
        drop(store);
        store = directory.open();
        model.check(store.as_ref())?;
    }
    match store.compact(model.group, LogIndex(19)) {
        Err(CompactError::BeyondEnd { last, .. }) => same("the log end in the error", &last, &model.last().position)?,
        other => return Err(format!("compacting beyond the end gave {other:?}")),
    }
    model.fill(store.as_mut(), 6, 2)?;
    model.check(store.as_ref())
}

fn a_log_compacted_to_its_end_goes_on(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    for round in 1..=3 {
        model.fill(store.as_mut(), round, 3)?;
        let end = model.last_index();
        ok("compact", store.compact(model.group, LogIndex(end)))?;
        model.compacted(end);
        model.check(store.as_ref())?;
        drop(store);
        store = directory.open();
        model.check(store.as_ref())?;
    }
    Ok(())
}

fn a_reset_begins_anew_and_keeps_the_vote(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    let mut batch = model.batch();
    model.vote(&mut batch, 40, Some(2));
    model.persist(store.as_mut(), batch)?;
    model.fill(store.as_mut(), 3, 9)?;
    let behind = Anchor { position: Position { term: Term(2), index: LogIndex(4) }, ..elsewhere() };
    for anchor in [elsewhere(), behind] {
        ok("reset", store.reset(model.group, anchor))?;
        model.reset(anchor);
        model.check(store.as_ref())?;
        drop(store);
        store = directory.open();
        model.check(store.as_ref())?;
        model.fill(store.as_mut(), 33, 3)?;
        model.check(store.as_ref())?;
    }
    drop(store);
    model.check(directory.open().as_ref())
}

fn reads_are_bounded_and_never_empty_handed(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    let mut batch = model.batch();
    for bytes in [10, 0, 300, 5_000, 1, 1, 64, 0] {
        model.append(&mut batch, 1, &vec![7; bytes]);
    }
    model.persist(store.as_mut(), batch)?;
    for first in 1..=10 {
        for last in 1..=10 {
            for bytes_max in [0, 1, 64, 138, 139, 500, 5_600, u64::MAX] {
                model.check_read(store.as_ref(), LogIndex(first), LogIndex(last), bytes_max)?;
            }
        }
    }
    match store.reader().entries(model.group, LogIndex::ZERO, LogIndex(1), 1) {
        Err(ReadError::Compacted { .. }) => Ok(()),
        other => Err(format!("reading the index before the first entry gave {other:?}")),
    }
}

fn a_reader_sees_what_is_persisted_after_it_was_made(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    let reader = store.reader();
    for count in 1..=3 {
        model.fill(store.as_mut(), 1, count)?;
        let read = ok("entries", reader.entries(model.group, LogIndex(1), LogIndex(99), u64::MAX))?;
        same("the entries", &read, &model.entries)?;
    }
    Ok(())
}

fn what_has_a_receipt_survives_a_power_cut(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    for round in 1..=4 {
        let mut batch = model.batch();
        model.vote(&mut batch, round, Some(1));
        if round == 3 {
            model.truncate(&mut batch, 2);
        }
        model.append(&mut batch, round, b"acknowledged");
        model.persist(store.as_mut(), batch)?;
        if round == 4 {
            ok("compact", store.compact(model.group, LogIndex(1)))?;
            model.compacted(1);
        }
        drop(store);
        if directory.cut_power() == PowerCutOutcome::Impossible {
            return Ok(());
        }
        store = directory.open();
        model.check(store.as_ref())?;
    }
    Ok(())
}

fn a_lost_tail_is_told_until_it_is_made_good(directory: &dyn Directory) -> Result<(), String> {
    let mut store = directory.open();
    let mut model = ModelLog::born(1, store.as_mut())?;
    let mut batch = model.batch();
    model.vote(&mut batch, 3, Some(2));
    model.persist(store.as_mut(), batch)?;
    model.fill(store.as_mut(), 2, 4)?;
    model.fill(store.as_mut(), 3, 2)?;
    drop(store);
    directory.remember();
    let mut left = model.clone();

    // Truncate and append, then lose those writes: the truncated entries reappear, and the entries written in their
    // place are gone.
    let mut store = directory.open();
    let mut batch = model.batch();
    model.vote(&mut batch, 7, Some(3));
    model.truncate(&mut batch, 6);
    model.persist(store.as_mut(), batch)?;
    model.fill(store.as_mut(), 7, 5)?;
    drop(store);
    if directory.lose_tail() == TailLossSupport::Impossible {
        return Ok(());
    }
    left.hard_state = model.hard_state;
    left.lost_tail = Some(LostLogTail { term: Term(7), index: LogIndex(10) });

    // Check that the lost tail is still reported after another restart, and after appending any number of entries from
    // terms that the member had already seen.
    let mut store = directory.open();
    left.check(store.as_ref())?;
    left.fill(store.as_mut(), 7, 9)?;
    ok("compact", store.compact(left.group, LogIndex(3)))?;
    left.compacted(3);
    left.check(store.as_ref())?;
    drop(store);
    let mut store = directory.open();
    left.check(store.as_ref())?;
    let mut batch = left.batch();
    left.vote(&mut batch, 8, None);
    left.persist(store.as_mut(), batch)?;
    left.check(store.as_ref())?;

    let mut later = left.clone();
    later.lost_tail = None;
    later.fill(store.as_mut(), 8, 1)?;
    later.check(store.as_ref())?;
    drop(store);
    directory.remember();
    let mut store = directory.open();
    later.check(store.as_ref())?;
    later.fill(store.as_mut(), 8, 2)?;
    drop(store);

    // Lose the log's last entries a second time, to check that installing a snapshot also clears the record of the
    // loss.
    directory.lose_tail();
    let mut store = directory.open();
    let index = later.last().position.index;
    later.entries.truncate(later.entries.len() - 2);
    later.lost_tail = Some(LostLogTail { term: Term(8), index });
    later.check(store.as_ref())?;
    ok("reset", store.reset(later.group, elsewhere()))?;
    later.reset(elsewhere());
    later.lost_tail = None;
    later.check(store.as_ref())?;
    drop(store);
    later.check(directory.open().as_ref())
}

/// Appends `count` commands to the model, in the term of its last entry, and returns them as a batch.
fn filled(model: &mut ModelLog, count: u64) -> LogWriteBatch {
    let mut batch = model.batch();
    let term = model.last().position.term.0.max(1);
    for _ in 0..count {
        model.append(&mut batch, term, b"command");
    }
    batch
}

/// Returns an anchor that matches no entry of the test's log, like that of an installed snapshot.
fn elsewhere() -> Anchor {
    let chain = blockraft_types::ChainDigest::from_bytes([0x5A; 16]);
    Anchor { position: Position { term: Term(30), index: LogIndex(1_000) }, chain }
}

fn refused<T: std::fmt::Debug>(what: &str, verdict: Result<T, PersistError>, expected: &str) -> Result<(), String> {
    let name = match &verdict {
        Err(PersistError::Misfit { source, .. }) => match source {
            InvalidLogChange::HardStateRegressed { .. } => "HardState",
            InvalidLogChange::TruncatesCompacted { .. } => "TruncatesCompacted",
            InvalidLogChange::OutOfOrder { .. } => "OutOfOrder",
            InvalidLogChange::BreaksChain { .. } => "BreaksChain",
            InvalidLogChange::ForeignBody { .. } => "ForeignBody",
        },
        _ => "none",
    };
    if name == expected { Ok(()) } else { Err(format!("{what} gave {verdict:?}, expected Misfit::{expected}")) }
}
