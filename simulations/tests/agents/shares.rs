//! One user of a lab's node can't use up its library, its list of intents or its disk, whatever happens to that node.

use std::collections::{BTreeMap, BTreeSet};

use agent::Command;
use kernel::{Digest, Rng, Span};
use library::{Folder, FolderCommand, Held, Survey, for_one};
use orchestrator::messages::{ResultSizes, UserCommand};
use rear_proto::{Code, user::UserName};

use crate::agents::{
    handover::{LAB, job_of, lab, restore},
    world::{
        CrashKind, World,
        make::id,
        seeds::{PrintsRepeat, seeds},
    },
};

const SERVER: u32 = 0;
const LIBRARY: u64 = 10_000;
const KEPT_SHARE: u8 = 10;
const ROUNDS: u64 = 60;

/// Sends a command to the lab's node, and returns the code of a refusal; `None` if the node doesn't respond.
fn run(world: &mut World, command: Command) -> Option<Result<(), Code>> {
    let ticket = world.command(LAB, command);
    world.run(Span::millis(500));
    Some(world.response(LAB, ticket)?.map(drop).map_err(|refusal| refusal.code()))
}

/// Strikes the lab's node in some rounds, and waits until it runs again.
fn strike(world: &mut World, rng: &mut Rng, round: u64) {
    match rng.below(10) {
        _ if round == ROUNDS / 3 => {
            // The auditor would miss the tasks that a running job had finished after the backup.
            world.run(Span::secs(60));
            world.engine().back_up(LAB);
        }
        _ if round == ROUNDS / 2 => restore(world),
        0 => world.crash(LAB, CrashKind::Unseen),
        1 => world.cut(LAB, SERVER, Span::secs(3)),
        _ => {}
    }
    while world.managers(LAB).is_none() {
        world.run(Span::secs(1));
    }
}

fn bytes_by_user(world: &World) -> BTreeMap<UserName, u64> {
    let mut bytes = BTreeMap::new();
    for held in world.managers_of(LAB).library.folders().held() {
        *bytes.entry(held.user).or_default() += held.bytes;
    }
    bytes
}

/// Measures a disk on which each folder is one blob, and workloads use those in `in_use`.
fn survey(world: &World, user: UserName, in_use: &BTreeSet<Digest>) -> Survey {
    let library = &world.managers_of(LAB).library;
    let others: u64 = bytes_by_user(world).iter().filter(|(other, _)| **other != user).map(|(_, bytes)| bytes).sum();
    let unused = library.folders().held().filter(|held| held.user == user && !in_use.contains(&held.digest));
    Survey {
        room: LIBRARY.saturating_sub(others),
        is_disk_limited: false,
        kept_share: KEPT_SHARE,
        unused: unused.copied().collect(),
        contents: library.cached_by(user).into_iter().map(|(_, manifest)| (manifest, [manifest].into())).collect(),
        in_use: in_use.clone(),
    }
}

fn fill_library(seed: u64) {
    let _tells = PrintsRepeat { seed };
    let mut world = lab(seed, 4096);
    let mut rng = Rng::from_number(seed);
    let mut in_use = BTreeSet::new();
    let mut refusals = 0;
    for round in 0..ROUNDS {
        strike(&mut world, &mut rng, round);
        let user: UserName = if rng.below(4) == 0 { "ben" } else { "ana" }.parse().unwrap();
        let digest = Digest::of(&round.to_le_bytes());
        let blob = Held { user, digest, bytes: 1 + rng.below(LIBRARY / 4), is_complete: true };
        let survey = Box::new(survey(&world, user, &in_use));
        let limit = for_one(survey.room, KEPT_SHARE);
        let held = |world: &World| Vec::from_iter(world.managers_of(LAB).library.folders().held().copied());
        let before = held(&world);

        let made = run(&mut world, Command::Library(library::Command::MakeRoom { blob, survey, lacks_space: false }));
        let after = held(&world);
        let mut dropped = before.iter().filter(|held| !after.contains(held));
        assert!(dropped.all(|held| held.user == user && !in_use.contains(&held.digest)), "a needed file is gone");
        if made != Some(Ok(())) {
            assert_eq!(before, after, "a refused upload has dropped files");
            refusals += 1;
            // She deletes her oldest job.
            if let Some(own) = before.iter().find(|held| held.user == user && in_use.contains(&held.digest)) {
                in_use.remove(&own.digest);
            }
            continue;
        }

        let item = world.managers_of(LAB).library.folders().item_for(Some(user), &format!("data-{round}")).unwrap();
        let folder = Folder { item, manifest: digest };
        run(&mut world, Command::Folders(FolderCommand::Hold(vec![blob])));
        run(&mut world, Command::Folders(FolderCommand::Keep { folder, borrower: None, bytes: blob.bytes }));
        if rng.below(2) == 0 {
            in_use.insert(digest);
        }
        assert!(bytes_by_user(&world)[&user] <= limit, "{user} has more than her share");
    }
    assert!(refusals > 0);
}

fn fill_list(seed: u64) {
    let _tells = PrintsRepeat { seed };
    let mut world = lab(seed, 10);
    let mut rng = Rng::from_number(seed);
    let submission = |number, user| Command::Submit { id: id(number), intent: job_of(user), contract: None };
    for round in 0..ROUNDS {
        strike(&mut world, &mut rng, round);
        run(&mut world, submission(round, "ana"));
        // The auditor would miss the results of a job that gives way after the backup, and returns with the restore.
        if round > ROUNDS / 2 && rng.below(4) == 0 {
            run(&mut world, Command::Control(id(rng.below(round + 1)), UserCommand::NoteFetched.into()));
        }
    }
    // She takes the place of the job that she may have fetched last.
    run(&mut world, submission(ROUNDS + 2, "ana"));
    assert_eq!(run(&mut world, submission(ROUNDS, "ben")), Some(Ok(())), "ana has left no room");
    assert_eq!(run(&mut world, submission(ROUNDS + 1, "ana")), Some(Err(Code::QuotaExceeded)));
}

#[test]
fn a_user_stays_within_a_share_of_the_library_and_loses_no_needed_file() {
    seeds(0..4).for_each(fill_library);
}

#[test]
fn a_user_who_never_fetches_leaves_room_for_the_jobs_of_others() {
    seeds(0..2).for_each(fill_list);
}

#[test]
fn results_beyond_a_share_displace_fetched_jobs_and_then_stop_their_user() {
    let mut world = lab(1, 4096);
    let submission = |number, intent| Command::Submit { id: id(number), intent, contract: None };
    let measure = |free_mib: u64, jobs: &[(u64, u64)]| {
        let jobs = jobs.iter().map(|(number, mib)| (id(*number), mib << 20)).collect();
        Command::MeasureResults(ResultSizes { free: free_mib << 20, jobs })
    };
    let tasks = |world: &World, number| world.managers_of(LAB).orchestrator.tasks(&id(number));
    run(&mut world, submission(0, job_of("ana")));
    world.run(Span::secs(30));
    run(&mut world, Command::Control(id(0), UserCommand::NoteFetched.into()));
    let sweep = crate::agents::line::batch(1, orchestrator::intent::Priority::Normal);
    run(&mut world, submission(1, orchestrator::Intent { user: "ana".parse().ok(), ..sweep }));

    run(&mut world, measure(300, &[(0, 300), (1, 400)]));
    assert_eq!(tasks(&world, 0).map(|tasks| tasks.results_size), Some(300 << 20));
    run(&mut world, measure(100, &[(1, 600)]));
    world.run(Span::secs(30));
    assert_eq!(tasks(&world, 0), None);
    assert!(!tasks(&world, 1).unwrap().has_ended);

    run(&mut world, measure(100, &[(1, 900)]));
    world.run(Span::secs(30));
    assert!(tasks(&world, 1).unwrap().is_unfetched);
    assert_eq!(run(&mut world, submission(2, job_of("ana"))), Some(Err(Code::QuotaExceeded)));
    assert_eq!(run(&mut world, submission(3, job_of("ben"))), Some(Ok(())));
    run(&mut world, Command::Control(id(1), UserCommand::NoteFetched.into()));
    let retry = || Command::Control(id(1), UserCommand::RetryTasks(Box::default()).into());
    assert_eq!(run(&mut world, retry()), Some(Err(Code::QuotaExceeded)));
    run(&mut world, measure(1000, &[]));
    assert_eq!(run(&mut world, retry()), Some(Ok(())));
    assert_eq!(run(&mut world, submission(2, job_of("ana"))), Some(Ok(())));
}

#[cfg(feature = "planted")]
#[test]
#[should_panic(expected = "more than her share")]
fn the_check_finds_an_upload_beyond_a_share() {
    let _bug = kernel::planted::Bug::ExceedShare.plant();
    fill_library(0);
}

#[cfg(feature = "planted")]
#[test]
#[should_panic(expected = "ana has left no room")]
fn the_check_finds_a_user_who_fills_the_list() {
    let _bug = kernel::planted::Bug::FillList.plant();
    fill_list(0);
}
