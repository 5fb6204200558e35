//! A supernode with many members and intents: the cost of reading its metrics, and of a dashboard.
//!
//! The members are connections with the credentials of real nodes, all in this process. They offer nothing, and answer only HELLO.

use std::{
    path::Path,
    time::{Duration, Instant},
};

use anyhow::{Context as _, bail};
use daemon::{api::schema::Invited, net::ask_once};
use federation::genesis;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use kernel::Span;
use rear_proto::{
    Request, RequestMessage, Response, ResponseMessage, Signer,
    membership::Token,
    message::{Hello, Joined},
    wire::codec,
};
use serde_json::{Value, json};
use system::clock::wall as now;
use tombolo::sandbox::{Node, Sandbox};
use transport::{Event, Handle};

use crate::{
    start::{memory, processor_share},
    table::{Aim, Row, percentile},
    world::{SLOTS_OF_EXAMPLE, example, offer, run_intent},
};

const MEMBERS: usize = 1000;
/// Members that join at the same time.
const AT_ONCE: usize = 16;
const INTENTS: usize = 200;
/// Rounds with and without scrapes, in turn: the speed of the machine changes in the meantime.
const ROUNDS: usize = 4;
/// Time of each half of a round.
const ROUND: Duration = Duration::from_secs(10);
/// Pause between two scrapes, as a busy Prometheus has it.
const SCRAPE_EVERY: Duration = Duration::from_secs(5);
const DEADLINE: Span = Span::secs(30);
/// Time during which a dashboard is open.
const LOOKING: Duration = Duration::from_secs(20);

pub(crate) async fn measure(program: &Path) -> anyhow::Result<Vec<Row>> {
    let sandbox = Sandbox::new(program)?;
    let settings = format!("[transport]\nmax-connections = 4096\n{}", offer((INTENTS as u32 + 50) * SLOTS_OF_EXAMPLE));
    let node = sandbox.create_domain_as("node", "alpha", "supernode", &settings).await?;
    let joining = stream::iter(0..MEMBERS).map(|_| join(&node)).buffer_unordered(AT_ONCE);
    let members: Vec<Handle> = joining.try_collect().await?;
    let file = example(&sandbox)?;
    for _ in 0..INTENTS {
        node.json(&["submit", &file]).await?;
    }
    let is_running = |table: &Value| {
        let running = table.as_array().into_iter().flatten().filter(|intent| intent["phase"] == "Running");
        running.count() == INTENTS
    };
    node.until("/v1/intents", is_running).await?;
    eprintln!("{} members, {INTENTS} intents, {:.0} MB", members.len(), memory(&node)?);

    let client = node.client().context("the node runs")?;
    let mut alone = Vec::new();
    let mut scraped = Vec::new();
    let mut scrapes = Vec::new();
    for _ in 0..ROUNDS {
        alone.extend(run_for(&node, &file, ROUND).await?);
        let scraping = async {
            loop {
                let begun = Instant::now();
                let text = client.text("/metrics").await?;
                anyhow::ensure!(text.contains("tombolo_peers"), "no metrics: {text}");
                scrapes.push(begun.elapsed());
                tokio::time::sleep(SCRAPE_EVERY).await;
            }
            #[allow(unreachable_code, reason = "gives the block its type")]
            Ok::<(), anyhow::Error>(())
        };
        tokio::select! {
            took = run_for(&node, &file, ROUND) => scraped.extend(took?),
            ended = scraping => bail!("reading the metrics has ended: {ended:?}"),
        }
    }
    let idle = processor_share(&node, LOOKING).await?;
    let tables = "allocations,flavours,map,members,status";
    let mut events = client.events_of(tables).await?;
    let looking = async {
        while events.next().await?.is_some() {}
        anyhow::Ok(())
    };
    let open = tokio::select! {
        open = processor_share(&node, LOOKING) => open?,
        ended = looking => bail!("the stream of events has ended: {ended:?}"),
    };
    drop(members);
    let slowest = scrapes.iter().max().copied().unwrap_or_default();
    Ok(vec![
        Row::beside(
            "an intent while metrics are read every 5 s, with 1,000 members and 200 intents",
            percentile(&mut scraped, 50),
            percentile(&mut alone, 50),
            1.05,
        ),
        Row::new("the slowest scrape of the same", slowest.as_secs_f64() * 1e3, "ms", Aim::AtMost(50.0)),
        Row::new("processor time for an open dashboard of the same", open - idle, "% of a core", Aim::AtMost(3.0)),
    ])
}

/// Runs intents one after the other for a while, and returns the time until each ran.
async fn run_for(node: &Node, file: &str, length: Duration) -> anyhow::Result<Vec<Duration>> {
    let begun = Instant::now();
    let mut took = Vec::new();
    while begun.elapsed() < length {
        took.push(run_intent(node, file).await?.1);
    }
    Ok(took)
}

/// Joins the domain of a node, and stays connected.
pub(crate) async fn join(node: &Node) -> anyhow::Result<Handle> {
    let client = node.client().context("the node runs")?;
    let invited: Invited = serde_json::from_value(client.post("/v1/domain/invite", &json!({})).await?)?;
    let token: Token = invited.token.parse()?;
    let secret: [u8; 32] = rand::random();
    let signer = Signer::from_secret(&secret);
    let (handle, mut events) = transport::start(transport::Config::new(secret)).await?;
    let issuer = token.issuer.node;
    handle.know(issuer, token.issuer.addresses.clone());
    handle.keep(issuer, true);
    let (sender, receiver) = tokio::sync::oneshot::channel::<Hello>();
    tokio::spawn(async move {
        let mut receiver = Some(receiver);
        let mut hello = None;
        while let Some(event) = events.next().await {
            let Event::Request { body, answer, .. } = event else { continue };
            if hello.is_none()
                && let Some(receiver) = receiver.take()
            {
                hello = receiver.await.ok();
            }
            let is_hello = codec::decode::<RequestMessage>(&body)
                .is_ok_and(|message| matches!(message.request, Request::Hello(_)));
            let response = match &hello {
                Some(hello) if is_hello => Response::Hello(Hello { now: now(), ..hello.clone() }),
                _ => Response::Noted,
            };
            let message = ResponseMessage { answer: response, steps: Vec::new() };
            let _ = answer.send(codec::encode(&message));
        }
    });
    let ask = async |request| {
        let response = ask_once(&handle, issuer, request, DEADLINE).await;
        response.map(|response| response.answer).map_err(|refusal| anyhow::anyhow!("{refusal}"))
    };
    let joined = ask(genesis::join_request(&token, signer.id(), now())?).await?;
    let Response::Joined(Joined { credentials, descriptor, .. }) = joined else { bail!("not admitted: {joined:?}") };
    let hello = Hello { credentials: Some(credentials), descriptor, now: now(), ..Hello::default() };
    let answer = ask(Request::Hello(hello.clone())).await?;
    anyhow::ensure!(matches!(answer, Response::Hello(_)), "unexpected answer to HELLO: {answer:?}");
    let _ = sender.send(hello);
    Ok(handle)
}
