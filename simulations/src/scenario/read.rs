//! Parses scenarios from TOML; errors name the line and the key.

use serde::de::DeserializeOwned;
use toml::de::{DeTable, DeValue};

use super::{
    Scenario,
    fault_table::FaultTable,
    invalid::{Invalid, hint},
};

/// Size limit of a scenario, in bytes.
const MAX_TEXT: usize = 1 << 20;
/// Length limit of an error message in characters, since it may quote the file.
const MAX_WHY: usize = 300;

/// An invalid scenario.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("scenario {name}: {what}")]
pub struct ScenarioError {
    /// The scenario's name.
    pub name: String,
    /// The error, with its place and a hint.
    pub what: String,
}

/// The faults of a file, which are parsed separately.
#[derive(serde::Deserialize)]
struct Faults {
    #[serde(default)]
    faults: Vec<FaultTable>,
}

impl Scenario {
    /// Parses a scenario from a file's text; `name` is the file name without its extension.
    ///
    /// # Errors
    /// Returns the first syntax error or invalid value, with its line and key.
    pub fn read(name: &str, text: &str) -> Result<Self, ScenarioError> {
        read(name, text).map_err(|what| ScenarioError { name: single_line(name), what: single_line(&what) })
    }
}

fn read(name: &str, text: &str) -> Result<Scenario, String> {
    if text.len() > MAX_TEXT {
        return Err(format!("the file has {} bytes, which exceeds the maximum of {MAX_TEXT}", text.len()));
    }
    let placed = |invalid: Invalid| {
        let line = line_of_path(text, &invalid.path);
        line.map_or_else(|| invalid.to_string(), |line| format!("line {line}, {invalid}"))
    };
    let mut scenario: Scenario = parse(text)?;
    name.clone_into(&mut scenario.name);
    // The first comment describes the scenario.
    let about = text.lines().find_map(|line| line.strip_prefix('#')).map(str::trim);
    about.filter(|about| !about.is_empty()).unwrap_or(name).clone_into(&mut scenario.about);
    let link = scenario.links.usual(scenario.domain_count());
    let nodes = u32::try_from(scenario.nodes()).unwrap_or(u32::MAX);
    let Faults { faults } = parse(text)?;
    for (at, table) in faults.into_iter().enumerate() {
        let fault = table.read(link, nodes).map_err(|invalid| placed(invalid.within(&format!("faults[{at}]"))))?;
        scenario.faults.push(fault);
    }
    scenario.check().map_err(placed)?;
    Ok(scenario)
}

/// Parses a value; errors have the line and the key.
fn parse<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let table = DeTable::parse(text).map_err(|error| message_with_place(text, "", &error))?;
    serde_path_to_error::deserialize(toml::de::Deserializer::from(table)).map_err(|error| {
        let path = error.path().to_string();
        message_with_place(text, if path == "." { "" } else { &path }, error.inner())
    })
}

fn message_with_place(text: &str, path: &str, error: &toml::de::Error) -> String {
    let line = error.span().map(|span| line_at(text, span.start)).or_else(|| line_of_path(text, path));
    let place = line.map_or_else(String::new, |line| format!("line {line}"));
    let reason = suggest_word(error.message());
    // For an unknown key, the path includes the key itself; the message names it already.
    let parent = path.rsplit_once('.').map_or("", |(parent, _)| parent);
    let path = if reason.starts_with("unknown key") { parent } else { path };
    let comma = if place.is_empty() || path.is_empty() { "" } else { ", " };
    let colon = if place.is_empty() && path.is_empty() { "" } else { ": " };
    format!("{place}{comma}{path}{colon}{reason}")
}

/// Rewrites serde's message about an unknown word, so that it suggests the nearest known one.
fn suggest_word(message: &str) -> String {
    let of = |what: &str| message.strip_prefix(&format!("unknown {what} `"));
    let (what, rest) = match (of("field"), of("variant")) {
        (Some(rest), _) => ("key", rest),
        (None, Some(rest)) => ("word", rest),
        (None, None) => return message.to_owned(),
    };
    // The last occurrence, since the word itself may contain this text.
    let Some((word, expected)) = rest.rsplit_once("`, expected ") else { return message.to_owned() };
    let words: Vec<&str> = expected.split('`').skip(1).step_by(2).collect();
    format!("unknown {what} '{word}'{}", hint(word, &words))
}

/// Returns the line number, from 1, of a position in a text.
fn line_at(text: &str, at: usize) -> usize {
    text.bytes().take(at).filter(|byte| *byte == b'\n').count() + 1
}

/// Returns the line of a path such as `faults[2].lasts`, or of its longest prefix that is in the file.
fn line_of_path(text: &str, path: &str) -> Option<usize> {
    let table = DeTable::parse(text).ok()?;
    let mut value: Option<&DeValue<'_>> = None;
    let mut at = None;
    for step in path.split(['.', '[']).filter(|step| !step.is_empty()) {
        let next = match (value, step.strip_suffix(']')) {
            (None, _) => table.get_ref().get_key_value(step).map(|(key, value)| (key.span(), value.get_ref())),
            (Some(DeValue::Table(table)), _) => {
                table.get_key_value(step).map(|(key, value)| (key.span(), value.get_ref()))
            }
            (Some(DeValue::Array(array)), Some(index)) => {
                let item = index.parse().ok().and_then(|index: usize| array.get(index));
                item.map(|item| (item.span(), item.get_ref()))
            }
            (Some(_), _) => None,
        };
        let Some((span, inner)) = next else { break };
        (value, at) = (Some(inner), Some(span.start));
    }
    at.map(|at| line_at(text, at))
}

/// Turns any text into a single line of limited length.
fn single_line(text: &str) -> String {
    let one_line: String = text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(MAX_WHY + 1).collect();
    if one_line.chars().count() <= MAX_WHY {
        return one_line;
    }
    one_line.chars().take(MAX_WHY).chain(['…']).collect()
}
