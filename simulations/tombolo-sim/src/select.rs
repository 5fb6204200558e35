//! Finds the scenario to run: a shipped one by name, or a file by path.

use std::path::Path;

use simulations::{scenario::Scenario, shipped};
use system::text;

use super::SimArgs;
use tombolo::cli::{WrongUsage, terminal};

/// Returns the scenario with this name or path, changed by the command's flags.
pub(super) fn scenario(name_or_path: &str, args: &SimArgs) -> anyhow::Result<Scenario> {
    let mut scenario = read(name_or_path)?;
    // `--for` may exceed the scenario's length, so extend that here; `Trim` only shortens it.
    if let Some(length) = args.length {
        scenario.length = scenario.length.max(length);
    }
    if args.no_digests {
        scenario.settings.discovery.digests = false;
    }
    Ok(scenario)
}

/// Prints the text of a shipped scenario.
pub(super) fn print_text(name_or_path: &str) -> anyhow::Result<()> {
    let text = shipped::text(name_or_path).ok_or_else(|| unknown(name_or_path))?;
    Ok(terminal::print_line(text.trim_end())?)
}

fn read(name_or_path: &str) -> anyhow::Result<Scenario> {
    let is_path = name_or_path == "-"
        || name_or_path.contains('/')
        || Path::new(name_or_path).extension().is_some_and(|end| end == "toml");
    if !is_path {
        return Ok(shipped::by_name(name_or_path).ok_or_else(|| unknown(name_or_path))?);
    }
    let read = text::read_or_stdin(Path::new(name_or_path), text::DOCUMENT);
    let text =
        read.map_err(|error| WrongUsage(format!("cannot read {}: {error}", text::shown(Path::new(name_or_path)))))?;
    let name = Path::new(name_or_path).file_stem().map_or_else(|| name_or_path.into(), |name| name.to_string_lossy());
    Ok(Scenario::read(&name, &text).map_err(|error| WrongUsage(error.to_string()))?)
}

fn unknown(name_or_path: &str) -> WrongUsage {
    let (hint, end) = match shipped::hint(name_or_path) {
        hint if hint.ends_with('?') => (hint, ""),
        hint => (hint, "."),
    };
    WrongUsage(format!(
        "unknown scenario '{name_or_path}'{hint}{end} To run a file, give its path, such as ./{name_or_path}.toml"
    ))
}
