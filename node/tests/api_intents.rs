//! Posts an intent to the API as the document that users write, without the command line.

use crate::support::{self, FAST, HELLO, fetch, offer, running, text};
use serde_json::{Value, json};

fn document(wasm: &Value) -> Value {
    let workload = json!({
        "name": "web", "wasm": wasm, "resources": { "cpu": "500m", "memory": "64Mi" },
        "ports": [{ "name": "http", "port": 80 }],
    });
    json!({
        "intent": {
            "apiVersion": "tombolo/v1", "kind": "Intent", "metadata": { "name": "hello" },
            "spec": { "workloads": [workload] },
        },
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_document_runs_with_the_digest_of_an_uploaded_component() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "alpha", &format!("{FAST}\n{}", offer("2", "512Mi", 10))).await.unwrap();
    let client = node.client().unwrap();
    let module = client.upload("/v1/modules", HELLO.to_vec()).await.unwrap();
    let posted = client.post("/v1/intents", &document(&module["digest"])).await.unwrap();
    assert!(fetch(&running(&node, text(&posted, "id")).await).await.unwrap().contains("hello"));
    let missing = "ab".repeat(32);
    for (wasm, reason) in [("hello.wasm", "POST /v1/modules"), (missing.as_str(), "cannot read component")] {
        let error = client.post("/v1/intents", &document(&json!(wasm))).await.unwrap_err();
        assert!(format!("{error:#}").contains(reason), "{error:#}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_text_of_manifests_or_intents_is_checked_and_runs() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "alpha", &format!("{FAST}\n{}", offer("2", "512Mi", 10))).await.unwrap();
    let client = node.client().unwrap();
    let text_of = |wasm: &str| {
        let spec = format!(
            "workloads: [{{ name: web, wasm: '{wasm}', resources: {{ cpu: 500m, memory: 64Mi }}, ports: [{{ name: http, port: 80 }}] }}]"
        );
        format!("apiVersion: tombolo/v1\r\nkind: Intent\r\nmetadata: {{ name: hello }}\r\nspec: {{ {spec} }}\r\n")
    };
    let hello = text_of("example:hello");
    let checked = client.upload("/v1/manifests?dryRun=true", hello.clone().into_bytes()).await.unwrap();
    assert_eq!((&checked[0]["outcome"], &checked[0]["id"]), (&json!("checked"), &Value::Null));
    assert_eq!(checked[0]["workloads"][0]["resources"]["cpu"], "500m");
    assert_eq!(client.get("/v1/intents").await.unwrap(), json!([]));
    let posted = client.upload("/v1/manifests", hello.into_bytes()).await.unwrap();
    assert!(fetch(&running(&node, text(&posted[0], "id")).await).await.unwrap().contains("hello"));
    let pod =
        "apiVersion: v1\nkind: Pod\nmetadata: { name: shop }\nspec: { containers: [{ name: web, image: nginx }] }\n";
    for (body, reason) in
        [(text_of("hello.wasm"), "`tombolo submit`, which uploads it"), (pod.to_owned(), "can run containers")]
    {
        let error = client.upload("/v1/manifests", body.into_bytes()).await.unwrap_err();
        assert!(format!("{error:#}").contains(reason), "{error:#}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn indentation_with_no_break_spaces_is_refused_with_the_cause() {
    let sandbox = support::sandbox();
    let node = sandbox.create_domain("node", "alpha", FAST).await.unwrap();
    let pasted = documents::EXAMPLE.replace("  ", "\u{a0}\u{a0}");
    let error = node.client().unwrap().upload("/v1/manifests?dryRun=true", pasted.into_bytes()).await.unwrap_err();
    assert!(format!("{error:#}").contains("no-break space"), "{error:#}");
}
