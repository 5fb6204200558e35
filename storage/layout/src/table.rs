//! The lines of `tasks.tsv`.

use std::collections::{BTreeMap, BTreeSet};

use daemon_schema::{JobRecord, TaskResult};

use super::{Redaction, record::recorded_values};

/// The start of every table. The column `input` follows, then one for each named list of values, and then those of usage.
pub const HEADER: &str = "task\tvalue\texit\tprovider\tstart\tseconds\tpeak_memory\tinterruptions\tnotes";
const INPUT: &str = "input";
/// The last columns.
const USAGE: [&str; 2] = ["cpu_seconds", "peak_gpu_memory"];

/// The latest result of each task.
#[derive(Debug, Default)]
pub struct Table {
    /// The fields of [`HEADER`], the version of the input, and the fields of [`USAGE`].
    lines: BTreeMap<u32, (String, u32, String)>,
    /// The interrupted runs of each task.
    interruptions: BTreeMap<u32, BTreeSet<u64>>,
}

impl Table {
    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    pub fn count_interruption(&mut self, result: &TaskResult) {
        self.interruptions.entry(result.task).or_default().insert(result.run);
    }

    pub fn add(&mut self, result: &TaskResult, provider: &str) {
        let interruptions = self.interruptions.get(&result.task).map_or(0, BTreeSet::len);
        let cpu = result.cpu_ms.map(seconds).unwrap_or_default();
        let gpu = result.peak_gpu_memory.map(|bytes| bytes.to_string()).unwrap_or_default();
        self.lines.insert(result.task, (line(result, provider, interruptions), result.input, format!("{cpu}\t{gpu}")));
    }

    /// Returns the file. Other tasks keep their lines from the `old` one, since their folders are still there.
    pub fn text(&self, old: &str, record: Option<&JobRecord>) -> String {
        let mut header: Vec<_> = HEADER.split('\t').chain([INPUT]).map(str::to_owned).collect();
        let mut lines = BTreeMap::new();
        let has_usage = old.lines().next().is_some_and(|header| header.ends_with(&USAGE.join("\t")));
        for line in old.lines() {
            let fields: Vec<_> = line.split('\t').chain(std::iter::repeat("")).take(header.len()).collect();
            let usage = line.rmatch_indices('\t').nth(1).filter(|_| has_usage).map_or("\t", |(at, _)| &line[at + 1..]);
            if let Ok(task) = fields[0].parse::<u32>() {
                lines.insert(task, (fields.join("\t"), usage));
            }
        }
        // Nothing has counted the inputs of a job whose record lists none.
        let is_counted = record.is_some_and(|record| !record.status.inputs.is_empty());
        for (task, (line, input, usage)) in &self.lines {
            lines.insert(*task, (if is_counted { format!("{line}\t{input}") } else { format!("{line}\t") }, usage));
        }

        let values = record.map(|record| recorded_values(&record.status)).unwrap_or_default();
        for name in values.lists.iter().filter_map(|list| list.name.as_ref()) {
            // A reader that finds columns by their names would lose the earlier one.
            let is_taken = header.contains(name) || USAGE.contains(&name.as_str());
            header.push(if is_taken { format!("{{{name}}}") } else { field(name) });
        }
        header.extend(USAGE.map(str::to_owned));
        let mut text = header.join("\t") + "\n";
        for (task, (line, usage)) in lines {
            let own = values.of(task);
            let line = if own.is_empty() { line } else { with_value(&line, &own) };
            let named = own.into_iter().filter(|(name, _)| name.is_some());
            text += &named.fold(line, |line, (_, value)| line + "\t" + &field(value));
            text += &format!("\t{usage}\n");
        }
        text
    }
}

/// Replaces the field `value` with a task's values from the record, which knows from their names whether they are secret.
fn with_value(line: &str, values: &[(Option<&str>, &str)]) -> String {
    let value = field(&values.iter().map(|(_, value)| *value).collect::<Vec<_>>().join(" "));
    let fields = line.split('\t').enumerate().map(|(column, old)| if column == 1 { &*value } else { old });
    fields.collect::<Vec<_>>().join("\t")
}

fn line(result: &TaskResult, provider: &str, interruptions: usize) -> String {
    let TaskResult { task, value, failure, started_at, duration_ms, .. } = result;
    let exit = match failure {
        None => "0".to_owned(),
        Some(_) if result.interrupted => "Interrupted".to_owned(),
        Some(failure) => failure.exit_code.map_or_else(|| failure.cause.to_string(), |code| code.to_string()),
    };
    let mut redaction = Redaction::default();
    let value = field(&redaction.text(value));
    let start = i64::try_from(started_at.0)
        .ok()
        .and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok())
        .unwrap_or_default();
    let provider = field(provider);
    let seconds = seconds(*duration_ms);
    let memory = result.peak_memory.map(|bytes| bytes.to_string()).unwrap_or_default();
    let notes = field(&redaction.text(&result.notes.join("; ")));
    format!("{task}\t{value}\t{exit}\t{provider}\t{start:.0}\t{seconds}\t{memory}\t{interruptions}\t{notes}")
}

fn seconds(ms: u64) -> String {
    format!("{}.{:03}", ms / 1000, ms % 1000)
}

/// Returns text as a field that spreadsheets and CSV readers take for text. Most values need no change.
fn field(text: &str) -> String {
    let text = text.replace(|c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}'), " ");
    if text.starts_with('"') {
        format!("\"{}\"", text.replace('"', "\"\""))
    } else if text.trim_start().starts_with(['=', '+', '-', '@'])
        && text.trim().len() > 1
        && text.split_whitespace().any(|word| word.parse::<f64>().is_err())
    {
        format!("'{text}")
    } else {
        text
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_values_that_would_be_misread_are_changed() {
        for plain in ["a \"b\"", "-0.5", "-1e-3 4", "x=1", "-", ""] {
            assert_eq!(super::field(plain), plain);
        }
        assert_eq!(["\"To be", "=1+1", "-A1", "\t@x"].map(super::field), ["\"\"\"To be\"", "'=1+1", "'-A1", "' @x"]);
    }
}
