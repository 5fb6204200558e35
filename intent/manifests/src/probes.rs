//! Probes, and the actions at the start and the end of a container.

use k8s_openapi::{
    api::core::v1::{
        ExecAction, GRPCAction, HTTPGetAction, HTTPHeader, Lifecycle, LifecycleHandler, Probe as Written, SleepAction,
        TCPSocketAction,
    },
    apimachinery::pkg::util::intstr::IntOrString,
};
use rear_proto::pod::{Check, PreStop, Probe};

use crate::{
    ports::{Ports, number},
    report::At,
};

/// Reads a probe; defaults are those of Kubernetes.
pub(crate) fn read(probe: &Written, ports: &Ports, at: &At) -> Option<Probe> {
    let Written {
        exec,
        failure_threshold,
        grpc,
        http_get,
        initial_delay_seconds,
        period_seconds,
        success_threshold,
        tcp_socket,
        termination_grace_period_seconds,
        timeout_seconds,
    } = probe;
    at.refuse_if(
        termination_grace_period_seconds.is_some(),
        "terminationGracePeriodSeconds",
        "the pod's grace period always applies: remove this field",
    );
    let resolve = |port: &IntOrString, at: At| {
        let found = ports.resolve(port);
        if found.is_none() {
            at.field("port").refuse("no container has this port");
        }
        found
    };
    let elsewhere = |host: &Option<String>| {
        host.as_deref().is_some_and(|host| !matches!(host, "" | "localhost" | "127.0.0.1" | "0.0.0.0"))
    };
    let own_host = "probes can only connect to their own pod: use an exec probe";
    let check = if let Some(ExecAction { command }) = exec {
        Check::Command(command.clone().unwrap_or_default())
    } else if let Some(HTTPGetAction { host, http_headers, path, port, scheme }) = http_get {
        let at = at.field("httpGet");
        at.refuse_if(elsewhere(host), "host", own_host);
        let path = path.as_deref().unwrap_or_default();
        let headers = http_headers.iter().flatten().map(|HTTPHeader { name, value }| (name.clone(), value.clone()));
        Check::Http {
            port: resolve(port, at)?,
            path: if path.starts_with('/') { path.to_owned() } else { format!("/{path}") },
            tls: scheme.as_deref() == Some("HTTPS"),
            headers: headers.collect(),
        }
    } else if let Some(TCPSocketAction { host, port }) = tcp_socket {
        let at = at.field("tcpSocket");
        at.refuse_if(elsewhere(host), "host", own_host);
        Check::Tcp { port: resolve(port, at)? }
    } else if let Some(GRPCAction { port, service }) = grpc {
        let Some(port) = number(*port) else {
            at.field("grpc.port").refuse("ports are numbers from 1 to 65535");
            return None;
        };
        Check::Grpc { port, service: service.clone().unwrap_or_default() }
    } else {
        at.refuse("a probe needs httpGet, tcpSocket, grpc or exec");
        return None;
    };
    // Kubernetes takes zero for the default.
    let or = |value: &Option<i32>, default: u32| {
        value.and_then(|value| u32::try_from(value).ok()).filter(|value| *value > 0).unwrap_or(default)
    };
    Some(Probe {
        check,
        delay: or(initial_delay_seconds, 0),
        period: or(period_seconds, 10),
        timeout: or(timeout_seconds, 1),
        failures: or(failure_threshold, 3),
        successes: or(success_threshold, 1),
    })
}

/// Reads the action before a container stops.
pub(crate) fn pre_stop(lifecycle: &Lifecycle, at: &At) -> Option<PreStop> {
    let Lifecycle { post_start, pre_stop, stop_signal: _ } = lifecycle;
    at.refuse_if(
        post_start.is_some(),
        "postStart",
        "not supported: run the hook's command in the container's entrypoint, or in a sidecar",
    );
    let LifecycleHandler { exec, http_get, sleep, tcp_socket } = pre_stop.as_ref()?;
    let at = at.field("preStop");
    at.refuse_if(
        http_get.is_some(),
        "httpGet",
        "a preStop hook can't send an HTTP request: use exec with a command such as wget",
    );
    at.note_if(tcp_socket.is_some(), "tcpSocket", "left out: it has no effect in Kubernetes, either");
    match (exec, sleep) {
        (Some(ExecAction { command }), _) => {
            command.clone().filter(|command| !command.is_empty()).map(PreStop::Command)
        }
        (None, Some(SleepAction { seconds })) => u32::try_from(*seconds).ok().map(PreStop::Sleep),
        (None, None) => None,
    }
}
