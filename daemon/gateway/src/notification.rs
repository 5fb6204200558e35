//! Sends all pending news to one partner that uses HTTP, as calls of the interconnect.
//!
//! The news follows from the latest statements of both sides. If the partner refuses one call, the others still go out,
//! and the refused one is retried later, unless the refusal itself is the partner's decision.

use agent::Command;
use anyhow::Context as _;
use daemon_host::host::AgentHandle;
use daemon_http::partners::{
    calls::{Call, RegistrationResponse, ZoneDescription, ZoneRegistrationResponse},
    client::{Failure, GatewayClient, read},
    tls::{GatewayIdentity, Identity},
};
use federation::interconnect::{GatewayReport, HttpMessage, Notification};
use futures::future::BoxFuture;
use hyper::{Method, body::Bytes};
use kernel::NodeId;
use rear_proto::operator::{Quota, ZoneGrant, ZoneId, ZoneRequestNumber, ZoneResponse};

/// Maximum length of a partner's reason to store, in characters.
const MAX_WHY: usize = 200;

/// Sends all news, and tells the agent the result. It stores the response to each call at once, since the next call may fail.
pub fn notify(news: Notification, identity: GatewayIdentity, agent: AgentHandle) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let partner = news.partner;
        let result = match identity.wait().await {
            Ok(identity) => send(&news, &identity, &agent).await.map_err(|failure| failure.to_string()),
            Err(refusal) => Err(refusal.text()),
        };
        if let Err(failure) = &result {
            tracing::warn!(%partner, %failure, "cannot notify a partner of changes");
        }
        agent.report(Command::Gateway { partner, report: GatewayReport::Notified(news.ours.number, result) }).await;
    })
}

/// Makes the calls for the news.
///
/// # Errors
/// The first refusal of the partner, or the reason why it could not be reached.
async fn send(pending: &Notification, identity: &Identity, agent: &AgentHandle) -> Result<(), Failure> {
    let client = GatewayClient::new(&pending.name, &pending.web, identity)?;
    let mut calls = Calls { pending, client, agent, refused: None };
    let gives_back = calls.give_back_zones().await?;
    let is_admitted = calls.register(gives_back).await?;
    calls.unshare().await?;
    if is_admitted {
        calls.register_zones().await?;
    }
    calls.describe().await?;
    calls.refused.map_or(Ok(()), Err)
}

struct Calls<'a> {
    pending: &'a Notification,
    client: GatewayClient<'a>,
    agent: &'a AgentHandle,
    /// The first call that was refused, or that got an unreadable response.
    refused: Option<Failure>,
}

impl Calls<'_> {
    /// Deregisters zones of the partner that are no longer wanted; returns whether none of them remains.
    async fn give_back_zones(&mut self) -> Result<bool, Failure> {
        let ours = &self.pending.ours;
        let mut all = true;
        for (zone, response) in self.pending.theirs.iter().flat_map(|theirs| &theirs.grants) {
            if ours.wants.contains_key(zone) || !matches!(response, ZoneResponse::Granted { .. }) {
                continue;
            }
            if self.withdraw("/operator/zone", |call| call.zones = vec![zone.to_string()]).await? {
                self.store_messages(vec![HttpMessage::ZoneReleased(zone.clone())]).await?;
            } else {
                all = false;
            }
        }
        Ok(all)
    }

    /// Registers this domain with the partner, or deregisters it once no zones remain; returns whether it is
    /// registered.
    async fn register(&mut self, all_given_back: bool) -> Result<bool, Failure> {
        let admitted = self.pending.theirs.as_ref().and_then(|theirs| theirs.admits);
        let Some(request) = self.pending.ours.registers else {
            if admitted.is_some() && all_given_back && self.withdraw("/operator/partner", |_| {}).await? {
                self.store_messages(vec![HttpMessage::AccessGrant(None)]).await?;
            }
            return Ok(false);
        };
        if admitted == Some(request) {
            return Ok(true);
        }
        let own = &self.pending.own;
        let fill = |call: &mut Call| {
            call.request_id = request.to_string();
            call.describe(own);
        };
        let Some(body) = self.post(Method::POST, "/operator/partner", fill).await? else { return Ok(false) };
        let Some(answer) = self.readable(read::<RegistrationResponse>(&body)) else { return Ok(false) };
        let mut messages = vec![HttpMessage::AccessGrant(Some(request))];
        let mut unusable = Vec::new();
        for zone in &answer.partner_zone {
            match zone.info() {
                Ok(info) => messages.push(HttpMessage::ZoneShared(info)),
                Err(refusal) => unusable.push(refusal.text()),
            }
        }
        match answer.description(&self.pending.web.id) {
            Ok(description) => messages.push(HttpMessage::Description(description)),
            Err(refusal) => unusable.push(refusal.text()),
        }
        self.store_messages(messages).await?;
        if !unusable.is_empty() {
            let why = format!("cannot use part of the partner's response: {}", unusable.join("; "));
            tracing::warn!(partner = %self.pending.partner, why);
            self.report(GatewayReport::Invalid(why)).await?;
        }
        Ok(true)
    }

    /// Notifies the partner of zones that are no longer shared with it.
    async fn unshare(&mut self) -> Result<(), Failure> {
        for zone in &self.pending.web.unshared {
            self.withdraw("/operator/notify/zone", |call| call.zone = Some(zone.to_string())).await?;
        }
        Ok(())
    }

    /// Registers wanted zones of the partner that it has neither granted nor refused yet.
    async fn register_zones(&mut self) -> Result<(), Failure> {
        for (zone, request) in &self.pending.ours.wants {
            let response = self.pending.theirs.as_ref().and_then(|theirs| theirs.grants.get(zone));
            let is_answered = matches!(response, Some(ZoneResponse::Granted { request: known, .. } | ZoneResponse::Refused { request: known, .. }) if known == request);
            if !is_answered && let Some(response) = self.register_zone(zone, *request).await? {
                self.store_messages(vec![HttpMessage::ZoneResponse(zone.clone(), response)]).await?;
            }
        }
        Ok(())
    }

    async fn register_zone(
        &mut self,
        zone: &ZoneId,
        request: ZoneRequestNumber,
    ) -> Result<Option<ZoneResponse>, Failure> {
        let call = self.call(|call| {
            call.zones = vec![zone.to_string()];
            call.request_id = request.to_string();
        });
        let body = match self.client.call(Method::POST, "/operator/zone", &call).await {
            Ok(body) => body,
            Err(failure) if failure.is_decision() => {
                let why = failure.to_string().chars().take(MAX_WHY).collect();
                return Ok(Some(ZoneResponse::Refused { request, why }));
            }
            Err(failure) => return self.record_refusal(failure).map(|()| None),
        };
        let Some(quota) = self.readable(quota(&body)) else { return Ok(None) };
        let grant = ZoneGrant { zone: zone.clone(), quota, supernode: NodeId(self.pending.web.fingerprint), epoch: 0 };
        Ok(Some(ZoneResponse::Granted { request, grant: Box::new(grant) }))
    }

    /// Sends this domain's description if either side has registered with the other, and the list of shared zones if
    /// the partner has registered here. Everything is sent each time; repeating known data changes nothing at the
    /// partner.
    async fn describe(&mut self) -> Result<(), Failure> {
        let Notification { own, ours, theirs, .. } = self.pending;
        let is_user = theirs.as_ref().is_some_and(|theirs| theirs.registers.is_some());
        if !is_user && ours.registers.is_none() {
            return Ok(());
        }
        self.post(Method::PUT, "/operator/partner", |call| call.describe(own)).await?;
        for info in ours.shares.values().filter(|_| is_user) {
            self.post(Method::POST, "/operator/notify/zone", |call| {
                call.partner_zone = Some(ZoneDescription::of(info))
            })
            .await?;
        }
        Ok(())
    }

    // -- single calls -----------------------------------------------------------------------------------

    /// Makes a call; returns `None` if the partner refuses it.
    async fn post(
        &mut self,
        method: Method,
        path: &str,
        fill: impl FnOnce(&mut Call),
    ) -> Result<Option<Bytes>, Failure> {
        let call = self.call(fill);
        match self.client.call(method, path, &call).await {
            Ok(body) => Ok(Some(body)),
            Err(failure) => self.record_refusal(failure).map(|()| None),
        }
    }

    /// Makes a DELETE call; returns whether the partner no longer has the object.
    async fn withdraw(&mut self, path: &str, fill: impl FnOnce(&mut Call)) -> Result<bool, Failure> {
        let call = self.call(fill);
        match self.client.call(Method::DELETE, path, &call).await {
            Ok(_) => Ok(true),
            Err(failure) if failure.means_absent() => Ok(true),
            Err(failure) => self.record_refusal(failure).map(|()| false),
        }
    }

    /// Records the first refusal and continues; without any response, the remaining calls are pointless.
    fn record_refusal(&mut self, failure: Failure) -> Result<(), Failure> {
        match failure {
            refused @ Failure::Refused { .. } => {
                self.refused.get_or_insert(refused);
                Ok(())
            }
            Failure::Lost(_) => Err(failure),
        }
    }

    /// Returns a parsed response. An unreadable one counts as a refusal, so that the remaining calls still go out.
    fn readable<T>(&mut self, answer: anyhow::Result<T>) -> Option<T> {
        match answer {
            Ok(answer) => Some(answer),
            Err(error) => {
                self.refused.get_or_insert(error.into());
                None
            }
        }
    }

    fn call(&self, fill: impl FnOnce(&mut Call)) -> Call {
        let Notification { web, own, ours, .. } = self.pending;
        let mut call = Call {
            request_id: ours.number.to_string(),
            operator: own.operator.clone(),
            country: own.country.to_string(),
            orig_federation_id: own.id.to_string(),
            dest_federation_id: web.id.clone(),
            ..Call::default()
        };
        fill(&mut call);
        call
    }

    /// Passes the messages of a response to the agent.
    async fn store_messages(&self, messages: Vec<HttpMessage>) -> Result<(), Failure> {
        self.report(GatewayReport::Responded(messages)).await
    }

    async fn report(&self, report: GatewayReport) -> Result<(), Failure> {
        let done = self.agent.command(Command::Gateway { partner: self.pending.partner, report }).await;
        done.map(drop).map_err(|_| anyhow::anyhow!("cannot store the partner's response").into())
    }
}

/// Returns the quota that a partner has granted for a zone; without any details, the whole zone.
fn quota(body: &Bytes) -> anyhow::Result<Quota> {
    if body.iter().all(u8::is_ascii_whitespace) {
        return Ok(Quota::whole());
    }
    let answer: ZoneRegistrationResponse = read(body)?;
    let granted = answer.zone.first().context("the partner's zone registration response lists no zone")?;
    Ok(Quota { guaranteed: granted.guaranteed_resources.resources(), limit: granted.upper_limit_quota.resources() })
}
