//! The story of `--runtime docker`: another machine runs an application of three containers from a Kubernetes manifest.
//!
//! The image consists of this program, so that nothing has to be pulled.

use std::fs;

use anyhow::{Context as _, ensure};
use daemon::api::schema::{Intent, Phase, Submitted};
use serde::Deserialize as _;

use super::{
    Outcome, interrupted,
    printer::{NodeNames, Printer},
    story::{available, fetch, offer, phases},
};
use crate::sandbox::Sandbox;

/// Name of the image. No registry can have it.
const IMAGE: &str = "tombolo.invalid/demo:latest";
/// The application, with the name of the image as a placeholder.
const MANIFEST: &str = include_str!("shop.yaml");
/// Number of this story in the output: it has the nodes and steps of story 1.
const STORY: u8 = 1;

pub(super) async fn run(printer: &Printer, sandbox: &Sandbox) -> anyhow::Result<Outcome> {
    printer.title(
        "Containers: an application on another machine",
        "A three-tier Kubernetes application is submitted to a node without capacity; another node runs the \
         containers.",
    )?;
    containers::create_image(IMAGE, &["serve-tier"]).await.context("cannot create an image for the demonstration")?;
    let outcome = run_shop(printer, sandbox).await;
    containers::remove_image(IMAGE).await?;
    outcome
}

async fn run_shop(printer: &Printer, sandbox: &Sandbox) -> anyhow::Result<Outcome> {
    let offer = offer().replace("architecture =", "runtimes = [\"wasm\", \"oci\"], architecture =");
    let settings = format!("[vfabric]\nruntimes = [\"wasm\", \"oci\"]\n{offer}");
    let mut provider = sandbox.create_domain("provider", "demo", &settings).await?;
    let mut borrower = sandbox.join("borrower", &provider, "").await?;
    let story = async {
        let before = available(&provider).await?;
        let names = NodeNames::new(&[(borrower.id(), "borrower"), (provider.id(), "provider")]);
        let file = sandbox.path().join("shop.yaml");
        fs::write(&file, MANIFEST.replace("IMAGE", IMAGE)).context("cannot write the manifest")?;
        printer.command("borrower", "submit shop.yaml")?;
        let file = file.to_str().context("the path of the temporary directory is not valid UTF-8")?;
        let Submitted { id } = Submitted::deserialize(borrower.json(&["submit", file]).await?)?;
        let id = id.to_string();
        let has_ended = |intent: &serde_json::Value| {
            matches!(Phase::deserialize(&intent["phase"]), Ok(Phase::Running | Phase::Failed))
        };
        let intent = Intent::deserialize(borrower.follow(&id, has_ended).await?)?;
        ensure!(intent.phase == Phase::Running, "the intent failed: {}", intent.reason.unwrap_or_default());
        for workload in &intent.workloads {
            let node = workload.node.map(|node| node.to_string()).unwrap_or_default();
            printer.node(&names, &node, &format!("runs {}", workload.name))?;
        }
        let fetched = fetch(printer, &intent).await?;
        let phases = phases(&intent);
        printer.phases(phases)?;
        printer.command("borrower", "delete shop --wait")?;
        borrower.expect(&["delete", &id, "--wait"]).await?;
        let restored = available(&provider).await? == before;
        let is_whole = ["web", "api", "store"].iter().all(|tier| fetched.contains(tier));
        let reason = match (is_whole, restored) {
            (true, true) => None,
            (false, _) => {
                Some(format!("the demo's web page does not show all three tiers of the application: {fetched}"))
            }
            (true, false) => Some("some resources were not released".to_owned()),
        };
        let steps =
            intent.steps.iter().flatten().map(|step| step.step).collect::<std::collections::BTreeSet<_>>().len();
        let ok = reason.is_none();
        let fetched = Some(fetched);
        anyhow::Ok(Outcome { story: STORY, ok, steps, phases_ms: phases, fetched, restored, reason })
    };
    let result = tokio::select! {
        result = story => result,
        result = interrupted() => result,
    };
    let (first, second) = tokio::join!(borrower.stop(), provider.stop());
    // After an error, containers would run on.
    containers::remove_containers(provider.id()).await?;
    let outcome = result?;
    first.and(second)?;
    Ok(outcome)
}
