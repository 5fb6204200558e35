//! Simulates a machine's users, who submit, follow and delete intents, and operators, who make domains partners.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use agent::{Command, CommandResponse};
use anyhow::Context as _;
use daemon::host::AgentHandle;
use kernel::{IntentId, Span};
use orchestrator::{intent::Intent, view::Phase};
use parking_lot::Mutex;
use rear_proto::partner::PartnerToken;
use serde::Serialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

/// Interval at which a user checks an intent without a reported change.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Pause before a retry.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// Timeout for fetching a page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(20);

/// An intent and its outcome.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct IntentOutcome {
    /// The intent's number in the plan.
    pub number: u32,
    /// The name of the node that receives the intent.
    pub node: String,
    /// Whether the node has accepted the intent.
    pub taken: bool,
    /// Why the node refused the intent, or why it failed.
    pub reason: Option<String>,
    /// When the intent first ran, in milliseconds since the simulation began.
    pub ran_at_ms: Option<u64>,
    /// The story at that time, and how many different steps of it were recorded.
    pub story: Option<(u8, usize)>,
    /// The page that the workload served.
    pub page: Option<String>,
    /// The phase when the user last checked.
    pub phase: Option<Phase>,
    /// The lifetime that the user wants for the intent.
    pub lives: Duration,
    /// Whether the user has deleted the intent.
    pub deleted: bool,
}

/// An intent to submit, with its times.
#[derive(Debug, Clone)]
pub(crate) struct PlannedIntent {
    pub(crate) at: Duration,
    pub(crate) until: Duration,
    pub(crate) id: IntentId,
    pub(crate) intent: Intent,
    pub(crate) outcome: Arc<Mutex<IntentOutcome>>,
}

impl PlannedIntent {
    /// Reads or changes the recorded outcome.
    pub(crate) fn update_outcome<T>(&self, change: impl FnOnce(&mut IntentOutcome) -> T) -> T {
        change(&mut self.outcome.lock())
    }

    /// Submits the intent at its time, follows it, and deletes it at the end. Called again after each restart of the
    /// node, it continues where it was.
    pub(crate) async fn follow(self, agent: AgentHandle) {
        sleep_until(self.at).await;
        if !self.update_outcome(|outcome| outcome.taken || outcome.reason.is_some()) {
            let submit = Command::Submit { id: self.id, intent: self.intent.clone(), contract: None };
            match agent.command(submit).await {
                Ok(_) => self.update_outcome(|outcome| outcome.taken = true),
                Err(refusal) => return self.update_outcome(|outcome| outcome.reason = Some(refusal.to_string())),
            }
        }
        tokio::select! {
            biased;
            () = sleep_until(self.until) => {}
            () = self.watch(&agent) => {}
        }
        while !self.update_outcome(|outcome| outcome.deleted) {
            match agent.command(Command::Delete(self.id)).await {
                Ok(_) => self.update_outcome(|outcome| outcome.deleted = true),
                Err(refusal) if refusal.code() == rear_proto::Code::NotFound => {
                    self.update_outcome(|outcome| outcome.deleted = true)
                }
                Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
            }
        }
    }

    /// Checks the intent after each change, and fetches its page once it runs.
    async fn watch(&self, agent: &AgentHandle) {
        let mut changes = agent.watch();
        loop {
            let id = self.id;
            let Ok(view) = agent.read(move |managers, _| managers.orchestrator.intent(&id)).await else { return };
            let Some(view) = view else { return };
            let first = self.update_outcome(|outcome| {
                outcome.phase = Some(view.phase);
                if view.phase == Phase::Failed {
                    outcome.reason.clone_from(&view.reason);
                }
                view.phase == Phase::Running && outcome.ran_at_ms.is_none()
            });
            if first {
                let age = turmoil::sim_elapsed().unwrap_or_default();
                let steps: std::collections::BTreeSet<_> =
                    view.steps.iter().filter(|step| step.story == view.story).map(|step| step.step).collect();
                self.update_outcome(|outcome| {
                    outcome.ran_at_ms = u64::try_from(age.as_millis()).ok();
                    outcome.story = Some((view.story, steps.len()));
                });
            }
            let endpoint = view.workloads.iter().flat_map(|workload| &workload.endpoints).next();
            if view.phase == Phase::Running
                && let Some(endpoint) = endpoint
                && self.update_outcome(|outcome| outcome.page.is_none())
                && let Ok(Ok(page)) = tokio::time::timeout(PAGE_TIMEOUT, fetch(&endpoint.url)).await
            {
                self.update_outcome(|outcome| outcome.page = Some(page));
            }
            if view.phase == Phase::Failed {
                // A failed intent does not change any more, so wait until it is time to delete it.
                std::future::pending::<()>().await;
            }
            // If some changes were missed, check again, too.
            let _ = tokio::time::timeout(CHECK_INTERVAL, changes.recv()).await;
        }
    }
}

/// Fetches a page from this machine, as a browser would.
async fn fetch(url: &str) -> anyhow::Result<String> {
    let address = url.trim_start_matches("http://").trim_end_matches('/');
    let address: SocketAddr = address.parse().with_context(|| format!("{url} is not a valid address"))?;
    let mut stream = turmoil::net::TcpStream::connect(address).await?;
    stream.write_all(b"GET / HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n").await?;
    let mut response = Vec::new();
    stream.read_to_end(&mut response).await?;
    let response = String::from_utf8(response)?;
    let (head, page) =
        response.split_once("\r\n\r\n").context("the HTTP response ended before its headers were complete")?;
    anyhow::ensure!(head.starts_with("HTTP/1.1 200"), "{head}");
    Ok(page.trim_end().to_owned())
}

/// A planned partnership: one domain's operator invites, the other's accepts.
pub(crate) struct Partnership {
    /// The invited domain's name at the inviting one.
    pub(crate) name_of_invited: String,
    /// The inviting domain's name at the invited one.
    pub(crate) name_of_inviter: String,
    token: Mutex<Option<Box<PartnerToken>>>,
    done: Mutex<bool>,
}

impl Partnership {
    /// Plans a partnership, given the domains' names for each other.
    pub(crate) fn new(name_of_inviter: String, name_of_invited: String) -> Arc<Self> {
        Arc::new(Self { name_of_invited, name_of_inviter, token: Mutex::new(None), done: Mutex::new(false) })
    }

    /// Returns whether the invitation has been accepted.
    pub(crate) fn is_done(&self) -> bool {
        *self.done.lock()
    }

    /// Creates an invitation, once; retries after errors.
    pub(crate) async fn invite(self: Arc<Self>, agent: AgentHandle) {
        while !self.is_done() {
            let invite = Command::PartnerInvite { name: self.name_of_invited.clone(), ttl: Span::secs(600) };
            if self.token.lock().is_none()
                && let Ok(CommandResponse::PartnerInvited(token)) = agent.command(invite).await
            {
                *self.token.lock() = Some(token);
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Accepts the invitation once it exists; retries after errors.
    pub(crate) async fn accept(self: Arc<Self>, agent: AgentHandle) {
        while !self.is_done() {
            let token = self.token.lock().clone();
            if let Some(token) = token {
                let accept = Command::PartnerAccept { token, name: self.name_of_inviter.clone() };
                match agent.command(accept).await {
                    Ok(_) => *self.done.lock() = true,
                    Err(refusal) => tracing::info!(%refusal, "cannot accept the invitation, retrying"),
                }
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

/// Sleeps until the simulation has reached this age.
pub(crate) async fn sleep_until(age: Duration) {
    let now = turmoil::sim_elapsed().unwrap_or_default();
    tokio::time::sleep(age.saturating_sub(now)).await;
}
