//! Rejects intents that no node could run.

use agent::{Command, CommandResponse, Managers};
use daemon_files::config::RUNTIME;
use daemon_http::problem::Problem;
use kernel::Time;
use orchestrator::{
    intent::{Component, DEFAULT_WAIT, Image, Intent, rebuild_remedy},
    survey::{Access, Provider, without_worker},
};
use rear::EngineState;
use rear_proto::{
    Flavour, Selector,
    flavour::Kind,
    selector::{Field, Filter, WordTest},
    tasks::WORKERS,
};

use super::survey;
use crate::State;

/// Rejects an intent if one of its bundles is missing, or if no node can run its containers.
pub(crate) async fn check_images(state: &State, intent: &Intent) -> Result<(), Problem> {
    for Component { workload, .. } in &intent.workloads {
        if let Image::Pod(pod) = &workload.image
            && let Some(bundle) = pod.bundle.filter(|bundle| state.0.bundles.load(bundle).is_none())
        {
            let text = format!("workload '{}' needs bundle {bundle}: upload it with POST /v1/bundles", workload.name);
            return Err(Problem::not_found(text));
        }
    }
    check_runtimes(state, intent).await?;
    check_architectures(state, intent).await
}

/// Rejects new images if all providers have the wrong architecture for one of them, unless the user has asked to wait longer.
async fn check_architectures(state: &State, intent: &Intent) -> Result<(), Problem> {
    let is_free = |component: &Component| intent.architectures(&component.workload.name).is_empty();
    let posted = intent.clone();
    if intent.wait.is_some_and(|wait| wait > DEFAULT_WAIT)
        || intent.workloads.iter().all(is_free)
        || state.0.agent.read(move |managers, _| managers.orchestrator.has_images(&posted)).await?
    {
        return Ok(());
    }
    let known = survey::known(state).await?;
    if unsuitable(intent, &architectures(&known)).is_none() {
        return Ok(());
    }
    let providers = survey::take(state).await?;
    let may_return = providers.iter().any(|provider| matches!(provider.access, Access::Offline | Access::Draining));
    let offered = architectures(&providers);
    let Some(((name, needed), offered)) = unsuitable(intent, &offered).zip(offered.first()).filter(|_| !may_return)
    else {
        return Ok(());
    };
    let remedy = rebuild_remedy(needed, offered);
    let needed = needed.join(" or ");
    Err(Problem::malformed(format!(
        "the image of '{name}' is built for {needed}, but no known node has that architecture: {remedy}"
    )))
}

/// Returns the architectures of the offers for containers.
fn architectures(providers: &[Provider]) -> Vec<&str> {
    let offers = providers.iter().flat_map(|provider| &provider.offers).filter(|offer| runs(&offer.flavour, RUNTIME));
    offers.filter_map(|offer| offer.flavour.kind.architecture()).collect()
}

/// Returns a workload that none of these architectures can run, and those that can.
fn unsuitable<'a>(intent: &'a Intent, offered: &[&str]) -> Option<(&'a str, &'a [String])> {
    let mut needs = intent
        .workloads
        .iter()
        .map(|workload| (&*workload.workload.name, intent.architectures(&workload.workload.name)));
    needs.find(|(_, needed)| !needed.is_empty() && !needed.iter().any(|runtime| offered.contains(&runtime.as_str())))
}

/// Rejects container images if neither a known offer nor a queried node can run containers. A job can wait for any other node.
pub(crate) async fn check_runtimes(state: &State, intent: &Intent) -> Result<(), Problem> {
    let mut workloads = intent.workloads.iter().map(|component| &component.workload);
    let container = workloads.find(|workload| matches!(workload.image, Image::Oci(_) | Image::Pod(_)));
    let Some(container) = container else { return Ok(()) };
    // An application must stay open to changes while its provider is away.
    let name = intent.full_name();
    let is_known = state.0.agent.read(move |managers, _| managers.orchestrator.has_containers(&name)).await?;
    if is_known || is_offered(state, RUNTIME).await? {
        return Ok(());
    }
    // A full provider matches no search, and one that is offline or draining has no offers.
    let providers = survey::take(state).await?;
    let is_patient = intent.wait_limit() > DEFAULT_WAIT || intent.job().is_some();
    let is_away = |provider: &Provider| {
        provider.access == Access::Draining
            || !provider.is_of_domain && !matches!(provider.access, Access::Unshared | Access::Ended)
    };
    let is_full = providers.iter().flat_map(|provider| &provider.offers).any(|offer| runs(&offer.flavour, RUNTIME));
    let may_return = providers.iter().any(|provider| provider.offers.is_empty() && (is_patient || is_away(provider)));
    let has_others = providers.iter().any(|provider| !provider.is_this_node);
    if is_full || may_return || intent.job().is_some() && has_others {
        return Ok(());
    }
    let name = &container.name;
    match state.0.agent.read(|managers, _| managers.rear.engine().cloned()).await? {
        Some(EngineState::Testing) => return Ok(()),
        Some(EngineState::Unusable { cause, remedy }) => {
            return Err(Problem::malformed(format!(
                "workload '{name}' has an 'image', but no known node can run containers. On this node: {cause}: {remedy}"
            )));
        }
        Some(EngineState::Ready { .. }) | None => {}
    }
    Err(Problem::malformed(format!(
        "workload '{name}' has an 'image', but no known node can run containers: run `tombolo init --runtime docker` on \
         a node and restart that node. Alternatively, build a WebAssembly component and set 'wasm' to its file"
    )))
}

/// Returns whether a job has to run without workers. If no offer is known, the orchestrator decides while the job waits.
pub(crate) async fn lacks_workers(state: &State, intent: &Intent) -> Result<bool, Problem> {
    // Submitting the same file again must not change a job, since all its tasks would run again.
    let name = intent.full_name();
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
