//! `POST /v1/manifests`: runs the workloads that a text in YAML or JSON describes.

use daemon_http::{
    body::{Text, UrlQuery},
    problem::Problem,
};
use documents::{Described, Origin, Source};
use orchestrator::{
    Destination,
    intent::{Component, Image},
    view::Phase,
};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{
    applications::{self, IfTaken},
    posted_intent,
    runnable::{check_images, check_runtimes},
};
use crate::{
    State,
    answer::Answer,
    callers::ownership,
    schema::{Applied, PlannedWorkload, SubmitQuery, SubmittedIntent},
};

/// The name of the text in messages, and of an application without a better one.
const SOURCE: &str = "manifest";

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Options {
    /// The name of an application from a compose file or Kubernetes manifests; replaces the live intent of that name.
    name: Option<String>,
    /// Whether to replace a live intent of the same name, or to refuse the text. By default, an application replaces
    /// it, and an intent runs beside it.
    replace: Option<bool>,
    /// Whether only to check the text.
    #[serde(default)]
    dry_run: bool,
}

pub(crate) async fn submit(
    state: State,
    UrlQuery(options): UrlQuery<Options>,
    Text(text): Text,
) -> Answer<Vec<SubmittedIntent>> {
    let sources = vec![Source { name: SOURCE.to_owned(), text }];
    let find = posted_intent::components(&state);
    // Reading components and converting large manifests would block the serving tasks.
    let read =
        tokio::task::spawn_blocking(move || documents::read(sources, options.name, SOURCE, |_, wasm| Ok(find(wasm)?)));
    let all = read.await?.map_err(|error| match error.downcast::<Problem>() {
        Ok(problem) => problem,
        Err(error) => Problem::malformed(format!("{error:#}")),
    })?;
    let mut checked = Vec::new();
    for Described { mut intent, bundles, notes, origin, sent: _ } in all {
        let (names, usual) = match origin {
            Origin::Application { names } => (names, IfTaken::Replace),
            Origin::Intent => (None, IfTaken::Add),
            Origin::Job { .. } => return Err(posted_intent::unreadable_input()),
        };
        let if_taken = match options.replace {
            Some(true) => IfTaken::Replace,
            Some(false) => IfTaken::Refuse,
            None => usual,
        };
        ownership::claim(&state, &mut intent)?;
        posted_intent::pin(&state, &mut intent).await?;
        check_runtimes(&state, &intent).await?;
        let destination = applications::destination(&state, intent.clone(), names.clone(), if_taken).await?;
        checked.push((intent, bundles, notes, names, if_taken, destination));
    }
    let mut submitted = Vec::new();
    for (intent, bundles, notes, names, if_taken, destination) in checked {
        let workloads = intent.workloads.iter().map(planned).collect();
        let mut notes: Vec<_> = notes.iter().map(ToString::to_string).collect();
        notes.extend(super::survey::retention_notices(&state, &intent).await?);
        let result = if options.dry_run {
            let name = match destination {
                Destination::New(name) => {
                    notes.extend(kept_by_namesakes(&state, &name).await?);
                    name
                }
                Destination::Live(_, name) => {
                    notes.push(format!("this replaces the workload '{name}'"));
                    name
                }
            };
            SubmittedIntent { id: None, name, outcome: "checked".into(), workloads, notes }
        } else {
            let store = std::sync::Arc::clone(&state.0.bundles);
            let stored = move || bundles.iter().try_for_each(|bundle| store.put(bundle).map(drop));
            tokio::task::spawn_blocking(stored).await??;
            check_images(&state, &intent).await?;
            let Applied { id, name, outcome, .. } =
                applications::run(&state, intent, names, if_taken, SubmitQuery::default()).await?;
            notes.extend(kept_by_namesakes(&state, &name).await?);
            SubmittedIntent { id: Some(id), name, outcome, workloads, notes }
        };
        submitted.push(result);
    }
    Ok(axum::Json(submitted))
}

/// Returns a note for each deleted workload of this name whose data is still kept, since a new one starts without that.
async fn kept_by_namesakes(state: &State, name: &str) -> Result<Vec<String>, Problem> {
    let all = state.0.reader.intents().await?;
    let namesakes = all.views().filter(|view| view.user == state.user() && view.name == name);
    let deleted = namesakes.filter(|view| view.phase == Phase::Deleted && !view.kept.is_empty());
    let note = |id| {
        format!(
            "a deleted workload of this name still has its data, which this one doesn't get. To run that one instead, \
             restore {id} while the name is free"
        )
    };
    Ok(deleted.map(|view| note(view.id)).collect())
}

/// Returns a workload as a dry run shows it.
fn planned(component: &Component) -> PlannedWorkload {
    let workload = &component.workload;
    let images = match &workload.image {
        Image::Wasm { digest, .. } => vec![format!("component {digest}")],
        Image::Oci(_) | Image::Pod(_) => workload.image.references().into_iter().map(str::to_owned).collect(),
    };
    PlannedWorkload {
        name: workload.name.clone(),
        replicas: component.replicas,
        images,
        resources: crate::schema::Amounts(workload.resources),
    }
}
