//! Valid inputs for the checks.

use std::{fs, path::Path};

use blob_store::manifest::{self, Interfaces};
use kernel::{Digest, DomainKey, Time};
use rear_proto::{
    Signed, Signer,
    flavour::Domain,
    library::{Blob, Change, LibraryAnswer, LibraryRequest, Position, Release},
    membership::{Certificate, Credentials, IssuerList, Role},
    wire::codec,
};

/// Returns the contents of the files with this extension in a folder of the project; none outside of its checkout.
fn files(folder: &str, extension: &str) -> Vec<(String, Vec<u8>)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(folder);
    let mut files: Vec<_> = fs::read_dir(folder)
        .into_iter()
        .flatten()
        .flatten()
        .filter(|entry| entry.path().extension().is_some_and(|found| found == extension))
        .filter_map(|entry| Some((entry.file_name().to_string_lossy().into_owned(), fs::read(entry.path()).ok()?)))
        .collect();
    files.sort();
    files
}

fn texts(texts: &[&str]) -> Vec<Vec<u8>> {
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}

/// The messages whose encoding `rear-proto` keeps.
fn golden(accept: fn(&str) -> bool) -> Vec<Vec<u8>> {
    hex_files("rear-proto/tests/golden", accept)
}

fn hex_files(folder: &str, accept: fn(&str) -> bool) -> Vec<Vec<u8>> {
    let files = files(folder, "hex").into_iter().filter(|(name, _)| accept(name));
    files
        .filter_map(|(_, digits)| {
            hex::decode(digits.into_iter().filter(u8::is_ascii_hexdigit).collect::<Vec<_>>()).ok()
        })
        .collect()
}

pub(crate) fn frames() -> Vec<Vec<u8>> {
    vec![
        b"TMBL\x00\x01\x00\x00\x00\x02hi".to_vec(),
        b"BUSY\x00\x00\x00\xfa".to_vec(),
        b"HUGE\x00\x00\x00\x09".to_vec(),
        b"\x00\x00\x00\x01\x00\x00\x00\x00\x02hi\x00\x00\x00\x01\x01\x00\x00\x00\x02ho".to_vec(),
        b"\x00\x00\x00\x02\x02\x00\x00\x00\x09\x00\x00\x00\x03\x04\x00\x00\x00\x09".to_vec(),
    ]
}

pub(crate) fn messages() -> Vec<Vec<u8>> {
    let mut seeds = golden(|name| ["ask-", "reply-", "fabric-", "signed-"].iter().any(|kind| name.starts_with(kind)));
    seeds.extend(hex_files("rear-proto/tests/golden/v1", |_| true));
    seeds
}

/// Requests and answers between libraries, with a release that its domain has signed.
pub(crate) fn library() -> Vec<Vec<u8>> {
    let (Ok(item), Ok(revision)) = ("team/heart".parse(), "v1.2".parse()) else { return Vec::new() };
    let signer = Signer::from_secret(&[7; 32]);
    let node = signer.id();
    let key = DomainKey(signer.id().0);
    let at = Time(1_000);
    let expires = Time(9_000_000);
    let domain = Domain { name: "alpha".to_owned(), key };
    let list = IssuerList { domain, issuers: vec![node], number: 1, expires };
    let certificate =
        Certificate { node, domain: key, role: Role::Supernode, issuer: node, issued: at, expires, temporary: None };
    let digest = Digest::of(b"heart");
    let release = Release {
        domain: key,
        by: node,
        credentials: Credentials { list: Signed::new(list, &signer), certificate: Signed::new(certificate, &signer) },
        at,
        item,
        revision,
        blobs: vec![Blob { digest, size: 5 }],
        licence: "MIT".to_owned(),
        description: String::new(),
    };
    let item = release.item.clone();
    let revision = release.revision.clone();
    let changes = vec![
        Change::Withdrawn { item: item.clone(), revision, reason: "it is wrong".to_owned() },
        Change::Gone { item: item.clone(), revision: None },
        Change::Released { item: item.clone(), release: Signed::new(release, &signer), may_pass_on: true },
    ];
    vec![
        codec::encode(&LibraryRequest::Changes { after: Position::default(), pattern: "team/*".to_owned() }),
        codec::encode(&LibraryRequest::Blob { item, digest, from: 0, length: 5 }),
        codec::encode(&LibraryAnswer::Changes { changes, next: Position { run: 1, change: 3 }, more: false }),
        codec::encode(&LibraryAnswer::Blob(5)),
    ]
}

/// The manifests of files, of a component, of an image and of an index.
pub(crate) fn images() -> Vec<Vec<u8>> {
    let layer = blob_store::Blob { digest: Digest::of(b"layer"), size: 5 };
    let files = ["weights.gguf", "data/schema.json"].iter().filter_map(|name| Some((name.parse().ok()?, layer)));
    let files = manifest::for_files(&files.collect(), &Default::default());
    let component = manifest::for_component(layer, &Interfaces::default(), &Default::default());
    let digest = manifest::digest_text(layer.digest);
    let described =
        |kind: &str| format!(r#"{{"mediaType": "application/vnd.{kind}+json", "digest": "{digest}", "size": 5}}"#);
    let config = described("oci.image.config.v1");
    let image = described("oci.image.manifest.v1");
    let mut seeds: Vec<_> = [files, component].into_iter().flatten().map(|built| built.manifest).collect();
    seeds.extend(texts(&[
        &format!(r#"{{"schemaVersion": 2, "config": {config}, "layers": [{config}], "subject": {image}}}"#),
        &format!(r#"{{"schemaVersion": 2, "manifests": [{image}], "annotations": {{"a": "b"}}}}"#),
    ]));
    seeds
}

pub(crate) fn tokens() -> Vec<Vec<u8>> {
    let mut seeds = golden(|name| name.ends_with("token.hex"));
    let text = |bytes: &Vec<u8>| {
        let token = rear_proto::wire::codec::decode::<rear_proto::membership::Token>(bytes);
        token.map(|token| token.to_string().into_bytes()).ok()
    };
    seeds.extend(seeds.iter().filter_map(text).collect::<Vec<_>>());
    seeds
}

pub(crate) fn ledger() -> Vec<Vec<u8>> {
    vec![
        // One frame with two rows, and another one that removes the first.
        b"\x00\x02\x01\x01\x01\x00\x00\x00a\x01\x00\x00\x00b\x02\x01\x00\x00\x00\x00\x00\x00\x00\x00|\x01\x01\x00\x01\x00\x00\x00a"
            .to_vec(),
        b"\x01\x14\x00\x01\x50\x00\xff".to_vec(),
        b"\x01\xff\xff\x00".to_vec(),
    ]
}

pub(crate) fn selectors() -> Vec<Vec<u8>> {
    texts(&[
        "cpu>=2, memory>=4Gi, arch=amd64, price<=0.10EUR/h, domain not in (x)",
        "latency in 1..20, tags in (gpu, \"two words\\n\\u{1F3D6}\"), kind=K8Slice",
        "gpu=1, property.colour!=\"\\\"blue\\\"\", security=high, location=Berlin, storage<=1T, pods in 1..9",
    ])
}

pub(crate) fn quantities() -> Vec<Vec<u8>> {
    texts(&[
        "500m",
        "2",
        "1.5",
        "64Mi",
        "10G",
        "1e3",
        "+.5k",
        "1n",
        "9223372036854775807",
        "1h30m",
        "250ms",
        "7d",
        "0.10EUR/h",
        "5USD/mo",
        "12.345678",
        "10%",
        "EUR",
        "52.52,-13.405",
        "DE",
        "12D3KooWGzxzKZYveHXtpG6AsrUJBcWxHBFS2HsEoGTxrMLvKXtf",
        "0123456789abcdef0123456789abcdef",
    ])
}

pub(crate) fn intents() -> Vec<Vec<u8>> {
    files("examples", "yaml").into_iter().map(|(_, text)| text).collect()
}

pub(crate) fn manifests() -> Vec<Vec<u8>> {
    let folders = ["examples", ".ci/kubernetes", "node/tests/containers", "node/src/demo"];
    let mut seeds: Vec<_> = folders.iter().flat_map(|folder| files(folder, "yaml")).map(|(_, text)| text).collect();
    seeds.extend(texts(&[
        "{apiVersion: batch/v1, kind: CronJob, metadata: {name: a}, spec: {schedule: '*/5 * * * *', jobTemplate: {spec: \
         {template: {spec: {restartPolicy: Never, containers: [{name: a, image: b, command: [sh, -c, 'echo $(X)'], env: \
         [{name: X, value: y}]}]}}}}}}",
    ]));
    seeds
}

pub(crate) fn compose() -> Vec<Vec<u8>> {
    texts(&[
        include_str!("../../../examples/compose/compose.yaml"),
        "services: {web: {image: 'a:${TAG:-1}', ports: ['[::1]:80-81:90-91/udp'], env_file: .env, command: sh -c 'a $$(b)', \
         volumes: ['./other:/a', './.env:/b:ro', 'v:/c'], secrets: [s], user: 'a:1', shm_size: 1.5g}}\nvolumes: {v: }\n\
         secrets: {s: {environment: A}}\0A=\"1\\n$B\" # c\nexport B='2'\0services: {web: {ports: !override [1], user: !reset a}}",
        "include: [other/compose.yaml]\nx-tombolo: {reach: [a.org], price: {max: 1}}\nservices: {a_b: {extends: {file: \
         other/compose.yaml, service: c}, depends_on: {c: {condition: service_healthy}}, network_mode: 'service:c', links: \
         ['c:d'], gpus: all}}\0\0\0services: {c: {image: $I, healthcheck: {test: [CMD, a], interval: 1m3s}}}\0I=a",
        "services: {web: {image: a, volumes: ['../key:/a', '~/key:/b'], env_file: ../key}}",
    ])
}
