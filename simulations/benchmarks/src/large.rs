//! A node of ten times the usual size in one respect: the time and memory of each command, and of a restart.

use std::{
    path::Path,
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::Value;
use tokio::time::{sleep, timeout};
use tombolo::sandbox::{Node, Sandbox};

use crate::{
    market::buy_past,
    members,
    start::{memory, peak_memory, process_memory, processor_share, reset_peak_memory},
    table::{Aim, Row},
    world::{EXPOSE, SLOTS_OF_EXAMPLE, example, named_example, offer},
};

const MEMBERS: usize = 10_000;
const PARTNERS: usize = 1000;
const CONTRACTS: usize = 100_000;
const INTENTS: usize = 5000;

/// The settings whose defaults are too low for these sizes.
const LIMITS: &str = "
transport = { max-connections = 16384 }
federation = { members = 16384, tokens = 16384, invitations = 2048 }
orchestrator = { intents = 8192 }
";

/// Nodes or intents that are added at the same time.
const AT_ONCE: usize = 8;
/// Pause between two looks at the memory of a command; at a table that fills.
const MEMORY_PAUSE: Duration = Duration::from_millis(2);
const TABLE_PAUSE: Duration = Duration::from_secs(1);
/// The longest wait for a table to fill.
const TIMEOUT: Duration = Duration::from_secs(300);
/// Length of the measurement of an idle node.
const IDLE: Duration = Duration::from_secs(10);

/// The commands that read tables, or that change one row.
const QUICK: [&str; 14] = [
    "status",
    "doctor",
    "peers",
    "domain members",
    "partner list",
    "zone list",
    "flavours",
    "candidates",
    "discover",
    "contracts",
    "allocations",
    "intents",
    "submit --wait hello.yaml",
    "delete --wait hello",
];
/// Those that read all rows.
const THOROUGH: [&str; 3] = ["audit", "backup backup", "debug"];

/// A supernode with members that are connected.
pub(crate) async fn members(program: &Path) -> anyhow::Result<Vec<Row>> {
    let count = scaled(MEMBERS);
    let (sandbox, mut node) = supernode(program, &offer(SLOTS_OF_EXAMPLE)).await?;
    let joining = stream::iter(0..count).map(|_| members::join(&node)).buffer_unordered(AT_ONCE);
    let _members: Vec<_> = joining.try_collect().await?;
    let full = Full { table: "/v1/peers", rows: count, counts: |peer| peer["connected"] == true };
    measure(&format!("{count} members"), &sandbox, &mut node, &full).await
}

/// A supernode whose partners are daemons with one offer each. They need 10 GB of memory.
pub(crate) async fn partners(program: &Path) -> anyhow::Result<Vec<Row>> {
    let count = scaled(PARTNERS);
    // A supernode greets all its peers after each new partner, and these arrive much faster than real ones.
    let (sandbox, mut node) = supernode(program, "[federation]\nspread-every = \"10s\"\n").await?;
    let settings = format!("{EXPOSE}{}", offer(SLOTS_OF_EXAMPLE));
    let adding = stream::iter(0..count).map(async |number| {
        let name = format!("partner-{number}");
        let partner = sandbox.create_domain_as(&name, &name, "supernode", &settings).await?;
        let token = node.expect(&["partner", "invite", "--name", &name]).await?;
        partner.expect(&["partner", "accept", token.trim(), "--name", "alpha"]).await.map(|_| partner)
    });
    let _partners: Vec<_> = adding.buffer_unordered(AT_ONCE).try_collect().await?;
    let full =
        Full { table: "/v1/partners", rows: count, counts: |status| status["supernodes"][0]["connected"] == true };
    measure(&format!("{count} partners"), &sandbox, &mut node, &full).await
}

/// A borrower with past contracts.
pub(crate) async fn contracts(program: &Path) -> anyhow::Result<Vec<Row>> {
    let count = scaled(CONTRACTS);
    let sandbox = Sandbox::new(program)?;
    let (_provider, mut borrower) = buy_past(&sandbox, count as u64).await?;
    let full = Full { table: "/v1/peers", rows: 1, counts: |peer| peer["connected"] == true };
    measure(&format!("{count} past contracts"), &sandbox, &mut borrower, &full).await
}

/// A node that runs the components of its intents itself.
pub(crate) async fn intents(program: &Path) -> anyhow::Result<Vec<Row>> {
    let count = scaled(INTENTS);
    let slots = (count as u32 + 1) * SLOTS_OF_EXAMPLE;
    let (sandbox, mut node) = supernode(program, &offer(slots)).await?;
    let begun = Instant::now();
    let submitting = stream::iter(0..count).map(async |number| {
        node.expect(&["submit", &named_example(&sandbox, &format!("hello-{number}"))?]).await.map(drop)
    });
    submitting.buffer_unordered(AT_ONCE).try_collect::<()>().await?;
    eprintln!("submitted after {:.1?}", begun.elapsed());
    let full = Full { table: "/v1/intents", rows: count, counts: |intent| intent["phase"] == "Running" };
    measure(&format!("{count} intents"), &sandbox, &mut node, &full).await
}

/// Returns a size, or the percentage of it that `TOMBOLO_PERCENT` asks for.
fn scaled(size: usize) -> usize {
    size * std::env::var("TOMBOLO_PERCENT").ok().and_then(|text| text.parse().ok()).unwrap_or(100) / 100
}

async fn supernode(program: &Path, settings: &str) -> anyhow::Result<(Sandbox, Node)> {
    // Each member and partner takes some files of this process.
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files })?;
    let sandbox = Sandbox::new(program)?;
    let mut node = sandbox.create_domain_as("node", "alpha", "supernode", settings).await?;
    node.stop().await?;
    node.configure(LIMITS)?;
    node.start().await?;
    Ok((sandbox, node))
}

/// The state in which a node has its whole size: so many rows of a table count.
struct Full {
    table: &'static str,
    rows: usize,
    counts: fn(&Value) -> bool,
}

impl Full {
    async fn wait(&self, node: &Node) -> anyhow::Result<()> {
        let mut found = 0;
        let waiting = async {
            loop {
                found = node.rows::<Value>(self.table).await?.iter().filter(|row| (self.counts)(row)).count();
                if found >= self.rows {
                    return Ok(());
                }
                sleep(TABLE_PAUSE).await;
            }
        };
        let ended = timeout(TIMEOUT, waiting).await;
        ended.with_context(|| format!("only {found} of {} rows in {}: {}", self.rows, self.table, node.log()))?
    }
}

async fn measure(size: &str, sandbox: &Sandbox, node: &mut Node, full: &Full) -> anyhow::Result<Vec<Row>> {
    example(sandbox)?;
    full.wait(node).await?;
    let mut rows = Vec::new();
    let mut add = |figure: &str, value, unit, most, remark: String| {
        eprintln!("{figure}: {value:.2} {unit} {remark}");
        rows.push(Row::new(format!("{size}: {figure}"), value, unit, Aim::AtMost(most)).with_reference(remark));
    };
    add("processor time at rest", processor_share(node, IDLE).await?, "% of a core", 10.0, String::new());
    add("memory", memory(node)?, "MB", 1000.0, String::new());
    for (command, most) in
        QUICK.map(|command| (command, 1.0)).into_iter().chain(THOROUGH.map(|command| (command, 10.0)))
    {
        reset_peak_memory(node)?;
        let before = memory(node)?;
        let (took, own) = run(sandbox, node, command).await?;
        let remark = format!("{own:.0} MB, and {:.0} MB more in the daemon", (peak_memory(node)? - before).max(0.0));
        add(&format!("`{command}`"), took.as_secs_f64(), "s", most, remark);
    }
    let begun = Instant::now();
    node.stop().await?;
    add("stop", begun.elapsed().as_secs_f64(), "s", 2.0, String::new());
    let begun = Instant::now();
    node.start().await?;
    add("start until it is ready", begun.elapsed().as_secs_f64(), "s", 1.0, String::new());
    full.wait(node).await?;
    let remark = format!("{:.0} MB, and at most {:.0} MB", memory(node)?, peak_memory(node)?);
    add("start until all are back", begun.elapsed().as_secs_f64(), "s", 60.0, remark);
    Ok(rows)
}

/// Runs a command; returns its time, and its highest memory in MB as last seen.
async fn run(sandbox: &Sandbox, node: &Node, command: &str) -> anyhow::Result<(Duration, f64)> {
    let mut program = node.program();
    let begun = Instant::now();
    program.args(command.split(' ')).current_dir(sandbox.path()).stdout(Stdio::null()).stderr(Stdio::piped());
    let child = program.spawn()?;
    let id = child.id().context("the command runs")?;
    let mut highest = 0.0;
    let mut ending = std::pin::pin!(child.wait_with_output());
    let ended = loop {
        highest = process_memory(id, "VmHWM:").unwrap_or(highest);
        if let Ok(ended) = timeout(MEMORY_PAUSE, &mut ending).await {
            break ended?;
        }
    };
    // The doctor may have findings about this machine.
    ensure!(ended.status.success() || command == "doctor", "{command}: {}", String::from_utf8_lossy(&ended.stderr));
    Ok((begun.elapsed(), highest))
}
