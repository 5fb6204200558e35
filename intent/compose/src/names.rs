//! Valid names for workloads and volumes.

pub(crate) use intent::label;

/// Returns the label of a text, with a number if it is taken.
pub(crate) fn unused(text: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let stem = Some(label(text)).filter(|stem| !stem.is_empty()).unwrap_or_else(|| "volume".to_owned());
    let numbered = (2..).map(|number: usize| format!("{stem}-{number}"));
    [stem.clone()].into_iter().chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
}
