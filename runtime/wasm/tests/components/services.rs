//! Services: they serve HTTP on every stream, and a failing request doesn't affect others.

use std::time::Duration;

use crate::support::{BATCH, Bench, HELLO, fetch, service, soon, spinner};
use bytes::Bytes;
use driver::backend::{Backend as _, Connection};
use driver::data::ContainerFiles;
use driver::logs::LogStream;
use driver::spec::Spec;
use driver::{ConnectError, Status};
use http_body_util::{BodyExt as _, Empty};
use hyper::{Request, StatusCode, Version, client::conn::http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use wasm_driver::Config;

const SPIN: &str = "(loop $again (br $again))";

fn greeting(spec: &mut Spec) {
    spec.env.insert("GREETING".into(), "ciao".into());
}

#[tokio::test]
async fn service_responds_with_node_id() {
    let mut bench = Bench::new();
    bench.start("web", HELLO, greeting).await;
    bench.until_running("web").await;
    assert_eq!(bench.page("web", "/").await, (StatusCode::OK, "ciao from 12D3KooW\n".into()));
    assert_eq!(bench.page("web", "/again?x=1").await.0, StatusCode::OK);
    assert_eq!(bench.texts("web"), ["served /", "served /again?x=1"]);
}

#[tokio::test]
async fn service_answers_http_2_from_the_first_byte() {
    let mut bench = Bench::new();
    bench.start("web", HELLO, |_| {}).await;
    bench.until_running("web").await;
    let stream = TokioIo::new(bench.driver.connect("web", 80, Connection::Tcp).await.unwrap());
    let (mut client, connection) = http2::handshake(TokioExecutor::new(), stream).await.unwrap();
    tokio::spawn(connection);
    let request = Request::get("http://web.example/two").body(Empty::<Bytes>::new()).unwrap();
    let response = soon(client.send_request(request)).await.unwrap();
    assert_eq!((response.version(), response.status()), (Version::HTTP_2, StatusCode::OK));
    let page = response.into_body().collect().await.unwrap().to_bytes();
    assert_eq!(page, "hello from 12D3KooW\n");
}

#[tokio::test]
async fn many_requests_at_once_stay_within_the_partition() {
    let mut bench = Bench::new();
    // Memory for a few instances only, so the other requests wait.
    bench.start("web", HELLO, |spec| spec.limits.memory_bytes = 1 << 20).await;
    bench.until_running("web").await;
    let mut pages = tokio::task::JoinSet::new();
    for _ in 0..100 {
        let stream = bench.driver.connect("web", 80, Connection::Tcp).await.unwrap();
        pages.spawn(fetch(stream, "/"));
    }
    while let Some(page) = pages.join_next().await {
        assert_eq!(page.unwrap(), (StatusCode::OK, "hello from 12D3KooW\n".into()));
    }
    assert!(bench.driver.usage("web").unwrap().memory_peak_bytes <= 1 << 20);
}

#[tokio::test]
async fn the_first_requests_do_not_take_each_others_memory() {
    let mut bench = Bench::new();
    // Each request grows its instance from one page to four, of sixteen, and computes until the others have started.
    let grow = "(if (i32.eq (memory.grow (i32.const 3)) (i32.const -1)) (then unreachable))";
    let compute = "(loop $again (local.set $i (i32.add (local.get $i) (i32.const 1)))
        (br_if $again (i32.lt_u (local.get $i) (i32.const 30000000))))";
    let handler = format!("(local $i i32) {grow} {compute}");
    bench.start("web", &service("(memory 1)", &handler), |spec| spec.limits.memory_bytes = 1 << 20).await;
    bench.until_running("web").await;
    let mut pages = tokio::task::JoinSet::new();
    for _ in 0..16 {
        let stream = bench.driver.connect("web", 80, Connection::Tcp).await.unwrap();
        pages.spawn(fetch(stream, "/"));
    }
    pages.join_all().await;
    assert_eq!(bench.texts("web"), ["a request failed: the workload ended without a response"; 16]);
}

#[tokio::test]
async fn only_a_running_services_own_ports_are_served() {
    let mut bench = Bench::new();
    let refusal = async |bench: &Bench, id: &str, port| bench.driver.connect(id, port, Connection::Tcp).await.err();
    assert_eq!(refusal(&bench, "web", 80).await, Some(ConnectError::UnknownWorkload("web".into())));
    bench.start("web", HELLO, |spec| spec.ports = vec![80, 8080]).await;
    bench.until_running("web").await;
    assert_eq!(refusal(&bench, "web", 81).await, Some(ConnectError::UnknownPort { id: "web".into(), port: 81 }));
    assert_eq!(refusal(&bench, "web", 8080).await, None);
    bench.start("batch", BATCH, |_| {}).await;
    bench.until("batch", Status::has_ended).await;
    assert_eq!(refusal(&bench, "batch", 80).await, Some(ConnectError::NotServing("batch".into())));
}

#[tokio::test]
async fn a_crashing_request_gets_a_500_and_the_service_lives_on() {
    let mut bench = Bench::new();
    bench.start("web", &service("", "unreachable"), |_| {}).await;
    bench.start("mute", &service("", ""), |_| {}).await;
    for (id, why) in [
        ("web", "a request failed: wasm trap: wasm `unreachable` instruction executed"),
        ("mute", "a request failed: the workload ended without a response"),
    ] {
        for _ in 0..2 {
            let mut next_line = bench.driver.log(id).unwrap().follow();
            let page = loop {
                // Two workloads are starting; the first request may come before the service is ready.
                match bench.driver.connect(id, 80, Connection::Tcp).await {
                    Ok(stream) => break fetch(stream, "/").await,
                    Err(ConnectError::NotServing(_)) => drop(bench.event().await),
                    Err(error) => panic!("{error}"),
                }
            };
            assert_eq!(page, (StatusCode::INTERNAL_SERVER_ERROR, "the workload failed to respond\n".into()));
            soon(next_line.changed()).await.unwrap();
        }
        let lines = bench.driver.log(id).unwrap().read(0).lines;
        assert_eq!(
            lines.iter().map(|line| (line.stream, line.text.as_str())).collect::<Vec<_>>(),
            [(LogStream::Driver, why), (LogStream::Driver, why)]
        );
    }
    assert_eq!(bench.driver.running(), ["mute", "web"]);
}

#[tokio::test]
async fn spinners_do_not_keep_another_workload_from_answering() {
    let mut bench = Bench::new();
    for n in 0..8 {
        let id = format!("spin {n}");
        bench.start(&id, &spinner(), |spec| spec.limits.cpu_millis = 64_000).await;
        bench.until_running(&id).await;
    }
    bench.start("web", HELLO, |_| {}).await;
    bench.until_running("web").await;
    assert_eq!(bench.page("web", "/").await.0, StatusCode::OK);
    assert_eq!(bench.driver.running().len(), 9);
    soon(bench.driver.shutdown()).await;
}

#[tokio::test]
async fn a_request_that_its_client_has_left_is_ended() {
    let mut bench = Bench::new();
    bench.start("web", &service("", SPIN), |_| {}).await;
    bench.until_running("web").await;
    let mut next_line = bench.driver.log("web").unwrap().follow();
    let mut stream = bench.driver.connect("web", 80, Connection::Tcp).await.unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\nHost: web\r\n\r\n").await.unwrap();
    while bench.driver.usage("web").unwrap().cpu < Duration::from_millis(10) {
        tokio::task::yield_now().await;
    }
    drop(stream);
    soon(next_line.changed()).await.unwrap();
    assert_eq!(bench.texts("web"), ["a request was cancelled: its client has disconnected"]);
}

#[tokio::test]
async fn stopping_ends_requests_after_their_grace_and_closes_streams() {
    let mut bench = Bench::new();
    bench.start("web", &service("(memory 4)", SPIN), |_| {}).await;
    bench.until_running("web").await;
    let mut idle = bench.driver.connect("web", 80, Connection::Tcp).await.unwrap();
    let mut busy = bench.driver.connect("web", 80, Connection::Tcp).await.unwrap();
    busy.write_all(b"GET / HTTP/1.1\r\nHost: web\r\n\r\n").await.unwrap();
    while bench.driver.usage("web").unwrap().memory_bytes == 0 {
        tokio::task::yield_now().await;
    }
    bench.stop("web", Duration::from_millis(10)).await;
    assert_eq!(bench.event().await.1, Status::Stopped);
    let mut rest = vec![];
    for stream in [&mut idle, &mut busy] {
        let _ = soon(stream.read_to_end(&mut rest)).await;
    }
    assert!(rest.is_empty());
    assert_eq!(
        bench.driver.connect("web", 80, Connection::Tcp).await.err(),
        Some(ConnectError::UnknownWorkload("web".into()))
    );
}

#[tokio::test]
async fn a_request_under_way_may_end_within_the_grace() {
    let mut bench = Bench::new();
    bench.start("web", HELLO, |_| {}).await;
    bench.until_running("web").await;
    let mut stream = bench.driver.connect("web", 80, Connection::Tcp).await.unwrap();
    stream.write_all(b"GET / HTTP/1.1\r\nHost: web\r\n\r\n").await.unwrap();
    // The first byte shows that the request has started.
    let first = soon(stream.read_u8()).await.unwrap();
    let driver = std::sync::Arc::clone(&bench.driver);
    let stopping =
        tokio::spawn(
            async move { driver.stop("web", Duration::from_secs(600), ContainerFiles::Remove).await.unwrap() },
        );
    let mut rest = vec![first];
    soon(stream.read_to_end(&mut rest)).await.unwrap();
    assert!(String::from_utf8(rest).unwrap().contains("hello from 12D3KooW\n"));
    soon(stopping).await.unwrap();
}

#[tokio::test]
async fn a_log_is_followed_live() {
    let mut bench = Bench::new();
    bench.start("web", HELLO, |_| {}).await;
    bench.until_running("web").await;
    let mut next_line = bench.driver.log("web").unwrap().follow();
    let mut from = 0;
    for path in ["/a", "/b"] {
        bench.page("web", path).await;
        soon(next_line.wait_for(|next| *next > from)).await.unwrap();
        let chunk = bench.driver.log("web").unwrap().read(from);
        assert_eq!(chunk.lines.iter().map(|line| line.text.clone()).collect::<Vec<_>>(), [format!("served {path}")]);
        from = chunk.next;
    }
    bench.stop("web", Duration::ZERO).await;
    assert!(soon(next_line.changed()).await.is_err());
    assert!(bench.driver.log("web").is_none());
}

#[tokio::test]
async fn a_service_larger_than_its_partition_fails() {
    let mut bench = Bench::new();
    bench.start("web", &service("(memory 300)", ""), |_| {}).await;
    let reason = bench.until_failed("web").await;
    assert!(reason.starts_with("out of memory"), "{reason}");
}

/// Sends raw request bytes, closes the writing side, and returns the whole response.
async fn exchange(bench: &Bench, request: &[u8]) -> String {
    let stream = bench.driver.connect("web", 80, Connection::Tcp).await.unwrap();
    let (mut reader, mut writer) = tokio::io::split(stream);
    let sending = async {
        writer.write_all(request).await.unwrap();
        writer.shutdown().await.unwrap();
    };
    let mut answer = String::new();
    let (_, read) = soon(async { tokio::join!(sending, reader.read_to_string(&mut answer)) }).await;
    read.unwrap();
    answer
}

#[tokio::test]
async fn only_http_1_0_does_without_a_host() {
    let mut bench = Bench::new();
    bench.start("web", HELLO, |_| {}).await;
    bench.until_running("web").await;
    let answer = exchange(&bench, b"GET / HTTP/1.0\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.0 200 OK"), "{answer}");
    assert!(answer.contains("hello from"), "{answer}");
    for hosts in ["", "Host: a\r\nHost: b\r\n"] {
        let answer = exchange(&bench, format!("GET / HTTP/1.1\r\n{hosts}\r\n").as_bytes()).await;
        assert!(answer.starts_with("HTTP/1.1 400 Bad Request"), "{answer}");
    }
}

#[tokio::test]
async fn a_client_that_has_closed_its_writing_side_gets_its_answer() {
    let mut bench = Bench::new();
    bench.start("web", HELLO, |_| {}).await;
    bench.until_running("web").await;
    for _ in 0..20 {
        let answer = exchange(&bench, b"GET / HTTP/1.1\r\nHost: web\r\n\r\n").await;
        assert!(answer.contains("hello from"), "{answer}");
    }
}

#[tokio::test]
async fn an_upload_that_the_workload_does_not_read_gets_its_answer() {
    let mut bench = Bench::new();
    bench.start("web", HELLO, |_| {}).await;
    bench.until_running("web").await;
    let mut request = b"POST / HTTP/1.1\r\nHost: web\r\nContent-Length: 3000000\r\n\r\n".to_vec();
    request.resize(request.len() + 3_000_000, b'x');
    let answer = exchange(&bench, &request).await;
    assert!(answer.contains("hello from"), "{answer}");
}

#[tokio::test]
async fn idle_connections_leave_room_for_others() {
    let mut bench = Bench::new();
    bench.start("web", HELLO, |_| {}).await;
    bench.until_running("web").await;
    let mut open = Vec::new();
    for _ in 0..64 {
        open.push(bench.driver.connect("web", 80, Connection::Tcp).await.unwrap());
    }
    let mut kept = 0;
    let mut closed = 0;
    for stream in &mut open {
        stream.write_all(b"GET / HTTP/1.1\r\nHost: web\r\n\r\n").await.unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(soon(stream.read_u8()).await.unwrap());
        }
        if String::from_utf8(head).unwrap().contains("connection: close") {
            soon(stream.read_to_end(&mut Vec::new())).await.unwrap();
            stream.shutdown().await.unwrap();
            closed += 1;
        } else {
            kept += 1;
        }
    }
    assert!(closed >= 16, "{closed} closed, {kept} kept");
    assert!(kept > 0, "{closed} closed, {kept} kept");
}

#[tokio::test]
async fn request_without_memory_gets_503() {
    let mut bench = Bench::with(|config| Config { memory_timeout: Duration::from_millis(10), ..config });
    bench.start("web", &service("(memory 200)", SPIN), |_| {}).await;
    bench.until_running("web").await;
    let mut first = bench.driver.connect("web", 80, Connection::Tcp).await.unwrap();
    first.write_all(b"GET / HTTP/1.1\r\nHost: web\r\n\r\n").await.unwrap();
    while bench.driver.usage("web").unwrap().memory_bytes == 0 {
        tokio::task::yield_now().await;
    }
    let answer = exchange(&bench, b"GET / HTTP/1.1\r\nHost: web\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.1 503 Service Unavailable"), "{answer}");
    assert!(answer.contains("retry-after: 1"), "{answer}");
    assert!(answer.contains("no memory left for another request; try again later"), "{answer}");
}
