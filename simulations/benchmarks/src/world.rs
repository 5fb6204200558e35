//! Two partner domains with real daemons: a borrower and its supernode, and a provider and its supernode.

use std::{fs, path::Path, time::Instant};

use serde_json::Value;
use tombolo::sandbox::{Node, Sandbox};

/// An offer with this number of slots.
pub(crate) fn offer(slots: u32) -> String {
    format!(
        r#"
[[offer]]
name = "spare"
characteristics = {{ architecture = "amd64", cpu = "{cpu}m", memory = "{memory}Mi", pods = "{slots}" }}
price = {{ amount = "0.08", currency = "EUR", period = "hour" }}

[offer.policies.partitionable]
min = {{ cpu = "100m", memory = "64Mi", pods = "1" }}
step = {{ cpu = "100m", memory = "64Mi", pods = "1" }}
"#,
        cpu = slots * 100,
        memory = slots * 64,
    )
}

pub(crate) const EXPOSE: &str = "[[discovery.expose]]\npartners = [\"*\"]\n";
/// Slots of an offer that the example takes.
pub(crate) const SLOTS_OF_EXAMPLE: u32 = 5;
const COMPONENT: &[u8] = include_bytes!("../../../examples/hello.wasm");
const INTENT: &str = include_str!("../../../examples/hello.yaml");

/// The nodes; all of them end with this value.
pub(crate) struct World {
    pub(crate) sandbox: Sandbox,
    pub(crate) borrower: Node,
    pub(crate) borrower_supernode: Node,
    _provider_supernode: Node,
    _provider: Node,
}

impl World {
    pub(crate) async fn start(program: &Path) -> anyhow::Result<Self> {
        Self::start_with(program, |_| String::new()).await
    }

    /// Starts the nodes with further settings, which depend on a number that is different for each.
    pub(crate) async fn start_with(program: &Path, of: impl Fn(u16) -> String) -> anyhow::Result<Self> {
        let sandbox = Sandbox::new(program)?;
        let borrower_supernode = sandbox.create_domain_as("sc", "alpha", "supernode", &of(0)).await?;
        let provider_supernode = sandbox.create_domain_as("sp", "beta", "supernode", &(of(1) + EXPOSE)).await?;
        let provider = sandbox.join_as("p", &provider_supernode, "node", &(of(2) + &offer(40))).await?;
        // With this maximum age, the borrower sends a query each time, even if it knows an offer already.
        let asks_always = of(3) + "[rear]\nmax-age = \"1ms\"\n";
        let borrower = sandbox.join_as("c", &borrower_supernode, "node", &asks_always).await?;
        sandbox.make_partners(&borrower_supernode, &provider_supernode, "beta", "alpha").await?;
        for node in [&borrower, &provider] {
            node.until("/v1/partners", has_rows).await?;
        }
        provider_supernode.until("/v1/candidates", has_rows).await?;
        Ok(Self { sandbox, borrower, borrower_supernode, _provider_supernode: provider_supernode, _provider: provider })
    }
}

pub(crate) fn has_rows(table: &Value) -> bool {
    table.as_array().is_some_and(|rows| !rows.is_empty())
}

/// Writes an intent with a small component, and returns the path of its file.
pub(crate) fn example(sandbox: &Sandbox) -> anyhow::Result<String> {
    named_example(sandbox, "hello")
}

/// Does the same with another name.
pub(crate) fn named_example(sandbox: &Sandbox, name: &str) -> anyhow::Result<String> {
    let component = sandbox.path().join("hello.wasm");
    let file = sandbox.path().join(format!("{name}.yaml"));
    // A command may be reading it.
    if !component.exists() {
        fs::write(component, COMPONENT)?;
    }
    fs::write(&file, INTENT.replace("name: hello", &format!("name: {name}")))?;
    Ok(file.to_string_lossy().into_owned())
}

/// Submits an intent, waits until it runs, and deletes it. Returns the intent, and the time from its submission.
pub(crate) async fn run_intent(node: &Node, file: &str) -> anyhow::Result<(Value, std::time::Duration)> {
    let begun = Instant::now();
    let submitted = node.json(&["submit", file]).await?;
    let id = submitted["id"].as_str().unwrap_or_default().to_owned();
    let has_result = |intent: &Value| matches!(intent["phase"].as_str(), Some("Running" | "Failed"));
    let intent = node.follow(&id, has_result).await?;
    let took = begun.elapsed();
    anyhow::ensure!(intent["phase"] == "Running", "the intent failed: {intent:#}");
    node.expect(&["delete", &id, "--wait"]).await?;
    Ok((intent, took))
}
