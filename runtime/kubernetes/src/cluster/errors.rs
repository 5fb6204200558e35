//! Errors of the API server, and the time limit of calls to it.

use std::time::Duration;

use kube::{Client, Error};

/// How long a call to the API server may take: as long as its own limit for ordinary requests.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the HTTP status of a refusal; zero for other errors.
pub(crate) fn code(error: &Error) -> u16 {
    if let Error::Api(status) = error { status.code } else { 0 }
}

/// Returns an error's own words, for the operator.
pub(crate) fn message(error: &Error) -> String {
    if let Error::Api(status) = error { status.message.clone() } else { error.to_string() }
}

/// Limits a call to the API server, whose client waits for ever if a machine of the control plane is lost.
///
/// # Errors
/// The error of the call, or that the API server doesn't respond.
pub async fn with_timeout<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let result = tokio::time::timeout(CALL_TIMEOUT, call).await;
    result.unwrap_or_else(|_| Err(Error::Service("the API server doesn't respond".into())))
}

/// Returns a client that limits the wait for the head of each response. Watches and other streams may last longer.
pub(super) fn with_timeouts(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let send = move |request| {
        let client = client.clone();
        async move { with_timeout(client.send(request)).await }
    };
    Client::new(tower::service_fn(send), namespace)
}

/// Treats an object that doesn't exist as success.
///
/// # Errors
/// All others.
pub fn unless_missing<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if code(&error) == 404 => Ok(None),
        Err(error) => Err(error),
    }
}
