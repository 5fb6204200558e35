//! The process that compiles a borrower's component at a provider.

use std::{fs, path::Path, time::Duration};

use tombolo::sandbox::{Node, Sandbox};

use crate::support::{BATCH, FAST, fetch, intent, offer, page, running, sandbox, submit};

/// Returns a command with empty functions, which have four bytes each, but cost the compiler time.
fn with_functions(count: usize) -> Vec<u8> {
    // Numbers may have more bytes than they need.
    let number = |n: usize| [n | 128, n >> 7 | 128, n >> 14 | 128, n >> 21].map(|byte| byte as u8);
    let section = |id: u8, content: &[&[u8]]| [&[id][..], &number(content.concat().len()), &content.concat()].concat();
    let types = section(3, &[&number(count), &vec![0; count]]);
    let bodies = section(10, &[&number(count), &b"\x02\0\x0b".repeat(count)]);
    let module = section(1, &[b"\0asm\x01\0\0\0\x01\x04\x01\x60\0\0", &types, &bodies]);
    [BATCH, &module].concat()
}

/// Returns the state of a process, its parent and its niceness.
fn status(process: &str) -> Option<(String, u32, i32)> {
    let text = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    let fields: Vec<_> = text.rsplit_once(") ")?.1.split(' ').collect();
    Some((fields[0].to_owned(), fields[1].parse().ok()?, fields[16].parse().ok()?))
}

fn runs(process: &str) -> bool {
    status(process).is_some_and(|(state, ..)| state != "Z")
}

/// Returns a process of the daemon that has a lower priority than this one, or the lowest.
fn compiler(daemon: &Node) -> Option<String> {
    let low = (status("self")?.2 + 1).min(19);
    let mut processes = fs::read_dir("/proc").ok()?.flatten().filter_map(|entry| entry.file_name().into_string().ok());
    processes.find(|process| {
        runs(process)
            && status(process).is_some_and(|(_, parent, nice)| Some(parent) == daemon.process_id() && nice >= low)
    })
}

/// Waits for a change of processes, which has no event.
async fn until<T>(what: &str, look: impl Fn() -> Option<T>) -> T {
    let mut ticks = tokio::time::interval(Duration::from_millis(20));
    for _ in 0..3000 {
        if let Some(found) = look() {
            return found;
        }
        ticks.tick().await;
    }
    panic!("timed out: {what}")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_component_delays_no_other_borrower_and_its_compiler_ends_with_workload_and_daemon() {
    let program = Path::new(env!("CARGO_BIN_EXE_tombolo"));
    let installed = tempfile::tempdir_in(program.parent().unwrap()).unwrap();
    fs::hard_link(program, installed.path().join("tombolo")).unwrap();
    let own = Sandbox::new(installed.path().join("tombolo")).unwrap();
    let sandbox = sandbox();
    // A process that stays would run for longer than this test waits.
    let settings = format!("{FAST}[runtime]\ncompile-memory-mib = 8192\n{}", offer("4", "4Gi", 8));
    let mut provider = own.create_domain("provider", "test", &settings).await.unwrap();
    let ada = sandbox.join("ada", &provider, FAST).await.unwrap();
    let ben = sandbox.join("ben", &provider, FAST).await.unwrap();
    // An update removes the file of the running program.
    drop(installed);

    fs::write(sandbox.path().join("large.wasm"), with_functions(900_000)).unwrap();
    let spec = "  workloads: [{ name: large, wasm: ./large.wasm, resources: { cpu: 100m, memory: 64Mi } }]\n";
    let large = intent(&sandbox, "large", spec);
    let id = submit(&ada, &large).await;
    let first = until("the compiler starts", || compiler(&provider)).await;
    let small = submit(&ben, &page(&sandbox, "small")).await;
    fetch(&running(&ben, &small).await).await.unwrap();
    assert!(runs(&first));

    ada.expect(&["delete", &id]).await.unwrap();
    until("the compiler ends with its workload", || (!runs(&first)).then_some(())).await;
    submit(&ada, &large).await;
    let second = until("the compiler starts again", || compiler(&provider)).await;
    provider.kill().await.unwrap();
    until("the compiler ends with the daemon", || (!runs(&second)).then_some(())).await;
}
