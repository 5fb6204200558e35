//! The proxy for connections to other nodes, from the usual variables of the environment.

use std::env;

use transport::Proxy;

/// Returns the proxy of `HTTPS_PROXY`, with the exceptions of `NO_PROXY`. Other programs use these variables, too, so an unusable
/// value only causes a warning.
pub fn from_environment() -> Option<Proxy> {
    let read =
        |names: [&str; 2]| names.into_iter().filter_map(|name| env::var(name).ok()).find(|text| !text.is_empty());
    let url = read(["HTTPS_PROXY", "https_proxy"])?;
    let proxy = Proxy::new(&url, &read(["NO_PROXY", "no_proxy"]).unwrap_or_default());
    proxy.inspect_err(|error| tracing::warn!("connections to other nodes ignore HTTPS_PROXY: {error}")).ok()
}
