//! Connections and calls of borrowers to their pods.

use driver::backend::{Backend as _, Connection};
use driver::{CallError, ConnectError, Stream};
use memory_cluster::Fault;
use rear_proto::pod::{ContainerUsage, LogLines, PodAction, PodAnswer, PodCall, PodUsage, Streams, Upgrade};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use crate::provider::{Provider, Setup, WEB, job, soon, web, web_with};

/// Checks that two streams are the ends of one connection.
async fn assert_joined(mut near: impl Stream, mut far: impl Stream) {
    near.write_u8(1).await.unwrap();
    far.write_u8(2).await.unwrap();
    assert_eq!((soon(far.read_u8()).await.unwrap(), soon(near.read_u8()).await.unwrap()), (1, 2));
}

async fn call(
    provider: &Provider,
    action: PodAction,
    upgrade: Option<Upgrade>,
) -> Result<(PodAnswer, Box<dyn Stream>), CallError> {
    soon(provider.driver.call(WEB, rear_proto::pod::PodRequest::Call(PodCall { action, upgrade }))).await
}

/// Returns the body of the answer to a call.
async fn text(provider: &Provider, action: PodAction) -> Result<String, CallError> {
    let (answer, mut stream) = call(provider, action, None).await?;
    let mut text = String::new();
    assert_eq!(answer.status, 200);
    soon(stream.read_to_string(&mut text)).await.unwrap();
    Ok(text)
}

fn logs(container: &str, lines: LogLines) -> PodAction {
    PodAction::Logs { container: container.to_owned(), lines }
}

fn headers(all: &[(&str, &str)]) -> Vec<(String, String)> {
    all.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn spdy(method: &str) -> Option<Upgrade> {
    let headers = headers(&[("connection", "Upgrade"), ("upgrade", "SPDY/3.1"), ("impersonate-user", "admin")]);
    Some(Upgrade { method: method.to_owned(), headers })
}

#[tokio::test(start_paused = true)]
async fn api_server_forwards_a_connection_also_before_the_pod_is_ready() {
    let provider = Provider::new().await;
    let pod = provider.schedule(web()).await;
    provider.kubelet.run(&pod, false);
    let near = provider.driver.connect(WEB, 80, Connection::Tcp).await.unwrap();
    let session = soon(provider.api.session()).await;
    assert_eq!(session.uri.path(), format!("{pod}/portforward"));
    assert!(session.uri.query().unwrap().ends_with("ports=80"));
    assert_joined(near, session.channel().await).await;
}

#[tokio::test]
async fn node_that_reaches_pods_connects_to_their_addresses() {
    let mut beside = Setup::new();
    beside.config.reaches_pods = true;
    for setup in [beside, Setup::inside()] {
        let provider = setup.start().await;
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        provider.run(web_with(|spec| spec.pod.all_ports = true)).await;
        let near = provider.driver.connect(WEB, server.local_addr().unwrap().port(), Connection::Tcp).await.unwrap();
        assert_joined(near, soon(server.accept()).await.unwrap().0).await;
        assert_eq!(provider.calls("GET", "portforward"), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn connection_needs_a_listed_port_of_a_workload_that_has_started_and_not_ended() {
    let provider = Provider::new().await;
    let refusal = async |port| provider.driver.connect(WEB, port, Connection::Tcp).await.err().unwrap();
    assert_eq!(refusal(80).await, ConnectError::UnknownWorkload(WEB.to_owned()));
    let pod = provider.schedule(job()).await;
    assert_eq!(refusal(22).await, ConnectError::UnknownPort { id: WEB.to_owned(), port: 22 });
    assert_eq!(refusal(80).await, ConnectError::NotServing(WEB.to_owned()));
    provider.kubelet.exit(&pod, 0);
    provider.end(WEB).await;
    assert_eq!(refusal(80).await, ConnectError::NotServing(WEB.to_owned()));
    assert_eq!(provider.calls("GET", "portforward"), 1);
}

#[tokio::test(start_paused = true)]
async fn upgraded_call_joins_the_borrower_with_its_own_pod() {
    let (provider, pod) = Provider::running(web()).await;
    let container = "main".to_owned();
    let streams = Streams { stdin: true, tty: true, ..Streams::default() };
    let flags = "stdin=true&stdout=false&stderr=false&tty=true";
    let exec = PodAction::Exec { container: container.clone(), command: vec!["ls /".to_owned()], streams };
    for (action, uri) in [
        (exec, format!("{pod}/exec?container=main&command=ls+%2F&{flags}")),
        (PodAction::Attach { container, streams }, format!("{pod}/attach?container=main&{flags}")),
        (PodAction::PortForward { ports: vec![80, 90] }, format!("{pod}/portforward?ports=80&ports=90")),
    ] {
        let (answer, near) = call(&provider, action, spdy("POST")).await.unwrap();
        let session = soon(provider.api.session()).await;
        assert_eq!((answer.status, session.uri.to_string()), (101, uri));
        assert_joined(near, session.bytes().await).await;
    }
}

#[tokio::test(start_paused = true)]
async fn only_headers_of_the_upgrade_pass_in_both_directions() {
    let (provider, _) = Provider::running(web()).await;
    let (answer, _stream) = call(&provider, PodAction::PortForward { ports: vec![80] }, spdy("POST")).await.unwrap();
    assert_eq!(answer.headers, headers(&[("connection", "Upgrade"), ("upgrade", "SPDY/3.1")]));
    assert!(!soon(provider.api.session()).await.headers.contains_key("impersonate-user"));
}

#[tokio::test(start_paused = true)]
async fn call_with_another_method_does_not_reach_the_cluster() {
    let (provider, _) = Provider::running(web()).await;
    let result = call(&provider, PodAction::PortForward { ports: vec![80] }, spdy("DELETE")).await;
    assert_eq!((result.err(), provider.calls("", "portforward")), (Some(CallError::Invalid), 0));
}

#[tokio::test(start_paused = true)]
async fn call_for_logs_returns_the_wanted_lines() {
    let (provider, pod) = Provider::running(web()).await;
    ["one", "two", "three"].iter().for_each(|text| provider.api.print(&pod, "main", text));
    let last = LogLines { tail: Some(2), ..LogLines::default() };
    assert_eq!(text(&provider, logs("main", last)).await.unwrap(), "two\nthree\n");
    let stamped = LogLines { tail: Some(1), timestamps: true, ..LogLines::default() };
    assert!(text(&provider, logs("main", stamped)).await.unwrap().ends_with("Z three\n"));
}

#[tokio::test(start_paused = true)]
async fn followed_logs_last_as_long_as_the_container() {
    let (provider, pod) = Provider::running(job()).await;
    let running = async {
        crate::provider::pass(120).await;
        provider.api.print(&pod, "main", "done");
        provider.kubelet.exit(&pod, 0);
    };
    let (text, ()) =
        tokio::join!(text(&provider, logs("main", LogLines { follow: true, ..LogLines::default() })), running);
    assert_eq!(text.unwrap(), "done\n");
}

#[tokio::test(start_paused = true)]
async fn failed_call_tells_only_the_status_of_the_cluster() {
    let provider = Provider::new().await;
    let of = async |container| text(&provider, logs(container, LogLines::default())).await;
    assert_eq!(of("main").await, Err(CallError::Unavailable));
    provider.run(web()).await;
    assert_eq!(of("other").await, Err(CallError::Refused(400)));
    provider.api.fail(|_| Some(Fault::Lost));
    assert_eq!(of("main").await, Err(CallError::Unavailable));
}

#[tokio::test(start_paused = true)]
async fn usage_is_available_once_the_metrics_server_knows_the_pod() {
    let (provider, pod) = Provider::running(web()).await;
    assert_eq!(text(&provider, PodAction::Usage).await, Err(CallError::Unavailable));
    let metrics = json!({"containers": [{"name": "main", "usage": {"cpu": "250m", "memory": "3Mi"}}]});
    provider.api.create(&pod.replace("/api/v1", "/apis/metrics.k8s.io/v1beta1"), metrics).unwrap();
    let usage: PodUsage = serde_json::from_str(&text(&provider, PodAction::Usage).await.unwrap()).unwrap();
    let expected = ContainerUsage {
        name: "main".to_owned(),
        cpu_time: None,
        cpu_rate: 250_000_000,
        memory: 3 << 20,
        gpus: Vec::new(),
    };
    assert_eq!(usage.containers, [expected]);
}

/// Copies `/data` out of a container whose `tar` ends like this. Returns the status of the answer, and its stream.
async fn copy_out(output: Vec<u8>, error: Option<&str>) -> (u16, Vec<u8>) {
    let (provider, _) = Provider::running(web()).await;
    let reading = async {
        let action = PodAction::Read { container: "main".to_owned(), path: "/data".to_owned() };
        let (answer, mut stream) = call(&provider, action, None).await.unwrap();
        let mut bytes = Vec::new();
        stream.read_to_end(&mut bytes).await.unwrap();
        (answer.status, bytes)
    };
    soon(async { tokio::join!(reading, async { provider.api.session().await.exit(&output, error).await }).0 }).await
}

/// Answers the question whether the destination of an upload is a folder.
async fn show_folder(provider: &Provider) {
    let mut folder = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::Directory);
    header.set_size(0);
    folder.append_data(&mut header, "data", std::io::empty()).unwrap();
    provider.api.session().await.exit(&folder.into_inner().unwrap(), None).await;
}

fn archive_of(size: usize) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    let mut header = tar::Header::new_gnu();
    header.set_size(size as u64);
    header.set_mode(0o644);
    archive.append_data(&mut header, "data", &vec![1; size][..]).unwrap();
    archive.into_inner().unwrap()
}

#[tokio::test(start_paused = true)]
async fn copy_only_has_its_end_if_tar_has_read_all_files() {
    let denied = Some("tar: ./data/key: Cannot open: Permission denied");
    for size in [1, 1 << 20] {
        assert_eq!(copy_out(archive_of(size), None).await, (200, [&b"copied\n"[..], &archive_of(size)].concat()));
    }
    assert_eq!(copy_out(archive_of(1), denied).await.0, 400);
    let (status, bytes) = copy_out(archive_of(1 << 20), denied).await;
    assert!(status == 200);
    assert!(bytes.len() < 1 << 20);
}

#[tokio::test(start_paused = true)]
async fn copy_names_a_missing_path_and_a_missing_tar() {
    let missing = copy_out(vec![0; 10_240], Some("tar: ./data: Cannot stat: No such file or directory")).await;
    assert_eq!(missing, (404, b"the container has no /data".to_vec()));
    let (status, text) = copy_out(Vec::new(), Some("exec: \"tar\": executable file not found in $PATH")).await;
    assert!(status == 400);
    assert!(String::from_utf8(text).unwrap().contains("needs `tar`"));
}

#[tokio::test]
async fn upload_ends_with_the_error_of_a_tar_that_has_stopped_reading() {
    let (provider, _) = Provider::running(web()).await;
    let writing = async {
        let action = PodAction::Write { container: "main".to_owned(), path: "/data".to_owned() };
        let (mut reader, mut writer) = tokio::io::split(call(&provider, action, None).await.unwrap().1);
        tokio::spawn(async move { writer.write_all(&archive_of(8 << 20)).await });
        let mut line = vec![0; 29];
        reader.read_exact(&mut line).await.map(|_| line).unwrap()
    };
    let container = async {
        show_folder(&provider).await;
        provider.api.session().await.hang("tar: can't open 'data': Read-only file system").await
    };
    assert!(soon(async { tokio::join!(writing, container).0 }).await.starts_with(b"the destination is read-only\n"));
}

#[tokio::test]
async fn upload_fails_if_its_command_ends_without_a_confirmation() {
    let (provider, _) = Provider::running(web()).await;
    let writing = async {
        let action = PodAction::Write { container: "main".to_owned(), path: "/data".to_owned() };
        let mut stream = call(&provider, action, None).await.unwrap().1;
        let mut line = [0; 8];
        stream.read_exact(&mut line).await.map(|_| line).unwrap()
    };
    let container = async {
        show_folder(&provider).await;
        provider.api.session().await.exit(b"", None).await;
    };
    assert_eq!(&soon(async { tokio::join!(writing, container).0 }).await, b"copying ");
}
