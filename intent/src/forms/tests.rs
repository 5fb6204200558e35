//! The JSON of intents stays compatible.

#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;

use kernel::{Digest, Span};
use rear_proto::workload::Restart;
use serde_json::{Value, json};

use super::*;
use crate::Intent;

/// An intent with a value in every field, as clients post it.
const JSON: &str = include_str!("intent.json");

fn sample() -> Intent {
    serde_json::from_str(JSON).unwrap()
}

#[test]
fn intent_json_is_stable() {
    assert_eq!(serde_json::to_string_pretty(&sample()).unwrap(), JSON.trim_end());
}

#[test]
fn missing_json_fields_are_unset() {
    let mut body: Value = serde_json::from_str(JSON).unwrap();
    let mut leave_out = |at: &str, field: &str| body.pointer_mut(at).unwrap().as_object_mut().unwrap().remove(field);
    for (at, field) in [("", "wait"), ("", "ceiling"), ("/workloads/0", "local"), ("/workloads/0/workload", "wall")] {
        assert!(leave_out(at, field).is_some(), "{at}/{field}");
    }
    let intent: Intent = serde_json::from_value(body).unwrap();
    let web = &intent.workloads[0];
    assert_eq!((intent.wait, intent.ceiling, web.local.len(), web.workload.wall), (None, None, 0, None));
    let again = serde_json::to_value(&intent).unwrap();
    assert_eq!((again.get("wait"), again.pointer("/workloads/0/local")), (None, None));
}

#[test]
fn json_with_an_unknown_field_is_refused_but_in_a_workload_itself() {
    let workload = "/workloads/0/workload";
    let read_with_more = |at: &str| {
        let mut body: Value = serde_json::from_str(JSON).unwrap();
        body.pointer_mut(at).unwrap()["later"] = json!(1);
        serde_json::from_value::<Intent>(body)
    };
    let places = ["", "/where", "/workloads/0"].map(str::to_owned).into_iter();
    for at in places.chain(["resources", "ports/0"].map(|part| format!("{workload}/{part}"))) {
        let error = read_with_more(&at).unwrap_err().to_string();
        assert!(error.contains("unknown field `later`"), "{at}: {error}");
    }
    // Scripts rely on these two objects ignoring unknown fields.
    for at in [workload.to_owned(), format!("{workload}/image/Wasm")] {
        assert_eq!(read_with_more(&at).unwrap(), sample(), "{at}");
    }
}

#[test]
fn provider_gets_complete_workload() {
    let resources = sample().workloads[0].workload.resources;
    let message = Deployment {
        name: "web".to_owned(),
        program: Program::Component { digest: Digest([7; 32]), size: 51_015, mounts: BTreeMap::new() },
        resources,
        ports: [("http", 80), ("admin", 8080)].map(|(name, port)| message::Port { name: name.to_owned(), port }).into(),
        args: vec!["--loud".to_owned()],
        env: BTreeMap::from([("GREETING".to_owned(), "hello".to_owned())]),
        restart: Restart::Always,
        wall: Some(Span::secs(600)),
        reach: vec!["example.org:443".to_owned()],
        purpose: message::Purpose::Other,
    };
    assert_eq!(sample().workloads[0].replica(1), message);
    let container = sample().workloads[1].replica(2);
    assert_eq!(container.name, "db-2");
    assert_eq!(container.program, Program::Container("docker.io/library/nginx:1.27".to_owned()));
}
