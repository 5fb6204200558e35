//! `tombolo cache`: shows what this machine only keeps to start later workloads faster, and frees it.

use std::time::UNIX_EPOCH;

use client::{packing, routes};
use daemon::api::schema::{DeleteFoldersBody, KeptFolder};
use kernel::Time;
use packages::Cached;
use serde::Serialize;
use system::clock;

use crate::{
    cells::{Cell as _, ago, size},
    cli::Global,
    terminal::{self, Narrowing},
};

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Entry {
    /// `packages` or `folder`.
    kind: &'static str,
    name: String,
    bytes: u64,
    used_at: Time,
    in_use: bool,
}

pub(crate) async fn cache(global: &Global, frees: bool) -> anyhow::Result<()> {
    let mut entries = Vec::new();
    for cached in packing::cache_folder().iter().flat_map(|folder| Cached::list(&folder.join("packages"))) {
        let name = cached.source().display().to_string();
        let used_at = Time(cached.used_at.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis().try_into()?);
        let bytes = cached.bytes();
        let in_use = !cached.claim();
        if frees && !in_use {
            cached.remove()?;
        }
        entries.push(Entry { kind: "packages", name, bytes, used_at, in_use });
    }
    match node_folders(global, frees).await {
        Ok(folders) => entries.extend(folders),
        Err(error) => terminal::eprint_line(&format!("leaving out the node's folders: {error:#}")),
    }
    if global.json() { terminal::print_json(&entries) } else { print(&entries, frees) }
}

/// Returns the mounted folders that this machine's node keeps. If it `frees`, it deletes those that nothing needs.
async fn node_folders(global: &Global, frees: bool) -> anyhow::Result<Vec<Entry>> {
    // The API of a lab's server leads to another machine.
    if global.api().is_some() || global.fallback_api().is_some() {
        return Ok(Vec::new());
    }
    let client = global.client()?;
    let mut folders: Vec<KeptFolder> = client.read(routes::folders()).await?;
    folders.retain(|folder| folder.lab.is_none());
    let mut entries = Vec::new();
    for KeptFolder { name, bytes, used_at, .. } in folders.iter().filter(|folder| folder.bytes > 0) {
        // Folders are deleted by their name, which several borrowers may use.
        let in_use = folders.iter().any(|other| other.name == *name && other.in_use);
        entries.push(Entry { kind: "folder", name: name.clone(), bytes: *bytes, used_at: *used_at, in_use });
    }
    let names: Vec<_> = entries.iter().filter(|entry| !entry.in_use).map(|entry| entry.name.clone()).collect();
    if frees && !names.is_empty() {
        client
            .post(routes::delete_folders(), &DeleteFoldersBody { names, here: true, ..DeleteFoldersBody::default() })
            .await?;
    }
    Ok(entries)
}

fn print(entries: &[Entry], has_freed: bool) -> anyhow::Result<()> {
    if entries.is_empty() {
        return Ok(terminal::print_line("the caches are empty")?);
    }
    let unused_state = if has_freed { "deleted" } else { "kept" };
    let mut rows = Vec::new();
    for entry in entries {
        let last_used = ago(clock::wall().since(entry.used_at).as_secs());
        let state = if entry.in_use { "in use" } else { unused_state };
        rows.push(vec![entry.kind.to_owned(), entry.name.cell(), size(entry.bytes), last_used, state.to_owned()]);
    }
    let headings = ["KIND", "NAME", "SIZE", "LAST USED", "STATE"];
    let mut lines = terminal::table_lines(&headings, &rows, &[Narrowing::Hide("LAST USED")], terminal::width());

    let unused = size(entries.iter().filter(|entry| !entry.in_use).map(|entry| entry.bytes).sum());
    lines.push(if has_freed {
        format!("deleted {unused}; uv, conda and pixi keep their downloads in caches of their own")
    } else {
        format!("`tombolo cache --free` deletes {unused}")
    });
    if entries.iter().any(|entry| entry.in_use && entry.kind == "folder") {
        lines.push("finished jobs keep their folders until you delete them: see `tombolo library folders`".to_owned());
    }
    Ok(lines.iter().try_for_each(|line| terminal::print_line(line))?)
}
