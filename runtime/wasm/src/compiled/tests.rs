//! Tests with real processes: this test program is their compiler.

use std::fs;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use super::error::Exceeded;
use super::*;
use crate::cache::CacheLimits;

const NO_LIMITS: Limits = Limits { programs: 64, bytes: u64::MAX };
const PATIENCE: Duration = Duration::from_secs(120);

#[test]
#[ignore = "the other tests start this as their compiler"]
fn compiler() {
    // With `--ignored`, a person may run this, too.
    if std::env::args().any(|arg| arg == "--exact") {
        std::process::exit(compile_component().into());
    }
}

/// Returns a command with further fields in its core module.
fn command_with(code: i32, fields: &str) -> Vec<u8> {
    let text = format!(
        r#"(component
            (core module $m (func (export "run") (result i32) i32.const {code}) {fields})
            (core instance $i (instantiate $m))
            (func $run (result (result)) (canon lift (core func $i "run")))
            (instance $exported (export "run" (func $run)))
            (export "wasi:cli/run@0.2.3" (instance $exported)))"#
    );
    wat::parse_str(text).unwrap()
}

fn command(code: i32) -> Vec<u8> {
    command_with(code, "")
}

/// Returns a command with empty functions, which have four bytes each, but cost the compiler time and memory.
fn with_functions(count: usize) -> Vec<u8> {
    // Numbers may have more bytes than they need.
    let number = |n: usize| [n | 128, n >> 7 | 128, n >> 14 | 128, n >> 21].map(|byte| byte as u8);
    let section = |id: u8, content: &[&[u8]]| [&[id][..], &number(content.concat().len()), &content.concat()].concat();
    let types = section(3, &[&number(count), &vec![0; count]]);
    let bodies = section(10, &[&number(count), &b"\x02\0\x0b".repeat(count)]);
    let module = section(1, &[b"\0asm\x01\0\0\0\x01\x04\x01\x60\0\0", &types, &bodies]);
    [command(0), module].concat()
}

struct Bench {
    directory: tempfile::TempDir,
    cache: Arc<Cache>,
}

impl Bench {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let cache = Arc::new(Cache::open(directory.path().join("modules"), CacheLimits::default()).unwrap());
        Self { directory, cache }
    }

    /// Returns a compiler as after a start of the node.
    fn start(&self, change: impl FnOnce(&mut CompilerProcess)) -> Arc<Compiler> {
        let args = ["--exact", "compiled::tests::compiler", "--ignored"];
        let mut process = CompilerProcess::new(args, self.directory.path().join("compiled"));
        change(&mut process);
        Compiler::new(Arc::clone(&self.cache), NO_LIMITS, Some(process)).unwrap()
    }

    fn files(&self) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.directory.path().join("compiled")).unwrap();
        entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_file()).collect()
    }

    fn file(&self, digest: Digest) -> Option<PathBuf> {
        self.files().into_iter().find(|path| path.to_string_lossy().contains(&format!("/{digest}.")))
    }
}

/// Makes each compilation fail.
fn without_program(process: &mut CompilerProcess) {
    process.program = "/nonexistent".into();
}

async fn program(compiler: &Arc<Compiler>, borrower: &str, digest: Digest) -> Result<Program, CompileError> {
    let logs = Logs::new(1024, None);
    tokio::time::timeout(PATIENCE, compiler.program(Request { digest, borrower, part: None, logs: &logs }))
        .await
        .unwrap()
}

#[tokio::test]
async fn compiled_code_is_limited_by_its_bytes_and_code_in_use_stays() {
    let Bench { directory: _directory, cache } = Bench::new();
    let digests = [0, 1, 2, 3].map(|code| cache.put(&command(code)).unwrap());
    let kept = |compiler: &Compiler| {
        let ready = compiler.ready.lock();
        (digests.map(|digest| ready.has(digest)), ready.bytes())
    };

    let compiler = Compiler::new(Arc::clone(&cache), NO_LIMITS, None).unwrap();
    program(&compiler, "ada", digests[0]).await.unwrap();
    let one = kept(&compiler).1;
    assert!(one > 0);

    let compiler = Compiler::new(Arc::clone(&cache), Limits { programs: 64, bytes: 2 * one }, None).unwrap();
    let first = cache.hold(digests[0]).unwrap();
    for digest in digests {
        program(&compiler, "ada", digest).await.unwrap();
        assert!(kept(&compiler).1 <= 2 * one);
    }
    assert_eq!(kept(&compiler).0, [true, false, false, true]);
    drop(first);
    program(&compiler, "ada", digests[2]).await.unwrap();
    assert_eq!(kept(&compiler).0, [false, false, true, true]);
}

#[tokio::test]
async fn a_restart_loads_compiled_code_without_a_compiler() {
    let bench = Bench::new();
    let digests = [0, 1, 2, 3].map(|code| bench.cache.put(&command(code)).unwrap());
    for compiler in [|_: &mut _| {}, without_program].into_iter().map(|change| bench.start(change)) {
        let borrowers = ["ada", "ada", "ben", "cy"].into_iter().cycle();
        let replicas = digests.iter().chain(&digests).zip(borrowers);
        futures::future::try_join_all(replicas.map(|(digest, borrower)| program(&compiler, borrower, *digest)))
            .await
            .unwrap();
        assert_eq!(bench.files().len(), 4);
    }
    let new = bench.cache.put(&command(4)).unwrap();
    assert!(matches!(program(&bench.start(without_program), "ada", new).await, Err(CompileError::Process(_))));
}

#[tokio::test]
async fn statistics_that_an_earlier_engine_writes_late_do_not_cause_a_compilation() {
    let bench = Bench::new();
    let digest = bench.cache.put(&command(0)).unwrap();
    program(&bench.start(|_| {}), "ada", digest).await.unwrap();

    let compiler = bench.start(without_program);
    let mut versions = fs::read_dir(bench.directory.path().join("compiled/loading/modules")).unwrap();
    let entries = versions.next().unwrap().unwrap().path();
    // So many that a directory listing hardly ever begins with the real entry.
    for number in 0..200 {
        fs::write(entries.join(format!("{number}.stats")), "").unwrap();
    }
    program(&compiler, "ada", digest).await.unwrap();
}

#[tokio::test]
async fn damaged_code_is_compiled_again() {
    let bench = Bench::new();
    let [digest, other] = [0, 1].map(|code| bench.cache.put(&command(code)).unwrap());
    let compiler = bench.start(|_| {});
    program(&compiler, "ada", digest).await.unwrap();
    program(&compiler, "ada", other).await.unwrap();
    let file = bench.file(digest).unwrap();
    let whole = fs::read(&file).unwrap();
    let mut flipped = whole.clone();
    flipped[whole.len() / 2] ^= 1;
    for damaged in [flipped, whole[..whole.len() / 2].to_vec(), fs::read(bench.file(other).unwrap()).unwrap()] {
        fs::write(&file, damaged).unwrap();
        program(&bench.start(|_| {}), "ada", digest).await.unwrap();
        assert_eq!(fs::read(&file).unwrap(), whole);
    }
}

/// The operator may remove the folder to gain space. This test has only one engine, like a node: the threads of earlier
/// ones would still be working in the folder.
#[tokio::test]
async fn missing_code_is_compiled_again_and_starts_no_cleanup() {
    let bench = Bench::new();
    let [digest, other] = [0, 1].map(|code| bench.cache.put(&command(code)).unwrap());
    let compiler = bench.start(|_| {});
    let outside = compiler.outside.as_ref().unwrap();
    let draft = outside.store.draft().unwrap();
    fs::write(&draft.0, zstd::bulk::compress(b"code of an earlier run", 1).unwrap()).unwrap();
    outside.store.add_code(digest, &draft).unwrap();

    fs::remove_dir_all(bench.directory.path().join("compiled")).unwrap();
    for digest in [digest, other] {
        program(&compiler, "ada", digest).await.unwrap();
    }
    assert!(outside.store.loading().join(loader::CLEANUP_MARK).exists());
}

#[test]
fn code_that_the_engine_refuses_loads_as_an_empty_component() {
    let bench = Bench::new();
    let compiler = bench.start(|_| {});
    let file = bench.directory.path().join("code");
    fs::write(&file, zstd::encode_all(b"no machine code".as_slice(), 1).unwrap()).unwrap();
    let component = compiler.outside.as_ref().unwrap().loader.load(&compiler.engine, &file).unwrap();
    assert_eq!(component.component_type().exports(&compiler.engine).count(), 0);
}

#[tokio::test]
async fn stored_code_is_limited_by_its_bytes() {
    let bench = Bench::new();
    let digests = [0, 1, 2, 3].map(|code| bench.cache.put(&command(code)).unwrap());
    program(&bench.start(|_| {}), "ada", digests[0]).await.unwrap();
    let one = bench.file(digests[0]).unwrap().metadata().unwrap().len() + 4096;
    let compiler = bench.start(|process| process.directory_bytes = one * 5 / 2);
    for digest in digests {
        program(&compiler, "ada", digest).await.unwrap();
    }
    assert_eq!(digests.map(|digest| bench.file(digest).is_some()), [false, false, true, true]);
    program(&bench.start(|process| process.directory_bytes = 0), "ada", digests[3]).await.unwrap();
    assert_eq!(bench.files(), [""; 0].map(PathBuf::from));
}

/// Checks that a module fails at a limit, also after a restart without a compiler, until the limit is higher.
async fn check_limit(limit: fn(&mut CompilerProcess), expected: Exceeded) {
    let bench = Bench::new();
    let digest = bench.cache.put(&with_functions(200_000)).unwrap();
    let exceeded = async |compiler| match program(&compiler, "ada", digest).await {
        Err(CompileError::Exceeded(limit)) => Ok(limit),
        other => Err(other.err().map(|error| error.to_string())),
    };
    assert_eq!(exceeded(bench.start(limit)).await, Ok(expected));
    let restarted = bench.start(|process| {
        limit(process);
        without_program(process);
    });
    assert_eq!(exceeded(restarted).await, Ok(expected));
    assert!(matches!(program(&bench.start(without_program), "ada", digest).await, Err(CompileError::Process(_))));
}

#[tokio::test]
async fn a_compilation_ends_at_its_memory_limit_and_is_not_repeated() {
    check_limit(|process| process.memory_bytes = 24 << 20, Exceeded::Memory { bytes: 24 << 20 }).await;
}

#[tokio::test]
async fn a_compilation_ends_at_its_time_limit_and_is_not_repeated() {
    check_limit(|process| process.time = Duration::from_millis(1), Exceeded::Time { seconds: 1 }).await;
}

#[tokio::test]
async fn a_small_module_that_exceeds_its_budget_starts_again_as_a_large_one() {
    let bench = Bench::new();
    let digest = bench.cache.put(&command(0)).unwrap();
    // The first process ends as at its time limit.
    let script = r#"mkdir "$0" && ulimit -c 0 && kill -XCPU $$; exec "$@""#;
    let compiler = bench.start(|process| {
        let first = ["-c".into(), script.into(), bench.directory.path().join("tried").into()];
        process.args.splice(0..0, first.into_iter().chain([std::env::current_exe().unwrap().into()]));
        process.program = "sh".into();
    });
    let logs = Logs::new(1024, None);
    compiler.program(Request { digest, borrower: "ada", part: None, logs: &logs }).await.unwrap();
    assert_eq!(logs.read(0).lines.len(), 1);
}

#[tokio::test]
async fn small_components_pass_the_large_ones_of_other_borrowers() {
    let bench = Bench::new();
    let compiler = bench.start(|_| {});
    let small = bench.cache.put(&command(0)).unwrap();
    // The borrower's turn for small modules is taken, too, and it has asked for the same one first.
    let _turn = compiler.compiling[0].take("ada").await;
    let large = bench.cache.put(&with_functions(900_000)).unwrap();
    let mut queue = pin!(futures::future::join(program(&compiler, "ada", large), program(&compiler, "ada", small)));
    tokio::select! {
        biased;
        _ = &mut queue => panic!("the large component was first"),
        started = program(&compiler, "ben", small) => assert!(started.is_ok()),
    }
}

#[tokio::test]
async fn invalid_and_damaged_modules_fail_with_their_reason() {
    let bench = Bench::new();
    let compiler = bench.start(|_| {});
    let reason = async |digest| program(&compiler, "ada", digest).await.err().unwrap().to_string();
    assert_eq!(reason(bench.cache.put(b"text").unwrap()).await, "this is not a WebAssembly file");
    let invalid = bench.cache.put(&command_with(0, "(func (result i32))")).unwrap();
    assert!(reason(invalid).await.starts_with("cannot compile the component: "));
    let digest = bench.cache.put(&command(0)).unwrap();
    fs::write(bench.cache.path(digest), command(1)).unwrap();
    assert_eq!(reason(digest).await, CacheError::Damaged(digest).to_string());
    assert_eq!(bench.files().len(), 0);
}

#[test]
fn a_start_removes_drafts_and_the_outcomes_of_other_engines_but_no_other_files() {
    let bench = Bench::new();
    let folder = bench.directory.path().join("compiled");
    fs::create_dir(&folder).unwrap();
    let former = format!("{}.{:016x}.time-5", Digest::of(b"module"), 0);
    for name in ["1.part", former.as_str(), "notes.txt"] {
        fs::write(folder.join(name), "").unwrap();
    }
    drop(bench.start(|_| {}));
    assert_eq!(bench.files(), [folder.join("notes.txt")]);
}
