//! `tombolo library …`: models, images and other files that domains publish, share and copy.

mod folders;

use std::{
    io::{self, IsTerminal as _},
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::{Args, Subcommand};
use client::{
    Client,
    local_images::{self, Input},
    read, routes,
};
use daemon::api::schema::{
    Done, FollowLibraryBody, LibraryLogin, Revision, RevisionBody, ShareItemBody, SubscriptionChanged,
};
use kernel::{Quantity, Span};
use orchestrator::local_images::{Source, library_name};
use rear_proto::library::{ItemName, REGISTRY, RevisionName};

use crate::{
    cells::{count, size},
    cli::{
        Global, TableArgs,
        arguments::{amounts, complete},
        output::{
            response::{print_confirmation, print_response},
            tables,
        },
    },
    terminal,
};

#[derive(Debug, Subcommand)]
pub(crate) enum LibraryCommand {
    /// List every revision (version) of the models, images and other items in the library, and how much of each
    /// revision is stored on this machine
    List(TableArgs),
    /// Add files or folders to the library as a new revision, which stays a draft until you release it
    Publish(PublishArgs),
    /// Add a container image to the library as a draft, from Docker, Podman or a `docker save` file
    Import {
        /// The image's name, or a file such as ./app.tar; `-` reads standard input
        image: String,
        /// The name and revision to give the image in the library, such as team/app:1; required when importing a file
        /// [default: the image's name and tag]
        #[arg(long = "as", value_name = "REVISION")]
        revision: Option<RevisionArg>,
    },
    /// Release a draft revision: sign it and make it immutable. Partners that you share the item with can then copy the
    /// revision
    Release {
        /// The item's name and revision, such as heart:3
        revision: RevisionArg,
        #[command(flatten)]
        about: AboutArgs,
    },
    /// Let a partner copy all current and future releases of an item
    Share {
        /// The item's name without a revision, such as heart
        item: String,
        /// The partner's name
        #[arg(add = complete::partners(), long, value_name = "NAME")]
        partner: String,
        /// Let the partner share the item with others
        #[arg(long)]
        may_pass_on: bool,
    },
    /// Stop sharing an item with a partner; the partner keeps the copies that it already has
    Unshare {
        /// The item's name without a revision, such as heart
        item: String,
        /// The partner's name
        #[arg(add = complete::partners(), long, value_name = "NAME")]
        partner: String,
    },
    /// Tell subscribers that a released revision should not be used any more
    Withdraw {
        /// The item's name and revision, such as heart:3
        revision: RevisionArg,
        /// The reason, which subscribers see
        #[arg(long, value_name = "TEXT")]
        reason: String,
    },
    /// Remove a revision, and the copies that providers keep of it
    Remove {
        /// The item's name and revision, such as heart:3
        revision: RevisionArg,
    },
    /// Subscribe to the releases in a partner's library
    Subscribe(SubscribeArgs),
    /// List the subscriptions to libraries, each with its last failure
    Subscriptions(TableArgs),
    /// Check a subscription for new revisions now, regardless of its interval
    Ask {
        /// The subscription's number
        id: u64,
    },
    /// End a subscription, keeping the revisions already copied
    Unsubscribe {
        /// The subscription's number
        id: u64,
    },
    /// Print the command that logs Docker, Podman or a similar tool in to this machine's library
    Login {
        /// Print the environment variables that let Hugging Face clients, such as hf, transformers and vLLM, read the
        /// library
        #[arg(long)]
        hub: bool,
    },
    /// Copy a revision to this machine, and write its files to a folder
    Fetch {
        /// The item's name and revision, such as alpha/heart:3 for an item from the partner alpha
        revision: RevisionArg,
        /// The folder, which is created if necessary [default: store the files in the library only]
        #[arg(long, value_name = "FOLDER")]
        to: Option<PathBuf>,
    },
    /// List the mounted folders that are kept for later workloads: your own, and those of your borrowers
    Folders(TableArgs),
    /// Delete kept folders from this machine, and your own from your lab's node and their providers too
    Forget(folders::ForgetArgs),
}

#[derive(Debug, Args)]
pub(crate) struct PublishArgs {
    /// The item's name and revision, such as heart:3
    revision: RevisionArg,
    /// Files and folders; files in a folder keep their relative paths
    #[arg(required = true, value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// Release the revision immediately instead of leaving it as a draft
    #[arg(long, requires = "licence")]
    release: bool,
    #[command(flatten)]
    about: AboutArgs,
}

#[derive(Debug, Args)]
pub(crate) struct AboutArgs {
    /// The licence, as an SPDX expression such as Apache-2.0
    #[arg(long, alias = "license", value_name = "ID")]
    licence: Option<String>,
    /// A human-readable description
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct SubscribeArgs {
    /// The partner's name
    #[arg(add = complete::partners())]
    partner: String,
    /// A pattern for item names in the partner's library; `*` matches any characters
    #[arg(default_value = "*")]
    pattern: String,
    /// Only include revisions with one of these licences, such as MIT,BSD-*
    #[arg(long = "licence", alias = "license", value_name = "ID", value_delimiter = ',')]
    licences: Vec<String>,
    /// Only include revisions of one of these kinds; use `files` for models
    #[arg(long = "kind", value_name = "KIND", value_delimiter = ',', value_parser = ["files", "image", "component"])]
    kinds: Vec<String>,
    /// Only include revisions that contain a matching file, such as '*.safetensors'
    #[arg(long, value_name = "PATTERN")]
    with_file: Option<String>,
    /// Only include revisions of at most this size, such as 2Gi
    #[arg(long, value_name = "SIZE", value_parser = amounts::few_bytes)]
    max_size: Option<Quantity>,
    /// How often to check the partner's library for new revisions
    #[arg(long, value_name = "SPAN", default_value = "1h")]
    every: Span,
    /// Copy the files of new revisions as soon as they are found
    #[arg(long)]
    files: bool,
    /// How many revisions of an item to keep
    #[arg(long, value_name = "COUNT", default_value = "2")]
    keep: u32,
}

/// A revision in the form `ITEM:REVISION`.
#[derive(Debug, Clone)]
pub(crate) struct RevisionArg {
    item: String,
    revision: String,
}

impl std::str::FromStr for RevisionArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (item, revision) = text.rsplit_once(':').ok_or("expected ITEM:REVISION, such as heart:3")?;
        // Checked before any file is copied.
        item.parse::<ItemName>().map_err(|refusal| refusal.text())?;
        revision.parse::<RevisionName>().map_err(|refusal| refusal.text())?;
        Ok(Self { item: item.to_owned(), revision: revision.to_owned() })
    }
}

impl std::fmt::Display for RevisionArg {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.item, self.revision)
    }
}

impl RevisionArg {
    fn body(&self) -> RevisionBody {
        RevisionBody { item: self.item.clone(), revision: self.revision.clone(), ..RevisionBody::default() }
    }
}

pub(crate) async fn library(global: &Global, command: LibraryCommand) -> anyhow::Result<()> {
    let client = global.client()?;
    match command {
        LibraryCommand::List(table) => tables::show(global, &tables::LIBRARY, &table).await,
        LibraryCommand::Publish(args) => publish(global, &client, args).await,
        LibraryCommand::Import { image, revision } => import(global, &client, &image, revision).await,
        LibraryCommand::Release { revision, about } => {
            let response = client.post(routes::release_revision(), &release_body(&revision, about)).await?;
            print_confirmation(global, &response, &format!("released {revision}"))
        }
        LibraryCommand::Share { item, partner, may_pass_on } => {
            let what = format!("shared {item} with {partner}");
            let response = client.post(routes::share_item(), &ShareItemBody { item, partner, may_pass_on }).await?;
            print_confirmation(global, &response, &what)
        }
        LibraryCommand::Unshare { item, partner } => {
            let what = format!("{item} is no longer shared with {partner}");
            let body = ShareItemBody { item, partner, may_pass_on: false };
            print_confirmation(global, &client.post(routes::unshare_item(), &body).await?, &what)
        }
        LibraryCommand::Withdraw { revision, reason } => {
            let body = RevisionBody { reason: Some(reason), ..revision.body() };
            let response = client.post(routes::withdraw_revision(), &body).await?;
            print_confirmation(global, &response, &format!("withdrew {revision}"))
        }
        LibraryCommand::Remove { revision } => {
            let response = client.post(routes::remove_revision(), &revision.body()).await?;
            print_confirmation(global, &response, &format!("removed {revision}"))
        }
        LibraryCommand::Subscribe(args) => {
            let SubscribeArgs { partner, pattern, licences, kinds, with_file, max_size, every, files, keep } = args;
            let what = format!("to {pattern} of {partner}");
            let pattern = Some(pattern);
            let interval = Some(every.to_string());
            let max_bytes = max_size.map(Quantity::to_units);
            let keep = Some(keep);
            let body =
                FollowLibraryBody { partner, pattern, licences, kinds, with_file, max_bytes, interval, files, keep };
            let response = client.post(routes::subscribe_to_library(), &body).await?;
            print_response(global, &response, |SubscriptionChanged { id }| {
                terminal::escape_controls(&format!("created subscription {id} {what}"))
            })
        }
        LibraryCommand::Subscriptions(table) => tables::show(global, &tables::LIBRARY_SUBSCRIPTIONS, &table).await,
        LibraryCommand::Ask { id } => {
            let path = routes::run_library_subscription(id);
            print_response(global, &client.post_empty(path).await?, |SubscriptionChanged { id }| {
                format!("checking subscription {id} for new revisions")
            })
        }
        LibraryCommand::Unsubscribe { id } => {
            let path = routes::library_subscription(id);
            let response = client.delete(path).await?;
            print_response(global, &response, |SubscriptionChanged { id }| format!("ended subscription {id}"))
        }
        LibraryCommand::Login { hub } => login(global, &client, hub).await,
        LibraryCommand::Fetch { revision, to } => fetch(global, &client, &revision, to.as_deref()).await,
        LibraryCommand::Folders(table) => {
            tables::show(global, &tables::KEPT_FOLDERS, &table).await?;
            folders::note_absent_lab(&client).await
        }
        LibraryCommand::Forget(args) => folders::forget(global, &client, args).await,
    }
}

async fn login(global: &Global, client: &Client, is_for_hub: bool) -> anyhow::Result<()> {
    let response = client.get(routes::library_login()).await?;
    let LibraryLogin { registry, user, token, hub_token } = read(&response)?;
    let login = format!("docker login {registry} --username {user} --password {token}");
    let text = if is_for_hub {
        format!("export HF_ENDPOINT=http://{registry} HF_TOKEN={hub_token}")
    } else if io::stdout().is_terminal() {
        format!(
            "{login}\ndocker tag NAME:TAG {registry}/NAME:TAG\ndocker push {registry}/NAME:TAG\n\
             tombolo submit --image library.internal/NAME:TAG"
        )
    } else {
        login
    };
    print_response(global, &response, |_: LibraryLogin| text)
}

async fn import(global: &Global, client: &Client, image: &str, revision: Option<RevisionArg>) -> anyhow::Result<()> {
    let (input, name) = match Source::of(image) {
        Source::Archive(path) | Source::Short(path @ "-") => (Input::File(path.into()), None),
        Source::Engine(name) | Source::Short(name) => (Input::from_engine(name).await?, Some(name)),
        Source::Registry => (Input::from_engine(image).await?, Some(image)),
    };
    let default = || name.map(library_name).and_then(|(item, tag)| format!("{item}:{tag}").parse().ok());
    let revision =
        revision.or_else(default).context("the image needs a name in the library: add `--as ITEM:REVISION`")?;
    let imported = local_images::import(client, input, &revision.item, &revision.revision).await;
    imported.with_context(|| format!("cannot import {image}"))?;
    let done = serde_json::to_value(Done { done: true, reason: None, note: None })?;
    print_confirmation(
        global,
        &done,
        &format!("{revision} stored as a draft; to run it, use the image name {REGISTRY}/{revision}"),
    )
}

fn release_body(revision: &RevisionArg, AboutArgs { licence, description }: AboutArgs) -> RevisionBody {
    RevisionBody { licence, description, ..revision.body() }
}

async fn publish(global: &Global, client: &Client, args: PublishArgs) -> anyhow::Result<()> {
    let PublishArgs { revision, paths, release, about } = args;
    let (mut response, files) = client::library::publish(client, &revision.body(), &paths).await?;
    let files = count(files, "file");
    if release {
        response = client.post(routes::release_revision(), &release_body(&revision, about)).await?;
    }
    let state = if release { "released" } else { "stored as a draft" };
    // The size in the list includes the manifest, and counts equal files once.
    let listed: Vec<Revision> = client.read(routes::library()).await?;
    let stored = listed.iter().find(|other| other.item == revision.item && other.revision == revision.revision);
    let size = stored.map(|stored| format!(", {}", size(stored.bytes))).unwrap_or_default();
    print_confirmation(global, &response, &format!("{revision} {state}: {files}{size}"))
}

async fn fetch(global: &Global, client: &Client, revision: &RevisionArg, to: Option<&Path>) -> anyhow::Result<()> {
    client::library::fetch(client, &revision.body()).await?;
    let what = match to {
        Some(to) => {
            let written = client::library::write(client, &revision.body(), to).await?;
            format!("wrote {written} files of {revision} to {}", to.display())
        }
        None => format!("copied {revision} to this machine"),
    };
    print_confirmation(global, &serde_json::to_value(Done { done: true, reason: None, note: None })?, &what)
}
