//! The format of the file `member`.

use blockraft_raft::NodeId;
use blockraft_test_inputs::check_parser;

use crate::durable::record::{DecodeError, FirstStart, MemberRecord, NewMember, PartRecord, with_checksum};

#[test]
fn the_first_format_stays_as_it_is() {
    let record = MemberRecord {
        member: NewMember::parse(FirstStart::Join, NodeId(4), "4=[::1]:7004, 1=a:7000").unwrap(),
        store: PartRecord { kind: "flatfs".to_owned(), is_inside: false },
        table: PartRecord { kind: "lsm".to_owned(), is_inside: true },
    };
    let golden = format!("{BODY}checksum 429289d290f6b7fc\n");
    assert_eq!(record.encode(), golden);
    assert_eq!(MemberRecord::decode(golden.as_bytes()), Ok(record));
}

#[test]
fn every_changed_bit_and_every_truncation_is_damage_and_not_a_newer_format() {
    let intact = with_checksum(BODY).into_bytes();
    for position in 0..intact.len() {
        assert_eq!(MemberRecord::decode(&intact[..position]), Err(DecodeError::Damaged));
        for bit in 0..8 {
            let mut bytes = intact.clone();
            bytes[position] ^= 1 << bit;
            assert_eq!(MemberRecord::decode(&bytes), Err(DecodeError::Damaged));
        }
    }
    let newer = with_checksum(&BODY.replace("member 1", "member 2"));
    assert_eq!(MemberRecord::decode(newer.as_bytes()), Err(DecodeError::Newer));
}

#[test]
fn mutated_records_list_their_own_member() {
    check_parser(&[BODY], |body| {
        let decoded = MemberRecord::decode(with_checksum(&String::from_utf8_lossy(body)).as_bytes());
        decoded.inspect(|record| assert!(record.member.addresses.contains_key(&record.member.id))).is_ok()
    });
}

const BODY: &str = "\
blockraft member 1
id 4
first-start join
members 1=a:7000,4=[::1]:7004
store flatfs elsewhere
table lsm inside
";
