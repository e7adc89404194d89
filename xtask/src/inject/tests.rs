use super::{Change, SiteMismatch, Reason, plant};
use crate::mutations::{Mutation, MutationSite};

fn mistake(name: &str, original: &str, mutated: &str) -> Mutation {
    let place = MutationSite {
        file: "a.rs".to_owned(),
        after: String::new(),
        original: original.to_owned(),
        mutated: mutated.to_owned(),
        append: String::new(),
    };
    Mutation {
        name: name.to_owned(),
        description: "It goes wrong.".to_owned(),
        source: "fault 1".to_owned(),
        detected_by: "simulator".to_owned(),
        places: vec![place],
        list: "tests/mutations/a.toml".to_owned(),
    }
}

fn changes(mistakes: &[Mutation]) -> Vec<Change<'_>> {
    let numbered = mistakes.iter().enumerate();
    numbered.map(|(number, mistake)| Change { number, mistake, place: &mistake.places[0] }).collect()
}

fn planted(text: &str, mistakes: &[Mutation]) -> String {
    let planted = plant(text, &changes(mistakes)).unwrap();
    planted.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn reasons(text: &str, mistakes: &[Mutation]) -> Vec<Reason> {
    plant(text, &changes(mistakes)).unwrap_err().into_iter().map(|misfit| misfit.reason).collect()
}

#[test]
fn an_expression_is_chosen_in_parentheses() {
    let text = planted("fn f() -> bool {\n    a() && b()\n}", &[mistake("A", "b()", "true")]);
    assert_eq!(text, "fn f() -> bool { a() && (if crate::mutations::is_made(0) { true } else { b() }) }");
}

#[test]
fn whole_statements_are_chosen_without() {
    let text = planted("fn f() {\n    a();\n    b();\n}", &[mistake("A", "a();\n    b();", "b();")]);
    assert_eq!(text, "fn f() { if crate::mutations::is_made(0) { b(); } else { a(); b(); } }");
    let text =
        planted("fn f() {\n    if a {\n        b();\n    }\n}", &[mistake("A", "if a {\n        b();\n    }", "")]);
    assert_eq!(text, "fn f() { if crate::mutations::is_made(0) { } else { if a { b(); } } }");
}

#[test]
fn mistakes_at_one_text_are_asked_for_in_turn() {
    let text = planted("let x = 1 + 2;", &[mistake("A", "1", "7"), mistake("B", "2", "8"), mistake("C", "2", "9")]);
    let two = "(if crate::mutations::is_made(1) { 8 } else if crate::mutations::is_made(2) { 9 } else { 2 })";
    assert_eq!(text, format!("let x = (if crate::mutations::is_made(0) {{ 7 }} else {{ 1 }}) + {two};"));
}

#[test]
fn a_text_that_is_gone_or_stands_twice_is_a_misfit() {
    let mistakes = [mistake("A", "b()", "c()")];
    assert_eq!(reasons("a()", &mistakes), [Reason::Found { times: 0 }]);
    assert_eq!(reasons("b() + b()", &mistakes), [Reason::Found { times: 2 }]);
}

#[test]
fn what_stands_before_tells_two_equal_texts_apart() {
    let mut second = mistake("A", "b()", "c()");
    second.places[0].after = "+ ".to_owned();
    assert_eq!(planted("b() + b()", &[second]), "b() + (if crate::mutations::is_made(0) { c() } else { b() })");
}

#[test]
fn texts_that_overlap_without_being_equal_are_a_misfit() {
    let mistakes = [mistake("A", "a + b", "a"), mistake("B", "b + c", "c")];
    assert_eq!(reasons("a + b + c", &mistakes), [Reason::Overlaps { name: "A".to_owned() }]);
}

#[test]
fn items_that_wrong_texts_need_are_appended_once() {
    let mut mistakes = [mistake("A", "a", "f()"), mistake("B", "b", "f()")];
    mistakes.iter_mut().for_each(|mistake| mistake.places[0].append = "\nfn f() {}\n".to_owned());
    assert_eq!(plant("a b", &changes(&mistakes)).unwrap().matches("fn f() {}").count(), 1);
}

#[test]
fn the_line_ends_of_a_checkout_dont_matter() {
    assert_eq!(
        planted("a();\r\nb();", &[mistake("A", "a();\nb();", "")]),
        planted("a();\nb();", &[mistake("A", "a();\nb();", "")])
    );
}

#[test]
fn a_misfit_names_the_mistake_and_the_list() {
    let mistakes = [mistake("A", "b()", "c()")];
    let misfits: Vec<SiteMismatch<'_>> = plant("a()", &changes(&mistakes)).unwrap_err();
    let words = misfits.first().unwrap().to_string();
    assert!(
        ["`A`", "tests/mutations/a.toml", "It goes wrong.", "b()"].iter().all(|part| words.contains(part)),
        "{words}"
    );
}
