//! Checks the Markdown pages for a few phrases that have a clearer equivalent in standard English.

/// Each phrase, with what to write instead. Only list phrases that are wrong in any context.
const PHRASES: &[(&str, &str)] = &[
    ("also if", "even if"),
    ("wait in a line", "wait in a queue"),
    ("workload goes on", "workload keeps running"),
    ("workloads go on", "workloads keep running"),
];

/// Returns whether a page uses the phrase outside of code, even across a line break.
fn uses(page: &str, phrase: &str) -> bool {
    let prose = page.split('`').step_by(2).collect::<Vec<_>>().join("`");
    let prose = prose.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase();
    prose.match_indices(phrase).any(|(at, _)| {
        !prose[..at].ends_with(char::is_alphanumeric) && !prose[at + phrase.len()..].starts_with(char::is_alphanumeric)
    })
}

#[test]
fn pages_use_standard_phrases() {
    let mut found = Vec::new();
    for (path, page) in crate::sources::all(".md").into_iter().filter(|(path, _)| !path.contains("node_modules")) {
        for (phrase, better) in PHRASES.iter().filter(|(phrase, _)| uses(&page, phrase)) {
            found.push(format!("{path}: write '{better}' instead of '{phrase}'"));
        }
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn only_whole_words_in_prose_count() {
    assert!(uses("It runs, also\n  if you sleep.", "also if"));
    assert!(uses("Also if you sleep.", "also if"));
    assert!(!uses("These workloads go online.", "workloads go on"));
    assert!(!uses("It prints `also if`.\n```\nalso if\n```", "also if"));
}
