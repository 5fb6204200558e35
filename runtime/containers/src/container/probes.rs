//! Probes of a container: repeated checks that decide whether it gets connections, and whether it must be restarted.

use std::convert::Infallible;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bollard::errors::Error;
use bytes::Bytes;
use driver::Stream;
use driver::tls;
use http_body_util::{BodyExt as _, Empty, Full};
use hyper::Request;
use hyper::client::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rear_proto::pod::{Check, Probe};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use crate::cpu::priority::Priority;
use crate::engine::Engine;
use crate::namespace::sockets;

/// The status `SERVING` in a response of gRPC's health service: field 1 with the value 1.
const SERVING: [u8; 2] = [0x08, 0x01];
/// Most bytes of a response to a health check.
const MAX_HEALTH: usize = 1024;

/// The seconds between eager checks, and the most of them: together five minutes.
const EAGER_PERIOD: u32 = 2;
const EAGER_CHECKS: u32 = 150;

/// The extra time for a guest's repeated check, in which the engine raises its weight and it works off its backlog.
const GUEST_GRACE: Duration = Duration::from_secs(10);

/// A command in a container, with its exit code.
type RunningCommand = AbortOnDropHandle<Result<i64, Error>>;

/// The container that is probed.
#[derive(Clone, Copy)]
pub(crate) struct Probed<'a> {
    pub(crate) engine: &'a Arc<Engine>,
    /// The container's name in the engine.
    pub(crate) name: &'a str,
    /// Folder of the program in the pod's namespace.
    pub(crate) folder: &'a Path,
    /// The container's priority, if it is a guest.
    pub(crate) priority: Option<&'a Priority>,
    /// Whether checks follow each other quickly until the first success: those for Docker are often 30 seconds apart.
    pub(crate) is_eager: bool,
}

/// The result of a repeated probe.
struct Health {
    is_well: bool,
    /// Number of the latest checks in a row that contradict this.
    others: u32,
    /// Whether a result was reported.
    has_reported: bool,
}

impl Health {
    /// Adds a check; returns whether it changes the result, or is the first one and has failed.
    fn is_news(&mut self, probe: &Probe, has_passed: bool) -> bool {
        self.others = if has_passed == self.is_well { 0 } else { self.others + 1 };
        let needed = if self.is_well { probe.failures } else { probe.successes };
        let has_changed = self.others >= needed;
        if has_changed {
            (self.is_well, self.others) = (!self.is_well, 0);
        }
        let is_first_failure = !self.has_reported && !has_passed;
        let is_news = has_changed || is_first_failure;
        self.has_reported |= is_news;
        is_news
    }
}

impl Probed<'_> {
    /// Repeats a probe, and reports each change of its result, which starts as `is_well`, and the first failure. Returns when
    /// `report` returns `false`.
    pub(crate) async fn repeat(
        &self,
        probe: &Probe,
        is_well: bool,
        mut report: impl FnMut(Result<(), String>) -> bool,
    ) {
        sleep(Duration::from_secs(probe.delay.into())).await;
        let mut command = None;
        let mut health = Health { is_well, others: 0, has_reported: is_well };
        let mut eager_checks = if self.is_eager { EAGER_CHECKS } else { 0 };
        loop {
            let result = self.check(probe, &mut command).await;
            if health.is_news(probe, result.is_ok()) && !report(result) {
                return;
            }
            eager_checks = if health.is_well { 0 } else { eager_checks.saturating_sub(1) };
            let period = if eager_checks > 0 { probe.period.min(EAGER_PERIOD) } else { probe.period };
            sleep(Duration::from_secs(period.into())).await;
        }
    }

    /// Waits until a container has started; `Err` with the reason if it takes too long.
    pub(crate) async fn start(&self, probe: &Probe) -> Result<(), String> {
        sleep(Duration::from_secs(probe.delay.into())).await;
        let mut failures = 0;
        let mut command = None;
        loop {
            match self.check(probe, &mut command).await {
                Ok(()) => return Ok(()),
                Err(reason) => {
                    failures += 1;
                    if failures >= probe.failures {
                        return Err(reason);
                    }
                }
            }
            sleep(Duration::from_secs(probe.period.into())).await;
        }
    }

    /// Checks the container at a time when its pod is not paused for a copy.
    async fn check(&self, probe: &Probe, running: &mut Option<RunningCommand>) -> Result<(), String> {
        let locks = self.engine.locks.of(self.folder);
        let mut is_paused = locks.is_paused.subscribe();
        loop {
            drop(is_paused.wait_for(|is_paused| !is_paused).await);
            let limit = Duration::from_secs(probe.timeout.into());
            let mut result = self.check_once(probe, limit, running).await;
            // A guest may only have lacked processor time.
            if let Some(priority) = self.priority.filter(|_| result.is_err()) {
                result = priority.raised(self.check_once(probe, limit + GUEST_GRACE, running)).await;
            }
            if !is_paused.has_changed().unwrap_or_default() {
                return result;
            }
        }
    }

    /// Checks the container once. A command that runs longer than its time limit stays in `running`, and the next check
    /// waits for it, so that slow commands don't pile up.
    async fn check_once(
        &self,
        probe: &Probe,
        limit: Duration,
        running: &mut Option<RunningCommand>,
    ) -> Result<(), String> {
        let checked = async {
            match &probe.check {
                Check::Tcp { port } => {
                    sockets::dial(self.folder, *port).await.map(drop).map_err(|error| error.to_string())
                }
                Check::Http { port, path, tls, headers } => {
                    let stream = self.connect(*port, *tls).await.map_err(|error| error.to_string())?;
                    http(stream, path, headers).await
                }
                Check::Grpc { port, service } => {
                    let stream = self.connect(*port, false).await.map_err(|error| error.to_string())?;
                    grpc(stream, service).await
                }
                Check::Command(command) => {
                    let engine = Arc::clone(self.engine);
                    let name = self.name.to_owned();
                    let command = command.clone();
                    let start = || {
                        AbortOnDropHandle::new(driver::tasks::spawn(async move { engine.run(&name, &command).await }))
                    };
                    let result = running.get_or_insert_with(start).await;
                    *running = None;
                    match result {
                        Ok(Ok(0)) => Ok(()),
                        Ok(Ok(code)) => Err(format!("the command exited with code {code}")),
                        _ => Err("the command could not run".to_owned()),
                    }
                }
            }
        };
        timeout(limit, checked).await.unwrap_or_else(|_| Err(format!("no response within {limit:?}")))
    }

    async fn connect(&self, port: u16, tls: bool) -> io::Result<Box<dyn Stream>> {
        let stream = Box::new(sockets::dial(self.folder, port).await?);
        if tls { tls::start_unverified(stream).await } else { Ok(stream) }
    }
}

async fn http(stream: Box<dyn Stream>, path: &str, headers: &[(String, String)]) -> Result<(), String> {
    let failed = |error: hyper::Error| error.to_string();
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await.map_err(failed)?;
    let path = if path.starts_with('/') { path.to_owned() } else { format!("/{path}") };
    let mut request = Request::get(path).header("user-agent", "tombolo-probe");
    if !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("host")) {
        request = request.header("host", "localhost");
    }
    for (name, value) in headers {
        request = request.header(name, value);
    }
    let request = request.body(Empty::<Bytes>::new()).map_err(|error| error.to_string())?;
    let response = tokio::select! {
        response = sender.send_request(request) => response.map_err(failed)?,
        Err(error) = connection => return Err(failed(error)),
    };
    match response.status().as_u16() {
        200..=399 => Ok(()),
        status => Err(format!("the response has status {status}")),
    }
}

async fn grpc(stream: Box<dyn Stream>, service: &str) -> Result<(), String> {
    let failed = |error: hyper::Error| error.to_string();
    let handshake = http2::handshake(TokioExecutor::new(), TokioIo::new(stream));
    let (mut sender, connection) = handshake.await.map_err(failed)?;
    let request = Request::post("http://localhost/grpc.health.v1.Health/Check")
        .header("content-type", "application/grpc")
        .header("te", "trailers")
        .body(Full::new(Bytes::from(health_request(service))).map_err(|never: Infallible| match never {}))
        .map_err(|error| error.to_string())?;
    let asking = async {
        let body = sender.send_request(request).await.map_err(failed)?.into_body();
        let body = http_body_util::Limited::new(body, MAX_HEALTH).collect().await.map_err(|error| error.to_string())?;
        // The message follows one byte for compression and four for its length.
        match body.to_bytes().get(5..) {
            Some(message) if message.starts_with(&SERVING) => Ok(()),
            _ => Err("the health service does not report SERVING".to_owned()),
        }
    };
    tokio::select! {
        asked = asking => asked,
        Err(error) = connection => Err(failed(error)),
    }
}

/// Encodes a request for the health of a service: its name in field 1, unless it is empty.
fn health_request(service: &str) -> Vec<u8> {
    let length = u8::try_from(service.len().min(127)).unwrap_or_default();
    let name = &service.as_bytes()[..length.into()];
    let message = if name.is_empty() { Vec::new() } else { [&[0x0a, length], name].concat() };
    [&[0, 0, 0, 0, u8::try_from(message.len()).unwrap_or_default()], message.as_slice()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_single_failure_changes_nothing_once_a_container_is_ready() {
        let check = Check::Tcp { port: 80 };
        let probe = Probe { check, delay: 0, period: 1, timeout: 1, failures: 2, successes: 1 };
        let news = |is_well, checks: &[bool]| {
            let mut health = Health { is_well, others: 0, has_reported: is_well };
            checks.iter().map(|has_passed| health.is_news(&probe, *has_passed)).collect::<Vec<_>>()
        };
        assert_eq!(news(false, &[true, false, true, false, false, true]), [true, false, false, false, true, true]);
        // The first failure is reported as the reason why the container is not ready.
        assert_eq!(news(false, &[false, false, true]), [true, false, true]);
        assert_eq!(news(true, &[false, true, false, false]), [false, false, false, true]);
    }

    #[test]
    fn health_requests_name_the_service() {
        assert_eq!(health_request(""), [0, 0, 0, 0, 0]);
        assert_eq!(health_request("cart"), [0, 0, 0, 0, 6, 0x0a, 4, b'c', b'a', b'r', b't']);
    }
}
