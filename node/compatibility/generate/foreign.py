"""Names the items of other people's crates. Rustdoc gives only the paths that define them, which are often private."""

from . import GenerationError

PRELUDE = {
    "std::boxed::Box",
    "std::clone::Clone",
    "std::cmp::Eq",
    "std::cmp::Ord",
    "std::cmp::PartialEq",
    "std::cmp::PartialOrd",
    "std::convert::From",
    "std::convert::Into",
    "std::default::Default",
    "std::future::Future",
    "std::iter::Iterator",
    "std::marker::Copy",
    "std::marker::Send",
    "std::marker::Sized",
    "std::marker::Sync",
    "std::marker::Unpin",
    "std::option::Option",
    "std::result::Result",
    "std::string::String",
    "std::vec::Vec",
}

# The public module for the definitions below a path; the first match counts. Cargo.toml must list each crate.
MODULES = {
    "bytes": "tokio_util::bytes",
    "core::sync::atomic": "std::sync::atomic",
    "futures_core::future": "futures::future",
    "futures_core::stream": "futures::stream",
    "futures_io": "futures::io",
    "futures_util::future": "futures::future",
    "http::uri": "hyper",
    "k8s_openapi::v1_36::api::core::v1": "k8s_openapi::api::core::v1",
    "kube_client": "kube",
    "kube_core": "kube::core",
    "libp2p_core::transport": "libp2p::core::transport",
    "rand_core": "rand",
    "schemars": "schemars",
    "serde_bytes": "serde_bytes",
    "serde_core::de": "serde::de",
    "serde_core::ser": "serde",
    "serde_json": "serde_json",
    "tokio::io": "tokio::io",
    "tokio::net": "tokio::net",
    "tokio::sync::mpsc": "tokio::sync::mpsc",
    "tokio::sync::watch": "tokio::sync::watch",
    "tokio::sync": "tokio::sync",
    "tokio_util::compat": "tokio_util::compat",
    "toml::de": "toml::de",
    "toml::ser": "toml::ser",
}


def public_path(definition: str) -> str:
    """Returns the path by which the generated code names a foreign item."""
    parts = definition.split("::")
    for private, public in MODULES.items():
        if definition.startswith(f"{private}::"):
            return f"{public}::{parts[-1]}"
    if parts[0] not in ("core", "alloc", "std"):
        raise GenerationError(f"the public path of {definition} is unknown: add it to MODULES in foreign.py")
    path = f"std::{parts[1]}::{parts[-1]}"
    return parts[-1] if path in PRELUDE else path
