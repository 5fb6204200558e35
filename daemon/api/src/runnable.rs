//! Rejects intents that no node could run.

use agent::{Command, CommandResponse, Managers};
use daemon_files::config::RUNTIME;
use daemon_http::problem::Problem;
use kernel::Time;
use orchestrator::intent::{Component, Image, Intent};
use rear_proto::{
    Flavour, Selector,
    flavour::Kind,
    selector::{Field, Filter, WordTest},
};

use super::State;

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

/// Rejects container images if neither a known offer nor a queried node can run containers.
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
    let name = &container.name;
    Err(Problem::malformed(format!(
        "workload '{name}' has an 'image', but no known node can run containers: run `tombolo init --runtime \
         docker` at a node and restart it, or build a WebAssembly component and set 'wasm' to its file"
    )))
}

/// Returns whether a known offer, or that of a queried node, has a word among its runtimes.
pub(super) async fn is_offered(state: &State, word: &'static str) -> Result<bool, Problem> {
    let runs = move |flavour: &Flavour| match &flavour.kind {
        Kind::K8Slice(slice) => slice.runtimes.iter().any(|runtime| runtime == word),
        Kind::Vm(_) | Kind::Service(_) | Kind::Sensor(_) => false,
    };
    let query = move |managers: &Managers, now: Time| {
        managers.rear.flavours().any(|flavour| runs(&flavour))
            || managers.discovery.candidates(now).any(|view| runs(view.flavour))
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
