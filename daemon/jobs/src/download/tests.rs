//! Downloads hand-made results.
#![allow(clippy::unwrap_used)]

use rear_proto::workload::Cause;
use tar::{Builder, EntryType, Header};
use worker::messages::Packed;

use super::*;
use crate::store::{Journal, tests::entry};

/// Returns a result with files (`NAME=TEXT`), links (`NAME>TARGET`) and hard links (`NAME>>FIRST`), whose names nothing has checked.
fn result(task: u32, members: &[&str]) -> Entry {
    let mut builder = Builder::new(Vec::new());
    for member in members {
        let (name, text) = member.split_once(['=', '>']).unwrap();
        let is_symlink = member.contains('>');
        let name = format!("files/{name}");
        if let Some(first) = text.strip_prefix('>') {
            let link = ::tree::Entry::new(name, Kind::HardLink(Path::new("files").join(first)));
            link.write_tar(&mut io::empty(), builder.get_mut()).unwrap();
            continue;
        }
        builder.append_pax_extensions([("path", name.as_bytes()), ("linkpath", text.as_bytes())]).unwrap();
        let content = if is_symlink { "" } else { text };
        let mut header = Header::new_gnu();
        header.set_entry_type(if is_symlink { EntryType::Symlink } else { EntryType::Regular });
        header.set_size(content.len() as u64);
        builder.append_data(&mut header, "short", content.as_bytes()).unwrap();
    }
    let mut entry = entry(task, None);
    entry.inline = builder.into_inner().unwrap();
    entry.outcome.archive = Some(Packed { size: entry.inline.len() as u64, digest: Digest::of(&entry.inline) });
    entry
}

fn sweep(out: &str) -> Download {
    Download {
        job: IntentId([1; 16]),
        name: "job".to_owned(),
        top: "job".into(),
        count: 3,
        is_sweep: true,
        outs: vec![out.parse().unwrap()],
        is_shell: false,
        has_ended: true,
        is_for_user: true,
        providers: BTreeMap::new(),
        record: None,
    }
}

/// Returns the tasks' files and links in the order of the archive, in the form that [`result`] takes.
fn members(download: &Download, results: &[Entry]) -> anyhow::Result<Vec<String>> {
    let directory = tempfile::tempdir()?;
    let folder = Folder(directory.path().join("jobs/a"));
    let length = Journal::open(folder.clone())?.append(results)?;
    let mut bytes = Vec::new();
    download.write(&folder, length, Time(0), &mut bytes)?;
    let mark = format!("untrusted-{:.6}", Digest::of(&download.job.0).to_string());
    let mut members = Vec::new();
    archive::read(&*bytes, |member| -> anyhow::Result<()> {
        let name = member.path.display().to_string().replace(&mark, "untrusted");
        match member.kind {
            Kind::Symlink(target) => members.push(format!("{name}>{}", target.display())),
            Kind::HardLink(first) => members.push(format!("{name}>>{}", first.display())),
            _ if member.kind == Kind::Folder || name.ends_with(TABLE) || name.ends_with(OWNER) => {}
            _ => members.push(format!("{name}={}", io::read_to_string(member.content)?)),
        }
        Ok(())
    })?;
    Ok(members)
}

#[test]
fn names_and_links_that_lead_outside_are_left_out_or_become_text() {
    let result = result(1, &["out/../../up=a", "other=b", "out/root>/etc", "out/up>../..", "out/.envrc=c"]);
    assert_eq!(
        members(&sweep("out"), &[result]).unwrap(),
        ["job/out/1/root.untrusted=/etc\n", "job/out/1/up.untrusted=../..\n", "job/out/1/.envrc.untrusted=c"]
    );
}

#[test]
fn later_job_gets_the_names_and_links_as_they_were() {
    let result = result(1, &["out/../../up=a", "out/latest>/srv/out/1", "out/.envrc=c"]);
    assert_eq!(
        members(&Download { is_for_user: false, ..sweep("out") }, &[result]).unwrap(),
        ["job/out/1/.envrc=c", "job/out/1/latest>/srv/out/1"]
    );
}

#[test]
fn nothing_is_unpacked_through_a_link_even_if_case_is_ignored() {
    let results = [result(1, &["out/d/a>../x", "out/d/B>../x"]), result(2, &["out/d/b/up>../../y", "out/d/a/file=z"])];
    assert_eq!(
        members(&sweep("out:all"), &results).unwrap(),
        ["job/all/d/a.job-2/file=z", "job/all/d/b/up>../../y", "job/all/d/B>../x", "job/all/d/a>../x"]
    );
}

#[test]
fn long_name_with_a_zero_byte_is_refused() {
    let long = "n".repeat(200);
    for member in [format!("out/..\0{long}=a"), format!("out/link>..\0{long}")] {
        let error = members(&sweep("out"), &[result(1, &[&member])]).unwrap_err();
        assert_eq!(format!("{error:#}"), "task 1: a file has an invalid name");
    }
}

#[test]
fn shared_folder_is_inside_and_has_each_version_once_with_its_journal() {
    let results = [result(1, &["out/db=a", "out/same=s"]), result(2, &["out/db=b", "out/db-wal=w", "out/same=s"])];
    for out in ["out:data", "out:/data", "out:../data"] {
        assert_eq!(
            members(&sweep(out), &results).unwrap(),
            ["job/data/db=a", "job/data/same=s", "job/data/db.job-2=b", "job/data/db.job-2-wal=w"]
        );
    }
}

#[test]
fn hard_link_follows_its_file_to_another_name() {
    let results = [1, 2].map(|task| result(task, &[&format!("out/a={task}"), "out/b>>out/a", "out/c>>missing"]));
    assert_eq!(
        members(&sweep("out:all"), &results).unwrap(),
        ["job/all/a=1", "job/all/b>>job/all/a", "job/all/a.job-2=2", "job/all/b.job-2>>job/all/a.job-2"]
    );
}

#[test]
fn shell_has_its_files_at_the_top() {
    let shell = Download { count: 1, is_sweep: false, is_shell: true, ..sweep(".:/home/ana/project") };
    assert_eq!(members(&shell, &[result(1, &["a=1"])]).unwrap(), ["job/a=1"]);
}

#[test]
fn interrupted_run_only_counts_once_the_job_has_ended() {
    let mut interrupted = result(1, &["out/a=half"]);
    interrupted.outcome.end.failure = Some(Cause::Lost);
    interrupted.outcome.details.is_interrupted = true;
    let results = [interrupted];
    assert_eq!(members(&Download { has_ended: false, ..sweep("out") }, &results).unwrap(), [""; 0]);
    assert_eq!(members(&sweep("out"), &results).unwrap(), ["job/out/failed/1/a=half"]);
}
