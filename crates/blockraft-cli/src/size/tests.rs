use super::*;

#[test]
fn sizes_are_written_for_people() {
    assert_eq!(human(17), "17 B");
    assert_eq!(human(2_560), "2.5 KiB");
    assert_eq!(human(3 << 30), "3.0 GiB");
}
