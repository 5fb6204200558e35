//! Rejects intents that no node could run.

use agent::{Command, CommandResponse, Managers};
use daemon_files::config::RUNTIME;
use daemon_http::problem::Problem;
use kernel::Time;
use orchestrator::{
    intent::{Component, DEFAULT_WAIT, Image, Intent},
    survey::without_worker,
};
use rear_proto::{
    Flavour, Selector,
    flavour::Kind,
    selector::{Field, Filter, WordTest},
    tasks::WORKERS,
};

use super::{State, survey};

/// Rejects an intent if one of its bundles is missing, or if no node can run its containers.
pub(super) async fn check_images(state: &State, intent: &Intent) -> Result<(), Problem> {
    for Component { workload, .. } in &intent.workloads {
        if let Image::Pod(pod) = &workload.image
            && let Some(bundle) = pod.bundle.filter(|bundle| state.0.bundles.load(bundle).is_none())
        {
            let text = format!("workload '{}' needs bundle {bundle}: upload it with POST /v1/bundles", workload.name);
            return Err(Problem::not_found(text));
        }
    }
    check_runtimes(state, intent).await
}

/// Rejects container images if neither a known offer nor a queried node can run containers. A job can wait for any other node.
pub(super) async fn check_runtimes(state: &State, intent: &Intent) -> Result<(), Problem> {
    let mut workloads = intent.workloads.iter().map(|component| &component.workload);
    let container = workloads.find(|workload| matches!(workload.image, Image::Oci(_) | Image::Pod(_)));
    let Some(container) = container else { return Ok(()) };
    // An application must stay open to changes while its provider is away.
    let name = intent.name.clone();
    let is_known = state.0.agent.read(move |managers, _| managers.orchestrator.has_containers(&name)).await?;
    if is_known || is_offered(state, RUNTIME).await? {
        return Ok(());
    }
    // A full provider matches no search, and one that is offline or draining has no offers.
    let (providers, is_patient) = (survey::take(state).await?, intent.wait_limit() > DEFAULT_WAIT);
    let is_full = providers.iter().flat_map(|it| &it.offers).any(|offer| runs(&offer.flavour, RUNTIME));
    let may_return = (is_patient || intent.job().is_some()) && providers.iter().any(|it| it.offers.is_empty());
    let has_others = |managers: &Managers, now| !daemon_views::survey::others(managers, now).is_empty();
    if is_full || may_return || intent.job().is_some() && state.0.agent.read(has_others).await? {
        return Ok(());
    }
    let name = &container.name;
    Err(Problem::malformed(format!(
        "workload '{name}' has an 'image', but no known node can run containers: run `tombolo init --runtime \
         docker` at a node and restart it, or build a WebAssembly component and set 'wasm' to its file"
    )))
}

/// Returns whether a job has to run without workers. If no offer is known, the orchestrator decides while the job waits.
pub(super) async fn lacks_workers(state: &State, intent: &Intent) -> Result<bool, Problem> {
    // Submitting the same file again must not change a job, since all its tasks would run again.
    let name = intent.name.clone();
    if let Some(has_workers) = state.0.agent.read(move |managers, _| managers.orchestrator.has_workers(&name)).await? {
        return Ok(!has_workers);
    }
    Ok(!is_offered(state, WORKERS).await? && without_worker(intent, &survey::take(state).await?).is_some())
}

fn runs(flavour: &Flavour, word: &str) -> bool {
    matches!(&flavour.kind, Kind::K8Slice(slice) if slice.runtimes.iter().any(|runtime| runtime == word))
}

/// Returns whether a known offer, or that of a queried node, has a word among its runtimes.
async fn is_offered(state: &State, word: &'static str) -> Result<bool, Problem> {
    let query = move |managers: &Managers, now: Time| {
        managers.rear.flavours().any(|flavour| runs(&flavour, word))
            || managers.discovery.candidates(now).any(|view| runs(view.flavour, word))
    };
    if state.0.agent.read(query).await? {
        return Ok(true);
    }
    let filters = vec![Filter::Word(Field::Runtime, WordTest::Is(word.to_owned()))];
    let command = Command::Discover { selector: Selector { filters }, k: 1, explain: false };
    Ok(
        matches!(state.0.agent.command(command).await?, CommandResponse::Discovered(found) if !found.candidates.is_empty()),
    )
}
