//! Calls a partner's gateway, and reads files there. Reuses one connection while the partner keeps it open, and reconnects when
//! needed.

use std::time::Duration;

use anyhow::Context as _;
use federation::interconnect::{GatewayReport, HttpPartner};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::{
    Method, Request, Response, StatusCode,
    body::{Bytes, Incoming},
    client::conn::http1,
    header::{self, HeaderName},
};
use hyper_util::rt::TokioIo;
use kernel::DomainKey;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{address::Address, calls::Call, connect::connect, tls::Identity};
use crate::body::lower_names;

/// Timeout of a call.
const CALL_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response, in bytes.
const MAX_ANSWER: usize = 256 << 10;
/// Maximum length of the partner's error message to show to the operator, in characters.
const MAX_MESSAGE: usize = 200;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The partner responded with an error status.
    #[error("{at} answered {status}{message}")]
    Refused {
        /// The partner's gateway.
        at: String,
        status: StatusCode,
        /// The partner's error message after a colon, or empty.
        message: String,
    },
    /// There was no response, or an unreadable one.
    #[error("{0:#}")]
    Lost(#[from] anyhow::Error),
}

impl Failure {
    /// Returns whether the failure of a DELETE means that the partner doesn't have the object, or has removed it
    /// before.
    ///
    /// After any other error the partner still has it. A conflict can mean either, so its error message decides.
    pub fn means_absent(&self) -> bool {
        const ABSENT: [&str; 7] = [
            "not found",
            "notfound",
            "not exist",
            "no such",
            "not registered",
            "already deregistered",
            "already deleted",
        ];
        match self {
            Self::Refused { status: StatusCode::NOT_FOUND | StatusCode::GONE, .. } => true,
            Self::Refused { status: StatusCode::CONFLICT, message, .. } => {
                let message = message.to_ascii_lowercase();
                ABSENT.iter().any(|words| message.contains(words))
            }
            Self::Refused { .. } | Self::Lost(_) => false,
        }
    }

    /// Returns whether the partner has considered a request and rejected it. Some client errors don't mean that: the
    /// API key is wrong, the partner asks for a later retry, or the request was not processed.
    pub fn is_decision(&self) -> bool {
        let Self::Refused { status, .. } = self else { return false };
        let is_unread = matches!(
            *status,
            StatusCode::UNAUTHORIZED
                | StatusCode::PROXY_AUTHENTICATION_REQUIRED
                | StatusCode::REQUEST_TIMEOUT
                | StatusCode::MISDIRECTED_REQUEST
                | StatusCode::TOO_EARLY
                | StatusCode::TOO_MANY_REQUESTS
        );
        status.is_client_error() && !is_unread
    }
}

/// A client for a partner's gateway, with its current connection.
pub struct GatewayClient<'a> {
    /// The partner's local name.
    name: &'a str,
    partner: DomainKey,
    address: Address,
    key: &'a str,
    identity: &'a Identity,
    connection: Option<http1::SendRequest<Full<Bytes>>>,
}

impl<'a> GatewayClient<'a> {
    pub fn new(name: &'a str, web: &'a HttpPartner, identity: &'a Identity) -> anyhow::Result<Self> {
        let address = web.address.parse()?;
        Ok(Self { name, partner: web.domain(), address, key: &web.key, identity, connection: None })
    }

    /// Returns a client for paths that begin at the root of the partner's host.
    pub fn at_root(mut self) -> Self {
        self.address.base.clear();
        self
    }

    /// Makes a call, and returns the body of the response.
    pub async fn call(&mut self, method: Method, path: &str, call: &Call) -> Result<Bytes, Failure> {
        let body = Bytes::from(serde_json::to_vec(call).context("cannot serialise the call")?);
        let json = (header::CONTENT_TYPE, "application/json");
        let response = self.send(&method, path, json, body).await?;
        Ok(collected(response, MAX_ANSWER).await?)
    }

    /// Requests a file, and returns the response, whose body is still to be read.
    ///
    /// # Errors
    /// If the partner can't be reached, or answers with an error.
    pub async fn get(&mut self, path: &str, header: (HeaderName, &str)) -> Result<Response<Incoming>, Failure> {
        self.send(&Method::GET, path, header, Bytes::new()).await
    }

    /// Checks that the partner responds and accepts this gateway's certificate, and tells the agent if it does.
    ///
    /// # Errors
    /// If the partner can't be reached, or answers with an error. A partner need not know the path.
    pub async fn ping(&mut self) -> Result<(), Failure> {
        match self.get("/ping", (header::ACCEPT, "application/json")).await {
            Ok(_) | Err(Failure::Refused { status: StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED, .. }) => {
                self.identity.partners.report(self.partner, GatewayReport::Answered).await;
                Ok(())
            }
            Err(failure) => Err(failure),
        }
    }

    /// Sends a request, and returns a successful response.
    async fn send(
        &mut self,
        method: &Method,
        path: &str,
        header: (HeaderName, &str),
        body: Bytes,
    ) -> Result<Response<Incoming>, Failure> {
        let at = format!("https://{}{}", self.address.authority, self.address.base);
        let what = || format!("{method} {path} at {at}");
        let response = loop {
            let is_kept = self.connection.is_some();
            let request = self.request(method, path, &header, body.clone())?;
            match tokio::time::timeout(CALL_TIMEOUT, self.exchange(request)).await {
                Ok(Ok(response)) => break response,
                // The partner may close an idle connection at any time, and every call can be repeated.
                Ok(Err(_)) if is_kept => {}
                Ok(Err(error)) => return Err(error.context(what()).into()),
                Err(_) => return Err(anyhow::anyhow!("{at} did not answer within {} s", CALL_TIMEOUT.as_secs()).into()),
            }
        };
        let status = response.status();
        if status.is_success() {
            return Ok(response);
        }
        let body = collected(response, MAX_ANSWER).await?;
        Err(Failure::Refused { at, status, message: error_message(&body) })
    }

    fn request(
        &self,
        method: &Method,
        path: &str,
        (name, value): &(HeaderName, &str),
        body: Bytes,
    ) -> anyhow::Result<Request<Full<Bytes>>> {
        let request = Request::builder()
            .method(method.clone())
            .uri(format!("{}{path}", self.address.base))
            .header(header::HOST, &self.address.authority)
            .header(name, *value);
        // A partner that has asked for the partnership, or that another supernode has managed, has no API key here yet.
        let request = match self.key {
            "" => request,
            key => request.header(header::AUTHORIZATION, format!("Bearer {key}")),
        };
        request
            .body(Full::new(body))
            .context("the partner's API key contains characters that are not allowed in an HTTP header")
    }

    async fn exchange(&mut self, request: Request<Full<Bytes>>) -> anyhow::Result<Response<Incoming>> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.connect().await?,
        };
        connection.ready().await.context("the partner has closed the connection")?;
        let response = connection.send_request(request).await.map_err(|error| {
            // A server can reject the client's certificate only after the handshake, by closing the connection.
            let hint =
                "the partner closed the connection without a response: the partner may not know this gateway's certificate";
            let is_closed = error.is_incomplete_message() || error.is_closed() || error.is_canceled();
            let error = anyhow::Error::from(error);
            if is_closed { error.context(hint) } else { error }
        })?;
        // It is ready again once the body has been read.
        self.connection = Some(connection);
        Ok(response)
    }

    async fn connect(&self) -> anyhow::Result<http1::SendRequest<Full<Bytes>>> {
        let stream = connect(self.name, self.partner, &self.address, self.identity).await?;
        let (connection, driver) = http1::handshake(TokioIo::new(stream)).await?;
        // The task ends with the connection.
        tokio::spawn(async move {
            if let Err(error) = driver.await {
                tracing::debug!(%error, "connection to a partner failed");
            }
        });
        Ok(connection)
    }
}

/// Reads the body of a response, with at most this number of bytes.
///
/// # Errors
/// If it is longer or cut off, or takes too long.
pub async fn collected(response: Response<Incoming>, most: usize) -> anyhow::Result<Bytes> {
    let reading = Limited::new(response.into_body(), most).collect();
    let body = tokio::time::timeout(CALL_TIMEOUT, reading).await.context("the response took too long")?;
    let body = body.map_err(|error| {
        anyhow::anyhow!("the partner's response is incomplete, or larger than {most} bytes: {error}")
    })?;
    Ok(body.to_bytes())
}

/// Parses a response. An empty body means success without details, and a null field counts as missing.
pub fn read<T: DeserializeOwned + Default>(body: &Bytes) -> anyhow::Result<T> {
    if body.iter().all(u8::is_ascii_whitespace) {
        return Ok(T::default());
    }
    let mut value: Value = serde_json::from_slice(body).context("the partner's response is not valid JSON")?;
    drop_nulls(&mut value);
    serde_json::from_value(lower_names(value))
        .context("the partner's response is not in the format of the operator interconnect API")
}

fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Returns a partner's error message, after a colon.
fn error_message(body: &Bytes) -> String {
    let value: Value = serde_json::from_slice(body).unwrap_or_default();
    // Registries send a list of errors.
    let field = |name: &&str| value.pointer(name)?.as_str();
    let text = ["/detail", "/message", "/error", "/title", "/errors/0/message", ""].iter().find_map(field);
    let text = text.or_else(|| std::str::from_utf8(body).ok().filter(|_| value.is_null())).unwrap_or_default();
    let text: String = text.trim().chars().map(|c| if c.is_control() { ' ' } else { c }).take(MAX_MESSAGE).collect();
    if text.is_empty() { text } else { format!(": {text}") }
}

#[cfg(test)]
mod tests {
    use super::{super::calls::RegistrationResponse, *};

    fn refused(status: u16, body: &str) -> Failure {
        let status = StatusCode::from_u16(status).unwrap();
        Failure::Refused {
            at: "https://op.example".to_owned(),
            status,
            message: error_message(&Bytes::from(body.to_owned())),
        }
    }

    #[test]
    fn only_certain_errors_mean_that_an_object_is_absent() {
        for (status, body) in [
            (404, ""),
            (410, "gone"),
            (409, r#"{"message":"Zone z1 is not registered"}"#),
            (409, r#"{"detail":"federation does not exist"}"#),
        ] {
            assert!(refused(status, body).means_absent(), "{status} {body}");
        }
        for status in [400, 401, 403, 405, 408, 409, 422, 429, 500, 503] {
            let busy = r#"{"message":"an application of yours runs there"}"#;
            assert!(!refused(status, busy).means_absent(), "{status}");
        }
        assert!(!Failure::Lost(anyhow::anyhow!("not found")).means_absent());
    }

    #[test]
    fn only_certain_errors_are_decisions() {
        for (status, is_decision) in
            [(400, true), (403, true), (404, true), (409, true), (401, false), (408, false), (429, false), (503, false)]
        {
            assert_eq!(refused(status, "").is_decision(), is_decision, "{status}");
        }
    }

    #[test]
    fn the_partners_words_reach_the_operator() {
        for (body, words) in [
            (r#"{"message":"wrong API key"}"#, ": wrong API key"),
            (r#""zone unknown""#, ": zone unknown"),
            (r#"{"errors":[{"code":"NAME_UNKNOWN","message":"no such item"}]}"#, ": no such item"),
            ("plain\nwords", ": plain words"),
            ("", ""),
            ("{}", ""),
        ] {
            assert_eq!(error_message(&Bytes::from(body)), words);
        }
        let text = refused(401, r#"{"message":"wrong API key"}"#).to_string();
        assert_eq!(text, "https://op.example answered 401 Unauthorized: wrong API key");
    }

    #[test]
    fn names_are_read_without_regard_to_case() {
        for body in [r#"{"origOperatorId":"Gamma","MCC":"214"}"#, r#"{"OrigOperatorID":"Gamma","mcc":"214"}"#] {
            let answer: RegistrationResponse = read(&Bytes::from(body)).unwrap();
            assert_eq!((answer.orig_operator_id.as_str(), answer.mcc.as_str()), ("Gamma", "214"), "{body}");
        }
    }

    #[test]
    fn empty_bodies_and_null_fields_are_accepted() {
        for body in ["", " \r\n", "{}", r#"{"MCC":null,"partnerZone":null,"more":{}}"#] {
            let answer: RegistrationResponse = read(&Bytes::from(body)).unwrap();
            assert!(answer.mcc.is_empty(), "{body}");
            assert!(answer.partner_zone.is_empty(), "{body}");
        }
        assert!(read::<RegistrationResponse>(&Bytes::from("ok")).is_err());
    }
}
