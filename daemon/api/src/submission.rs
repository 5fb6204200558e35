//! Hands new and changed intents to the orchestrator.

pub(super) mod applications;
pub(super) mod local_images;
pub(super) mod manifests;
mod notify;
pub(super) mod posted_intent;
pub(super) mod runnable;
pub(super) mod survey;
pub(super) mod uploads;

use std::time::Duration;

use agent::Command;
use daemon_http::problem::Problem;
use kernel::{ContractId, IntentId};
use orchestrator::{
    Phase,
    intent::Intent,
    messages::{ExecutorReport, UserCommand},
    survey::{Diagnosis, WITHOUT_WORKER},
};

use super::{
    State,
    schema::{CreateQuery, Created, SubmitQuery},
    workloads::own_files,
};
use runnable::check_images;

/// How long to follow an intent until it runs: enough to pull a large image.
const START_TIMEOUT: Duration = Duration::from_secs(3600);

/// Checks, names and submits a posted intent.
pub(super) async fn create(
    state: &State,
    mut intent: Intent,
    contract: Option<ContractId>,
    query: CreateQuery,
) -> Result<Created, Problem> {
    let had_worker = intent.worker_mut().is_some();
    posted_intent::pin(state, &mut intent).await?;
    check_images(state, &intent).await?;
    let mut notes = Vec::from_iter((had_worker && intent.worker_mut().is_none()).then(|| WITHOUT_WORKER.to_owned()));
    if intent.job().is_some() {
        let providers = survey::known(state).await?;
        notes.extend(
            Diagnosis::of(&intent, &providers, system::clock::wall())
                .filter(Diagnosis::is_permanent)
                .map(|diagnosis| diagnosis.to_string()),
        );
    }
    notes.extend(survey::retention_notices(state, &intent).await?);
    // Of two calls at the same time, the second one must see the name of the first.
    let turn = if query.unique_name || intent.job().is_some() { Some(state.0.applying.lock().await) } else { None };
    if turn.is_some() {
        let all = state.0.reader.intents().await?;
        let own = || all.views().filter(|view| view.user == state.user());
        let at_lab = crate::lab::intents::known(state).await;
        if query.unique_name {
            let taken = own().map(|view| &*view.name).chain(at_lab.iter().map(|intent| &*intent.name));
            make_unique(&mut intent, &Vec::from_iter(taken));
        }
        let namesakes = own().filter(|view| view.name == intent.name && view.phase != Phase::Deleted);
        let at_lab =
            at_lab.iter().filter(|other| other.name == intent.name && other.phase != crate::schema::Phase::Deleted);
        let namesakes = namesakes.map(|view| (Some(view.arrived), view.id));
        let earlier = namesakes.chain(at_lab.map(|other| (other.created_at, other.id))).max();
        notes.extend(earlier.map(|(_, id)| {
            format!("this name now refers to the new job; to refer to the earlier one, use its id, {id}")
        }));
    }
    let name = Some(intent.name.clone());
    Ok(Created { id: submit(state, intent, contract, query.delete_data).await?, name, notes })
}

/// Submits an intent, and returns its new id. With `deletes_data`, it doesn't take over the volumes of an ended one.
pub(super) async fn submit(
    state: &State,
    intent: Intent,
    contract: Option<ContractId>,
    deletes_data: bool,
) -> Result<IntentId, Problem> {
    if deletes_data {
        intent.check().map_err(|invalid| Problem::malformed(invalid.to_string()))?;
        let new = intent.clone();
        for earlier in state.0.agent.read(move |managers, _| managers.orchestrator.predecessors(&new)).await? {
            state.0.agent.command(Command::DeleteData(earlier)).await?;
        }
    }
    let id = IntentId(rand::random());
    state.0.agent.command(Command::Submit { id, intent: intent.clone(), contract }).await?;
    state.0.bundles.mark_submitted(intent.bundles().map(|(_, bundle)| bundle));
    follow_images(state, id, intent);
    Ok(id)
}

/// Changes a live intent.
pub(super) async fn update(state: &State, id: IntentId, intent: Intent, query: SubmitQuery) -> Result<(), Problem> {
    if !query.discard_files && !query.delete_data {
        let next = intent.clone();
        let left = state.0.agent.read(move |managers, _| managers.orchestrator.containers_left_by(&id, &next)).await?;
        own_files::check_move(state, id, &left).await?;
    }
    let command = if query.delete_data {
        Command::Control(id, UserCommand::UpdateDeletingData(Box::new(intent.clone())).into())
    } else {
        Command::Update { id, intent: intent.clone() }
    };
    state.0.agent.command(command).await?;
    follow_images(state, id, intent);
    Ok(())
}

/// Notes the images that this machine pulls for an intent, so that the next submission can tell a newer one from them.
pub(super) fn follow_images(state: &State, id: IntentId, intent: Intent) {
    if posted_intent::lacks_images(&intent) {
        tokio::spawn(tokio::time::timeout(START_TIMEOUT, learn_images(state.clone(), id, intent)));
    }
}

async fn learn_images(state: State, id: IntentId, mut intent: Intent) -> Result<(), Problem> {
    loop {
        let version = state.0.seen.of(&id);
        match state.0.agent.read(move |managers, _| managers.orchestrator.phase(&id)).await? {
            Some(Phase::Running) => break,
            Some(phase) if !phase.has_ended() => state.0.seen.wait(&id, version, START_TIMEOUT).await,
            Some(_) | None => return Ok(()),
        };
    }
    posted_intent::note_images(&state, &mut intent).await?;
    state.0.agent.command(Command::Control(id, ExecutorReport::LearnImages(Box::new(intent)).into())).await?;
    Ok(())
}

/// Gives an intent the next number if its name is taken. A job's workload with the same name is renamed with it.
fn make_unique(intent: &mut Intent, taken: &[&str]) {
    let name = unique(&intent.name, taken);
    if let [only] = &mut *intent.workloads
        && only.tasks.is_some()
        && only.workload.name == intent.name
    {
        only.workload.name.clone_from(&name);
    }
    intent.name = name;
}

fn unique(name: &str, taken: &[&str]) -> String {
    if !taken.contains(&name) {
        return name.to_owned();
    }
    let numbered = name.rsplit_once('-').and_then(|(stem, number)| Some((stem, number.parse::<u32>().ok()?)));
    let (stem, number) = numbered.unwrap_or((name, 1));
    let mut names = (u64::from(number) + 1..).map(|number| format!("{stem}-{number}"));
    names.find(|name| !taken.contains(&&**name)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #[test]
    fn taken_name_gets_the_next_free_number() {
        let taken = ["echo-1", "echo-2", "my-job", "big-4294967295"];
        let names = ["echo-1", "echo-7", "my-job", "big-4294967295"].map(|name| super::unique(name, &taken));
        assert_eq!(names, ["echo-3", "echo-7", "my-job-2", "big-4294967296"]);
    }
}
