//! Valid names for workloads and volumes.

/// Leaves room for a number within the 63 bytes of a label.
const MAX_STEM: usize = 58;

/// Returns a name in small letters, digits and inner hyphens; empty if the text has no letter or digit.
pub(crate) fn label(text: &str) -> String {
    let letter = |it: char| if it.is_ascii_alphanumeric() { it.to_ascii_lowercase() } else { '-' };
    let name: String = text.chars().map(letter).skip_while(|it| *it == '-').take(MAX_STEM).collect();
    name.trim_end_matches('-').to_owned()
}

/// Returns the label of a text, with a number if it is taken.
pub(crate) fn unused(text: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let stem = Some(label(text)).filter(|stem| !stem.is_empty()).unwrap_or_else(|| "volume".to_owned());
    let numbered = (2..).map(|number: usize| format!("{stem}-{number}"));
    [stem.clone()].into_iter().chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
}
