use super::{Change, Reason, SiteMismatch, inject};
use crate::mutations::{Mutation, MutationSite};

fn mutation(name: &str, original: &str, mutated: &str) -> Mutation {
    let site = MutationSite {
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
        places: vec![site],
        list: "tests/mutations/a.toml".to_owned(),
    }
}

fn changes(mutations: &[Mutation]) -> Vec<Change<'_>> {
    let numbered = mutations.iter().enumerate();
    numbered.map(|(number, mutation)| Change { number, mutation, site: &mutation.places[0] }).collect()
}

fn injected(text: &str, mutations: &[Mutation]) -> String {
    let injected = inject(text, &changes(mutations)).unwrap();
    injected.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn reasons(text: &str, mutations: &[Mutation]) -> Vec<Reason> {
    inject(text, &changes(mutations)).unwrap_err().into_iter().map(|mismatch| mismatch.reason).collect()
}

#[test]
fn an_expression_is_chosen_in_parentheses() {
    let text = injected("fn f() -> bool {\n    a() && b()\n}", &[mutation("A", "b()", "true")]);
    assert_eq!(text, "fn f() -> bool { a() && (if crate::mutations::is_made(0) { true } else { b() }) }");
}

#[test]
fn whole_statements_are_chosen_without() {
    let text = injected("fn f() {\n    a();\n    b();\n}", &[mutation("A", "a();\n    b();", "b();")]);
    assert_eq!(text, "fn f() { if crate::mutations::is_made(0) { b(); } else { a(); b(); } }");
    let text =
        injected("fn f() {\n    if a {\n        b();\n    }\n}", &[mutation("A", "if a {\n        b();\n    }", "")]);
    assert_eq!(text, "fn f() { if crate::mutations::is_made(0) { } else { if a { b(); } } }");
}

#[test]
fn mutations_at_one_text_are_asked_for_in_turn() {
    let text = injected("let x = 1 + 2;", &[mutation("A", "1", "7"), mutation("B", "2", "8"), mutation("C", "2", "9")]);
    let two = "(if crate::mutations::is_made(1) { 8 } else if crate::mutations::is_made(2) { 9 } else { 2 })";
    assert_eq!(text, format!("let x = (if crate::mutations::is_made(0) {{ 7 }} else {{ 1 }}) + {two};"));
}

#[test]
fn a_text_that_is_gone_or_stands_twice_is_a_mismatch() {
    let mutations = [mutation("A", "b()", "c()")];
    assert_eq!(reasons("a()", &mutations), [Reason::Found { times: 0 }]);
    assert_eq!(reasons("b() + b()", &mutations), [Reason::Found { times: 2 }]);
}

#[test]
fn what_stands_before_tells_two_equal_texts_apart() {
    let mut second = mutation("A", "b()", "c()");
    second.places[0].after = "+ ".to_owned();
    assert_eq!(injected("b() + b()", &[second]), "b() + (if crate::mutations::is_made(0) { c() } else { b() })");
}

#[test]
fn texts_that_overlap_without_being_equal_are_a_mismatch() {
    let mutations = [mutation("A", "a + b", "a"), mutation("B", "b + c", "c")];
    assert_eq!(reasons("a + b + c", &mutations), [Reason::Overlaps { name: "A".to_owned() }]);
}

#[test]
fn items_that_wrong_texts_need_are_appended_once() {
    let mut mutations = [mutation("A", "a", "f()"), mutation("B", "b", "f()")];
    mutations.iter_mut().for_each(|mutation| mutation.places[0].append = "\nfn f() {}\n".to_owned());
    assert_eq!(inject("a b", &changes(&mutations)).unwrap().matches("fn f() {}").count(), 1);
}

#[test]
fn the_line_ends_of_a_checkout_dont_matter() {
    assert_eq!(
        injected("a();\r\nb();", &[mutation("A", "a();\nb();", "")]),
        injected("a();\nb();", &[mutation("A", "a();\nb();", "")])
    );
}

#[test]
fn a_mismatch_names_the_mutation_and_the_list() {
    let mutations = [mutation("A", "b()", "c()")];
    let mismatches: Vec<SiteMismatch<'_>> = inject("a()", &changes(&mutations)).unwrap_err();
    let words = mismatches.first().unwrap().to_string();
    assert!(
        ["`A`", "tests/mutations/a.toml", "It goes wrong.", "b()"].iter().all(|part| words.contains(part)),
        "{words}"
    );
}
