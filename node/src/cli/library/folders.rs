//! `tombolo library folders` and `forget`: the folders that this node and its providers keep.

use std::path::Path;

use clap::Args;
use client::{Client, routes};
use daemon::api::schema::{DeleteFoldersBody, FoldersDeleted, HandoverState, KeptFolder, Lab};
use orchestrator::intent::local_folder;

use crate::{
    cells::count,
    cli::{Global, arguments::complete, output::response::print_response},
};

#[derive(Debug, Args)]
pub(crate) struct ForgetArgs {
    /// A name from `tombolo library folders`, or the path of a local folder that you have mounted
    #[arg(value_name = "FOLDER", required_unless_present_any = ["borrower", "all"])]
    folders: Vec<String>,
    /// Only delete folders of this borrower; without a FOLDER, all of them
    #[arg(long, value_name = "NAME", add = complete::partners())]
    borrower: Option<String>,
    /// Delete all kept folders: your own, and those of your borrowers
    #[arg(long, conflicts_with_all = ["folders", "borrower"])]
    all: bool,
    /// Don't delete your folders at your lab's node
    #[arg(long)]
    here: bool,
}

/// Says so if the user's folders at the lab's node are out of reach.
pub(super) async fn note_absent_lab(client: &Client) -> anyhow::Result<()> {
    let Lab { state, node: Some(node), .. } = client.read(routes::lab()).await? else { return Ok(()) };
    if state == HandoverState::Unreachable {
        client.note(&format!("cannot reach {node}, your lab's node, so your folders there are missing from this list"));
    } else if state == HandoverState::Refused && client.clone().for_lab().read(routes::folders()).await.is_err() {
        client.note(&format!(
            "{node}, your lab's node, refuses your calls: ask its operator to delete your folders there"
        ));
    }
    Ok(())
}

pub(super) async fn forget(global: &Global, client: &Client, args: ForgetArgs) -> anyhow::Result<()> {
    let known: Vec<KeptFolder> = client.read(routes::folders()).await?;
    let mut names = Vec::new();
    for written in args.folders {
        let is_name = known.iter().any(|folder| folder.name == written);
        match Path::new(&written).canonicalize() {
            Ok(path) if !is_name => {
                let name = local_folder::name(&path);
                names.push(if known.iter().any(|folder| folder.name == name) { name } else { written });
            }
            Ok(_) | Err(_) => names.push(written),
        }
    }
    let body = DeleteFoldersBody { names, borrower: args.borrower, all: args.all, here: args.here };
    let deleted = client.post(routes::delete_folders(), &body).await?;
    if !body.here && body.borrower.is_none() {
        note_absent_lab(client).await?;
    }
    print_response(global, &deleted, describe)
}

fn describe(FoldersDeleted { folders, in_use, deleted_copies, pending_copies }: FoldersDeleted) -> String {
    let mut text = format!("deleted {}", count(folders - in_use, "folder"));
    if deleted_copies > 0 && folders == 1 && in_use == 0 {
        text += &format!(", also at {}", count(deleted_copies, "provider"));
    } else if deleted_copies > 0 {
        text += &format!(" here, and {} at providers", count(deleted_copies, "folder"));
    }
    if in_use > 0 {
        text += &format!(
            "\nkept {} that workloads or finished jobs still need: delete those to free the space; see `tombolo library folders`",
            count(in_use, "folder")
        );
    }
    if pending_copies > 0 {
        let providers = count(pending_copies, "provider");
        text += &format!("\nno confirmation from {providers} yet: this node will ask again for 30 days");
    }
    text
}
