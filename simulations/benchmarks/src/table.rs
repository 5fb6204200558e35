//! The results, each with its aim.

use std::{fmt, fs, path::Path, time::Duration};

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

/// All results, by part.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Table {
    rows: Vec<Row>,
}

/// One result.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Row {
    /// The part of this program that measures it.
    #[serde(default)]
    part: String,
    figure: String,
    /// The result as the aim states it.
    value: f64,
    unit: String,
    aim: f64,
    ok: bool,
    /// The measured values behind a ratio.
    #[serde(default)]
    measured: String,
}

/// The value that a result should have.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Aim {
    AtMost(f64),
    AtLeast(f64),
}

impl Row {
    /// Returns a result in its own unit.
    pub(crate) fn new(figure: impl Into<String>, value: f64, unit: &str, aim: Aim) -> Self {
        let (aim, ok) = match aim {
            Aim::AtMost(aim) => (aim, value <= aim),
            Aim::AtLeast(aim) => (aim, value >= aim),
        };
        let unit = unit.to_owned();
        Self { part: String::new(), figure: figure.into(), value, unit, aim, ok, measured: String::new() }
    }

    /// Adds the figure of a reference that was measured in the same run.
    pub(crate) fn with_reference(self, measured: String) -> Self {
        Self { measured, ..self }
    }

    /// Returns a time as a multiple of a reference that was measured in the same run.
    pub(crate) fn beside(figure: impl Into<String>, took: Duration, reference: Duration, most: f64) -> Self {
        let row = Self::new(figure, took.as_secs_f64() / reference.as_secs_f64(), "×", Aim::AtMost(most));
        Self { measured: format!("{took:.1?} / {reference:.1?}"), ..row }
    }

    /// Returns a rate in bytes per second as a part of a reference that was measured in the same run.
    pub(crate) fn part_of(figure: impl Into<String>, rate: f64, reference: f64, least: f64) -> Self {
        let row = Self::new(figure, rate / reference, "×", Aim::AtLeast(least));
        Self { measured: format!("{} / {} MB/s", short(rate / 1e6), short(reference / 1e6)), ..row }
    }
}

impl Table {
    /// Reads the results of earlier runs, if there are any.
    pub(crate) fn read(path: &Path) -> Self {
        fs::read_to_string(path).ok().and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default()
    }

    /// Replaces the results of a part.
    pub(crate) fn replace(&mut self, part: &str, rows: Vec<Row>) {
        let at = self.rows.iter().position(|row| row.part == part).unwrap_or(self.rows.len());
        self.rows.retain(|row| row.part != part);
        let rows = rows.into_iter().map(|row| Row { part: part.to_owned(), ..row });
        self.rows.splice(at..at, rows);
    }

    pub(crate) fn write(&self, path: &Path) -> anyhow::Result<()> {
        let text = serde_json::to_string_pretty(self)?;
        let written = path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, text));
        written.with_context(|| format!("cannot write {}", path.display()))
    }
}

/// Writes a number with three significant digits.
fn short(value: f64) -> String {
    let digits = match value.abs() {
        100.0.. => 0,
        10.0.. => 1,
        _ => 2,
    };
    format!("{value:.digits$}")
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "| figure | result | aim | measured |\n|---|---:|---:|---|")?;
        for Row { figure, value, unit, aim, ok, measured, .. } in &self.rows {
            let mark = if *ok { "" } else { " (missed)" };
            writeln!(f, "| {figure} | {} {unit}{mark} | {} {unit} | {measured} |", short(*value), short(*aim))?;
        }
        Ok(())
    }
}

/// Returns the duration below which this percentage of all lies.
pub(crate) fn percentile(took: &mut [Duration], percent: usize) -> Duration {
    took.sort_unstable();
    took.get(took.len() * percent / 100).or(took.last()).copied().unwrap_or_default()
}
