//! Reads from the API for commands that run for long: they go on when the daemon restarts, such as for an upgrade.

use std::time::Duration;

use daemon::api::schema::ApiError;
use kernel::Span;
use serde_json::Value;

use super::{Client, OUTAGE_LIMIT, Unresponsive, api_path::ApiPath};
use crate::cli::{Global, exit::NoDaemon, system_node, terminal};

/// Pause between two attempts to reach the daemon.
const PAUSE: Duration = Duration::from_millis(500);

/// A client that waits for a daemon which has answered before.
pub(crate) struct PatientClient<'a> {
    global: &'a Global,
    client: Client,
    has_answered: bool,
    /// The sum of the pauses and timeouts since the last response. Unlike a clock, it doesn't count the machine's sleep.
    waited: Duration,
    /// When to give up, and what the user can do once the daemon is back.
    limit: Option<(Span, String)>,
}

impl<'a> PatientClient<'a> {
    pub(crate) fn find(global: &'a Global) -> anyhow::Result<Self> {
        Ok(Self { global, client: Client::find(global)?, has_answered: false, waited: Duration::ZERO, limit: None })
    }

    /// Limits the wait for the daemon. The error ends with `next_step`.
    pub(crate) fn limit_wait(&mut self, next_step: String) {
        self.limit = Some((*OUTAGE_LIMIT, next_step));
    }

    /// Returns the client for single requests.
    pub(crate) const fn now(&self) -> &Client {
        &self.client
    }

    /// Sends a GET request, and repeats it while the daemon is away.
    pub(crate) async fn get(&mut self, path: ApiPath) -> anyhow::Result<Value> {
        let mut is_away = false;
        loop {
            match self.client.get(path.clone()).await {
                Err(error) if self.has_answered && is_restarting(&error) => {
                    if !std::mem::replace(&mut is_away, true) {
                        let limit =
                            self.limit.as_ref().map(|(limit, _)| format!(" for up to {limit}")).unwrap_or_default();
                        terminal::eprint_line(&format!("tombolo: the daemon isn't responding: waiting for it{limit}"));
                    }
                    let mut hung = error.downcast_ref();
                    // Another program may take the port of a stopped daemon.
                    while !self.pause(hung.take()).await? {}
                }
                answer => {
                    if is_away && answer.is_ok() {
                        terminal::eprint_line("tombolo: the daemon is responding again");
                    }
                    self.has_answered |= answer.is_ok();
                    self.waited = Duration::ZERO;
                    return answer;
                }
            }
        }
    }

    /// Waits a moment if a single request has failed because the daemon is away; returns whether it has.
    pub(crate) async fn waits_after(&mut self, error: &anyhow::Error) -> Result<bool, NoDaemon> {
        let is_restarting = is_restarting(error);
        if is_restarting {
            self.pause(error.downcast_ref()).await?;
        }
        Ok(is_restarting)
    }

    /// Returns whether the daemon has an address afterwards.
    async fn pause(&mut self, hung: Option<&Unresponsive>) -> Result<bool, NoDaemon> {
        self.waited += hung.map_or(PAUSE, |hung| hung.0);
        if let Some((limit, next_step)) = self.limit.as_ref().filter(|(limit, _)| self.waited > limit.to_std()) {
            let remedy = if self.global.api().is_some() || self.global.fallback_api().is_some() {
                "check that it is running".to_owned()
            } else if hung.is_some() {
                format!("restart it with `{}`", system_node::restart_command(self.global))
            } else {
                format!("start it with `{}`", system_node::start_command(self.global))
            };
            return Err(NoDaemon(format!("the daemon hasn't responded for {limit}: {remedy}, and then {next_step}")));
        }
        tokio::time::sleep(PAUSE).await;
        // It may have another port now.
        Ok(Client::find(self.global).map(|client| self.client = client).is_ok())
    }
}

/// Returns whether a request has failed because the daemon has stopped, is stopping or is paused.
pub(crate) fn is_restarting(error: &anyhow::Error) -> bool {
    let is_stopping = || error.downcast_ref::<ApiError>().is_some_and(ApiError::is_stopping);
    let is_of_response = |cause: &std::io::Error| cause.get_ref().is_some_and(|inner| inner.is::<reqwest::Error>());
    let is_broken =
        || error.chain().any(|cause| cause.is::<reqwest::Error>() || cause.downcast_ref().is_some_and(is_of_response));
    error.is::<NoDaemon>() || error.is::<Unresponsive>() || is_broken() || is_stopping()
}
