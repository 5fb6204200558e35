//! Reads a record from a file, and says how a damaged one is damaged.

use std::{fs, path::Path};

use anyhow::{Context as _, anyhow, bail, ensure};
use daemon_schema::JobRecord;
use kernel::Digest;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::Value;
use serde_saphyr::UserMessageFormatter;

use crate::text::Cell as _;

/// Ends the entry that `job show` prints in place of the rest of a long list.
pub const OMITTED: &str = "more, which --json lists";

const REMEDY: &str = "restore the file, or write it again with `tombolo job show --json NAME`";
/// The characters of a line that a message shows. A record in JSON may be a single line.
const SHOWN: usize = 60;

/// The output of `job show --json`.
#[derive(Deserialize)]
struct Shown {
    record: JobRecord,
}

/// Reads a file with a record, or with the output of `job show`.
pub fn read_file(path: &Path) -> anyhow::Result<JobRecord> {
    let bytes = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    read(&bytes).with_context(|| format!("cannot use {} as the record of a job", path.display()))
}

fn read(bytes: &[u8]) -> anyhow::Result<JobRecord> {
    let text = system::text::with_unix_line_ends(&system::text::decode(bytes)?);
    let is_empty = text.lines().map(str::trim).all(|line| line.is_empty() || line.starts_with('#'));
    ensure!(!is_empty, "it is empty: {REMEDY}");
    if let Some(line) = text.lines().position(|line| line.starts_with("<<<<<<<") || line.starts_with(">>>>>>>")) {
        bail!("line {} has the marker of a merge conflict: keep one version of the whole file", line + 1);
    }

    ensure!(
        !text.contains(OMITTED),
        "`job show` has shortened its lists of files or values: write all of it with `tombolo job show --json NAME`"
    );

    let text = without_state(text);
    let record = match serde_json::from_str::<Shown>(&text) {
        Ok(shown) => shown.record,
        Err(_) => parse(&text).map_err(|error| explain(&text, error))?,
    };
    if let Some(damage) = damage(&record).or_else(|| lost_list_name(&text, &record)) {
        bail!("{}, so it is cut off or damaged: {REMEDY}", damage.cell());
    }
    Ok(record)
}

/// Empties the lines in which `job show` describes the job above its record. The others keep their numbers.
fn without_state(text: String) -> String {
    let Some(start) = text.find("\n\napiVersion: tombolo/") else { return text };
    let (state, record) = text.split_at(start);
    "\n".repeat(state.matches('\n').count()) + record
}

fn parse<T: DeserializeOwned>(text: &str) -> Result<T, Box<serde_saphyr::Error>> {
    // The default limits are too low for the files of a large input. A text without aliases has about as many values as bytes at most.
    let most = text.len() + 8;
    let options = serde_saphyr::options! {
        with_snippet: false,
        strict_booleans: true,
        budget: serde_saphyr::budget! { max_nodes: most, max_events: 2 * most, },
    };
    serde_saphyr::from_str_with_options(text, options).map_err(Box::new)
}

/// Returns why a text is no record, given the `error` of reading it as one.
fn explain(text: &str, mut error: Box<serde_saphyr::Error>) -> anyhow::Error {
    let document: Value = match parse(text) {
        Ok(document) => document,
        Err(error) => {
            let message = error.render_with_formatter(&UserMessageFormatter).cell();
            return anyhow!("it is cut off, or isn't valid YAML ({message}): {REMEDY}");
        }
    };
    if document.get("record").is_some() {
        error = parse::<Shown>(text).err().unwrap_or(error);
    } else if !document["apiVersion"].as_str().is_some_and(|version| version.starts_with("tombolo/")) {
        return anyhow!(
            "it lacks `apiVersion: tombolo/v1`: pass a record.yaml, or the output of `tombolo job show --json`"
        );
    } else if document.get("status").is_none() {
        return anyhow!("it has no `status`: if it is an intent file, pass it to `tombolo submit`, or else {REMEDY}");
    }

    let number = error.location().map_or(1, |location| usize::try_from(location.line()).unwrap_or_default());
    if let serde_saphyr::Error::SerdeMissingField { field, .. } = error.original_error() {
        return anyhow!("`{field}` is missing near line {number}, so it is cut off or damaged: {REMEDY}");
    }
    let line = text.lines().nth(number.saturating_sub(1)).unwrap_or_default().trim();
    let line: String = line.chars().take(SHOWN).collect();
    anyhow!("line {number} has a missing or invalid value (`{}`): correct it, or {REMEDY}", line.cell())
}

/// Returns what no complete record has, although its types allow it.
fn damage(record: &JobRecord) -> Option<String> {
    if let Some(path) = empty_field(&record.spec) {
        return Some(format!("spec{path} has no value"));
    }
    let has_sources = record.status.inputs.last().is_some_and(|input| !input.sources.is_empty());
    if record.spec["workloads"][0].get("in").is_some() && !has_sources && record.status.origin.is_some() {
        return Some("status.inputs lacks the job's files".to_owned());
    }
    let inputs = record.status.inputs.iter().flat_map(|input| [&input.files].into_iter().chain(&input.earlier_results));
    let mounts = record.status.origin.iter().flat_map(|origin| origin.mounts.values()).map(|mount| &mount.files);
    let (name, _) = inputs.chain(mounts).flatten().find(|(_, digest)| !is_digest(digest))?;
    Some(format!("the digest of the file {name} is invalid"))
}

/// A list without a name has no such field. With an empty one, the tasks would get their placeholder as text.
fn lost_list_name(text: &str, record: &JobRecord) -> Option<String> {
    if record.status.values.iter().all(|list| list.name.is_some()) {
        return None;
    }
    let document: Value = parse(text).ok()?;
    let lists = document.get("record").unwrap_or(&document).pointer("/status/values")?;
    Some(format!("status.values{} has no value", empty_field(lists)?))
}

/// Returns the path of a field without a value, which an intent file would replace with its default.
fn empty_field(value: &Value) -> Option<String> {
    match value {
        Value::Null => Some(String::new()),
        Value::Object(fields) => {
            fields.iter().find_map(|(name, field)| Some(format!(".{name}{}", empty_field(field)?)))
        }
        Value::Array(items) => {
            items.iter().zip(0..).find_map(|(item, at)| Some(format!("[{at}]{}", empty_field(item)?)))
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
    }
}

fn is_digest(text: &str) -> bool {
    text.split_once(':').is_some_and(|(kind, digest)| kind == "link" || digest.parse::<Digest>().is_ok())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    const RECORD: &str = "# A comment.
apiVersion: tombolo/v1
kind: Intent
metadata:
  name: count
spec:
  workloads:
  - image: busybox
    command: [wc]
    in: [.]
status:
  id: ID
  submitted: 2027-01-01T00:00:00Z
  origin:
    program: busybox
    salt: pepper
  inputs:
  - version: 1
    sources: [.]
    files:
      a.txt: salted:DIGEST
";

    fn record() -> String {
        let id = kernel::IntentId([0xab; 16]);
        RECORD.replace("ID", &format!("'{id}'")).replace("DIGEST", &Digest::of(b"").to_string())
    }

    #[test]
    fn a_record_may_have_any_encoding_that_an_editor_or_a_shell_writes() {
        let expected = read(record().as_bytes()).unwrap();
        let windows = format!("\u{feff}{}", record().replace('\n', "\r\n"));
        let shown = format!("\u{feff}{}", serde_json::json!({ "name": "count", "record": expected }));
        let printed = record().replace("# A comment.", "\u{feff}count: 1 succeeded\ntask 1: exit: 0\n");
        for text in [windows, shown, printed] {
            assert_eq!(read(text.as_bytes()).unwrap(), expected);
            assert_eq!(read(&Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes))).unwrap(), expected);
        }
    }

    #[test]
    fn a_damaged_record_gets_its_cause_and_its_place() {
        let whole = record();
        let cut_at = |word: &str| whole[..whole.find(word).unwrap()].to_owned();
        for (text, expected) in [
            (String::new(), "it is empty"),
            (cut_at("apiVersion"), "it is empty"),
            ("services: {}".to_owned(), "lacks `apiVersion"),
            ("a".to_owned(), "lacks `apiVersion"),
            (cut_at("wc]"), "cut off, or isn't valid YAML"),
            (cut_at("status"), "no `status`"),
            (cut_at("  submitted"), "`submitted` is missing"),
            (cut_at("    sources"), "status.inputs lacks"),
            (whole[..whole.len() - 9].to_owned(), "the file a.txt is invalid"),
            (whole.replace("kind: Intent", "kind:"), "line 3 has a missing or invalid value (`kind:`)"),
            (whole.replace("version: 1", "version: one"), "line 18 has a missing or invalid value"),
            (format!("{whole}  values:\n  - name:\n    values: [a]\n"), "status.values[0].name has no value"),
            (format!("{whole}  values:\n  - values: ['… 9 {OMITTED}']\n"), "has shortened its lists"),
            (whole.replace("[wc]", ""), "spec.workloads[0].command has no value"),
            (whole.replace("status:", "<<<<<<< HEAD\nstatus:"), "line 11 has the marker of a merge conflict"),
            ("{\"record\": {\n\"kind\": []}}".to_owned(), "line 2 has a missing or invalid value"),
        ] {
            let error = read(text.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(expected), "{expected}: {error}");
        }
    }
}
