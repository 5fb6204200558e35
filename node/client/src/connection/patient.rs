//! Reads from the API for commands that run for long: they continue when the daemon restarts, such as for an upgrade,
//! and when its lab's node can be reached again.

use std::time::Duration;

use kernel::Span;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::hanging::outage_limit;
use crate::{
    Client,
    error::{NoDaemon, Unresponsive, is_lab_away, is_restarting},
    events::Event,
    read,
    routes::{ApiPath, Get, Route},
};

/// Pause between two attempts to reach the daemon.
const PAUSE: Duration = Duration::from_millis(500);

/// A client that waits for a daemon which has answered before.
pub struct PatientClient {
    client: Client,
    has_answered: bool,
    /// Whether it also waits for a lab's node that hasn't answered yet.
    expects_lab: bool,
    /// The sum of the pauses and timeouts since the last response. Unlike a clock, it doesn't count the machine's sleep.
    waited: Duration,
    /// When to give up, and what the user can do once the daemon is back.
    limit: Option<(Span, String)>,
}

impl PatientClient {
    pub fn new(client: Client) -> Self {
        Self { client, has_answered: false, expects_lab: false, waited: Duration::ZERO, limit: None }
    }

    /// Returns a client that waits for the lab's node from its first request on, as a laptop must after it wakes up.
    pub fn expecting_lab(client: Client) -> Self {
        Self { expects_lab: true, ..Self::new(client) }
    }

    /// Limits the wait for the daemon. The error ends with `next_step`.
    pub fn limit_wait(&mut self, next_step: String) {
        self.limit = Some((outage_limit(&*self.client.reporter), next_step));
    }

    /// Returns the client for single requests.
    pub const fn now(&self) -> &Client {
        &self.client
    }

    /// Does the same as [`Self::get`], and reads the response into its type.
    pub async fn read<T: DeserializeOwned>(&mut self, route: Route<Get, T>) -> anyhow::Result<T> {
        read(&self.get(route).await?)
    }

    /// Sends a GET request, and repeats it while the daemon is away.
    pub async fn get(&mut self, path: impl Into<ApiPath>) -> anyhow::Result<Value> {
        let path = path.into();
        let mut is_away = false;
        let mut misses_lab = false;
        loop {
            match self.client.get(path.clone()).await {
                Err(error) if (self.has_answered || self.expects_lab) && is_lab_away(&error) => {
                    if !std::mem::replace(&mut misses_lab, true) {
                        self.client.reporter.report(Event::LabAway);
                    }
                    self.pause_for_lab().await;
                }
                Err(error) if self.has_answered && is_restarting(&error) => {
                    if !std::mem::replace(&mut is_away, true) {
                        let limit = self.limit.as_ref().map(|(limit, _)| *limit);
                        self.client.reporter.report(Event::DaemonAway { limit });
                    }
                    let mut hung = error.downcast_ref();
                    // Another program may take the port of a stopped daemon.
                    while !self.pause(hung.take()).await? {}
                }
                answer => {
                    if misses_lab && answer.is_ok() {
                        self.client.reporter.report(Event::LabBack);
                    } else if is_away && answer.is_ok() {
                        self.client.reporter.report(Event::DaemonBack);
                    }
                    self.has_answered |= answer.is_ok();
                    self.waited = Duration::ZERO;
                    return answer;
                }
            }
        }
    }

    /// Waits a moment if a single request has failed because the daemon or its lab's node is away; returns whether it has.
    pub async fn waits_after(&mut self, error: &anyhow::Error) -> Result<bool, NoDaemon> {
        if is_lab_away(error) {
            self.pause_for_lab().await;
            return Ok(true);
        }
        let is_restarting = is_restarting(error);
        if is_restarting {
            self.pause(error.downcast_ref()).await?;
        }
        Ok(is_restarting)
    }

    /// This wait has no limit: the daemon responds, and the job continues without this machine.
    async fn pause_for_lab(&mut self) {
        self.waited = Duration::ZERO;
        tokio::time::sleep(PAUSE).await;
    }

    /// Returns whether the daemon has an address afterwards.
    async fn pause(&mut self, hung: Option<&Unresponsive>) -> Result<bool, NoDaemon> {
        self.waited += hung.map_or(PAUSE, |hung| hung.0);
        if let Some((limit, next_step)) = self.limit.as_ref().filter(|(limit, _)| self.waited > limit.to_std()) {
            let locator = &self.client.locator;
            let remedy = match hung {
                Some(_) => locator.restart_command().map(|command| format!("restart it with `{command}`")),
                None => locator.start_command().map(|command| format!("start it with `{command}`")),
            };
            let remedy = remedy.as_deref().unwrap_or("check that it is running");
            return Err(NoDaemon(format!("the daemon hasn't responded for {limit}: {remedy}, and then {next_step}")));
        }
        tokio::time::sleep(PAUSE).await;
        // It may have another port now.
        Ok(self.client.relocate().map(|client| self.client = client).is_ok())
    }
}
