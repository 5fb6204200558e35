//! `job run --in`, and the command that tells other programs which files stay at home.

use std::path::PathBuf;

use clap::Args;
use client::{
    jobs::input::Sources,
    packing::{
        decisions::with_decisions,
        listing::{Purpose, Source, Walk},
    },
};

use crate::{
    cli::paths,
    terminal::{self, Console},
};

#[derive(Debug, Args)]
pub(super) struct SourceArgs {
    /// Copy a file, or a folder's contents, to the job's working folder; can be repeated. Add :PATH to choose a
    /// destination inside the working folder. Caches, .git and the files listed in .tomboloignore are left out
    #[arg(long = "in", id = "in", value_name = "SOURCE[:PATH]", value_parser = paths())]
    pub(super) paths: Vec<PathBuf>,
    /// Follow symbolic links in the files that are sent, and copy their targets instead of the links
    #[arg(long)]
    pub(super) follow_links: bool,
}

impl SourceArgs {
    pub(super) fn parsed(&self) -> Sources {
        Sources { paths: self.paths.clone(), follow_links: self.follow_links, ..Sources::default() }
    }
}

#[derive(Debug, Args)]
pub(crate) struct UnsentArgs {
    /// Files and folders in the current folder
    paths: Vec<PathBuf>,
    /// A folder that the user has named, so that only its contents can stay
    #[arg(long)]
    named: Vec<PathBuf>,
}

/// Prints the paths that stay at home, for a program that packs the files of a job itself.
pub(super) fn print_unsent(args: &UnsentArgs) -> anyhow::Result<()> {
    let here = std::env::current_dir()?;
    let unsent = with_decisions(&Console, |undecided| {
        let mut unsent = Vec::new();
        for path in args.paths.iter().chain(&args.named) {
            let mut walk = Walk::new(Purpose::Input, true, undecided);
            if !args.named.contains(path) && !walk.travels_with(&here, &here.join(path))? {
                unsent.push(path.clone());
            } else if path.is_dir() {
                walk.add_source(&Source::new(path.canonicalize()?, path.clone()))?;
                unsent.extend(walk.into_left_out()?);
            }
        }
        Ok(unsent)
    })?;
    let names: Vec<_> = unsent.iter().map(|path| path.to_string_lossy()).collect();
    Ok(terminal::print_line(&serde_json::to_string(&names)?)?)
}
