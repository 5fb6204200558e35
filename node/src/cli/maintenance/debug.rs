//! `tombolo debug`: writes an archive for a bug report. It also works while the daemon is stopped or hangs.

use std::{
    fs::File,
    io::{self, IsTerminal as _, Write},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::Args;
use client::routes::{self, ApiPath};
use daemon::api::schema::Intent;
use flate2::{Compression, write::GzEncoder};
use futures::future::join_all;
use layout::Redaction;
use serde_json::Value;
use system::clock;

use super::doctor;
use crate::{
    cli::{Global, locator::CHECK_TIMEOUT, paths},
    exit::WrongUsage,
    terminal::{self, DIM},
};

mod anonymous;

/// Maximum number of intents whose steps the archive has.
const INTENTS: usize = 20;

#[derive(Debug, Args)]
pub(crate) struct DebugArgs {
    /// The archive to create; `-` for standard output [default: tombolo-debug-TIME.tar.gz in this folder]
    #[arg(long, value_name = "FILE", value_parser = paths())]
    output: Option<PathBuf>,
    /// Replace names, ids and addresses with numbers
    #[arg(long)]
    anonymous: bool,
}

/// A file of the archive: its name and its contents.
type Entry = (String, Vec<u8>);

/// Writes the archive.
pub(crate) async fn debug(global: &Global, args: &DebugArgs) -> anyhow::Result<()> {
    let is_piped = args.output.as_deref() == Some(Path::new("-"));
    if is_piped && io::stdout().is_terminal() {
        return Err(WrongUsage("--output -: standard output is a terminal; redirect it to a file".to_owned()).into());
    }
    let seconds = clock::wall().0 / 1000;
    let (report, (answers, mut missing)) = futures::join!(doctor::report(global), ask(global));
    let mut entries = vec![about(), report?];
    entries.extend(answers);
    match std::fs::read(global.data_dir().used_config()) {
        Ok(config) => entries.push(("config.toml".to_owned(), config)),
        Err(error) => missing.push(format!("config.toml: {error}")),
    }
    // It consists of the names of hosts.
    let overrides = std::fs::read(global.data_dir().overrides()).ok().filter(|_| !args.anonymous);
    entries.extend(overrides.map(|file| ("overrides.json".to_owned(), file)));
    if !missing.is_empty() {
        entries.push(("missing.txt".to_owned(), missing.join("\n").into_bytes()));
    }
    let mut redaction = Redaction::default();
    for (_, bytes) in &mut entries {
        *bytes = without_secrets(bytes, &mut redaction).into_bytes();
    }
    if args.anonymous {
        entries = anonymous::without_names(entries, &global.data_dir().path().display().to_string());
    }
    if is_piped {
        return pack(io::stdout().lock(), &entries, seconds).context("cannot write the archive");
    }
    let path = args.output.clone().unwrap_or_else(|| format!("tombolo-debug-{seconds}.tar.gz").into());
    let cannot = || format!("cannot write {}", path.display());
    let file = File::create_new(&path).with_context(cannot)?;
    pack(file, &entries, seconds).with_context(cannot)?;
    if global.json() {
        let names: Vec<_> = entries.iter().map(|(name, _)| name).collect();
        let written = serde_json::json!({ "file": path, "contents": names, "missing": missing });
        return Ok(terminal::print_line(&written.to_string())?);
    }
    terminal::print_line(&format!(
        "{}: this file contains no keys, tokens or workload data{}",
        path.display(),
        if args.anonymous { ", names or addresses" } else { ", but it does include names and addresses" }
    ))?;
    entries
        .iter()
        .try_for_each(|(name, bytes)| terminal::print_line(&format!("{DIM}{:>8} {name}{DIM:#}", bytes.len())))?;
    missing.iter().for_each(|text| terminal::eprint_line(&format!("tombolo: missing {text}")));
    Ok(())
}

/// Hides the secrets in a file. Messages, logs and settings may quote a command or a URL.
fn without_secrets(file: &[u8], redaction: &mut Redaction) -> String {
    let Ok(mut value) = serde_json::from_slice::<Value>(file) else {
        let lines: Vec<_> = String::from_utf8_lossy(file).split('\n').map(|line| redaction.text(line)).collect();
        return lines.join("\n");
    };
    redact_texts(&mut value, redaction);
    format!("{value:#}")
}

fn redact_texts(value: &mut Value, redaction: &mut Redaction) {
    match value {
        Value::String(text) => *text = redaction.text(text),
        Value::Array(items) => items.iter_mut().for_each(|item| redact_texts(item, redaction)),
        Value::Object(fields) => fields.values_mut().for_each(|field| redact_texts(field, redaction)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn about() -> Entry {
    let text = format!("tombolo {}\n{}", env!("CARGO_PKG_VERSION"), system::description());
    ("about.txt".to_owned(), text.into_bytes())
}

/// Reads the tables, the metrics, the log and the steps of intents from the daemon. Also returns the missing files, with
/// the reasons.
async fn ask(global: &Global) -> (Vec<Entry>, Vec<String>) {
    let client = &match global.client_of_any_version() {
        Ok(client) => client,
        Err(error) => return (Vec::new(), vec![format!("all tables and the log: {error:#}")]),
    };
    let tables =
        join_all(tables().map(|(name, path)| async move { (format!("{name}.json"), within(client.get(path)).await) }));
    let texts = join_all(
        [("metrics.txt", routes::metrics()), ("log.txt", routes::log())]
            .map(|(name, path)| async move { (name.to_owned(), within(client.text(path)).await) }),
    );
    let (tables, texts) = futures::join!(tables, texts);
    let ids: Vec<Intent> = tables
        .iter()
        .find(|(name, _)| name == "intents.json")
        .and_then(|(_, intents)| client::read(intents.as_ref().ok()?).ok())
        .unwrap_or_default();
    let steps = join_all(ids.iter().take(INTENTS).map(|intent| async move {
        let read = async { client.get(routes::intent(intent.id)).await };
        (format!("intents/{}.json", intent.id), within(read).await)
    }));
    let pretty = |value| serde_json::to_vec_pretty(&value).unwrap_or_default();
    let tables = tables.into_iter().chain(steps.await).map(|(name, value)| (name, value.map(pretty)));
    let texts = texts.into_iter().map(|(name, text)| (name, text.map(String::into_bytes)));
    let mut entries = Vec::new();
    let mut missing = Vec::new();
    for (name, bytes) in tables.chain(texts) {
        match bytes {
            Ok(bytes) => entries.push((name, bytes)),
            Err(error) => missing.push(format!("{name}: {error:#}")),
        }
    }
    (entries, missing)
}

/// Waits for a response of a daemon that may hang.
async fn within<T>(response: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::time::timeout(CHECK_TIMEOUT, response).await.context("the daemon did not answer within 5 s")?
}

fn pack(to: impl Write, entries: &[Entry], seconds: u64) -> anyhow::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(to, Compression::default()));
    for (name, bytes) in entries {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(seconds);
        archive.append_data(&mut header, format!("tombolo-debug/{name}"), &bytes[..])?;
    }
    archive.into_inner()?.finish()?.flush()?;
    Ok(())
}

/// Returns the tables in the archive, by the names of their files. None of them has secrets.
fn tables() -> [(&'static str, ApiPath); 18] {
    [
        ("status", routes::status().into()),
        ("peers", routes::peers().into()),
        ("domain-members", routes::members().into()),
        ("domain-names", routes::names().into()),
        ("flavours", routes::flavours().into()),
        ("candidates", routes::candidates().into()),
        ("reservations", routes::reservations().into()),
        ("contracts", routes::contracts().into()),
        ("allocations", routes::allocations().into()),
        ("routers", routes::routers().into()),
        ("ratings", routes::ratings().into()),
        ("intents", routes::intents().into()),
        ("partners", routes::partners().into()),
        ("partners-known", routes::known_domains().into()),
        ("zones", routes::zones().into()),
        ("subscriptions", routes::subscriptions().into()),
        ("federations", routes::federations().into()),
        ("library", routes::library().into()),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_and_logs_lose_their_secrets() {
        let mut redaction = Redaction::default();
        let table = br#"[{"reason": "cannot run \"PGPASSWORD=a b\"", "count": 1}]"#;
        let table: Value = serde_json::from_str(&without_secrets(table, &mut redaction)).unwrap();
        assert_eq!(
            table,
            serde_json::json!([{ "reason": "cannot run \"PGPASSWORD=<hidden:PGPASSWORD>\"", "count": 1 }])
        );
        let log = without_secrets(b"WARN url=https://ana:tulip@host/a\nINFO ready\n", &mut redaction);
        assert_eq!(log, "WARN url=https://<hidden:LOGIN>@host/a\nINFO ready\n");
    }
}
