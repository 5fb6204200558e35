//! Starting at boot, with mocks of the launchers. `.ci/autostart` uses the real systemd.

use super::User;

const CRONTAB: &str = r#"if [ $1 = - ]; then cat >~/table; else cat ~/table; fi"#;
const SYSTEMCTL: &str = r#"[ $2 = enable ] || exit 0
cd ~/.config/systemd/user && mkdir -p default.target.wants && ln -s ../$3 default.target.wants/"#;
const ON: &str = "tombolo node autostart on";

#[tokio::test(flavor = "multi_thread")]
async fn cron_starts_the_node_and_keeps_other_entries() {
    let user = User::new().await;
    user.mock("crontab", "[ $1 = - ] && cat >~/table");
    assert!(user.shell(ON, 1).await.contains("cannot start the node at boot"));
    user.shell("test ! -e table && printf '@daily backup' >table", 0).await;

    user.mock("crontab", CRONTAB);
    user.shell(&format!("export TOMBOLO_DATA_DIR=other; tombolo init --no-offer --runtime wasm && {ON}"), 0).await;
    let others = user.shell("cat table", 0).await;
    assert!(others.starts_with("@daily backup\n@reboot"), "{others}");
    assert!(user.shell(&format!("{ON} && {ON}"), 0).await.contains("starts at boot, through cron"));
    assert_eq!(user.shell("cat table", 0).await.lines().count(), 3);
    user.shell(r#"grep -F "$HOME/tombolo" "$TOMBOLO_DATA_DIR/autostart.sh""#, 0).await;
    user.shell("sed -n '3s/@reboot//p' table | env -i sh && tombolo status", 0).await;

    user.shell("tombolo node remove --yes", 0).await;
    assert_eq!(user.shell("cat table", 0).await, others);
    assert!(!user.node.dir().join("autostart.sh").exists());

    user.shell("mv other moved && ln -s moved other && tombolo --data-dir moved node autostart off", 0).await;
    assert_eq!(user.shell("cat table", 0).await, "@daily backup\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_best_launcher_replaces_the_others_and_is_reported() {
    let user = User::new().await;
    let entries = "find . -type f -name '*.service' -o -name '*.plist'; grep -s @reboot table; true";
    for (program, script, outcome) in [
        ("systemctl", SYSTEMCTL, "sudo loginctl enable-linger"),
        ("crontab", CRONTAB, "at boot, through cron"),
        ("loginctl", "[ $1 = show-user ] || echo Linger=yes >~/linger; cat ~/linger", "at boot, through systemd"),
        ("launchctl", "", "when you log in, through launchd"),
    ] {
        user.mock(program, script);
        let said = user.shell(ON, 0).await;
        assert!(said.contains(outcome), "{said}");
        assert_eq!(user.shell(entries, 0).await.lines().count(), 1);
    }
    assert!(user.shell("tombolo node autostart off --json", 0).await.contains("manually"));
    assert_eq!(user.shell(entries, 0).await, "");
}

#[tokio::test(flavor = "multi_thread")]
async fn lend_and_join_ask_a_person_once() {
    const QUESTION: &str = "Start this node automatically";
    let ben = User::new().await;
    let mira = User::new().await;
    for user in [&ben, &mira] {
        user.mock("crontab", CRONTAB);
    }
    let scripted = "tombolo lend >token && tombolo lend --json && tombolo lend --yes && tombolo lend </dev/null";
    assert!(!ben.on_terminal(scripted, "y").await.contains(QUESTION));
    assert!(!ben.on_terminal("set -m; sh -c 'tombolo lend; true'; true", "y").await.contains(QUESTION));
    let pasted =
        r"printf 'first\nsecond\n' | script -qec 'read line; tombolo lend; read line; echo got $line' /dev/null";
    assert!(ben.shell(pasted, 0).await.contains("got second"));
    assert!(ben.on_terminal("tombolo lend", "n").await.contains(QUESTION));
    assert!(!ben.on_terminal("tombolo lend", "y").await.contains(QUESTION));
    ben.shell("test ! -e table", 0).await;

    let token = ben.shell("tombolo lend --to mira 2>/dev/null", 0).await;
    let said = mira.on_terminal(&format!("tombolo join --name ben {token}"), "y").await;
    assert!(said.contains(QUESTION), "{said}");
    assert!(said.contains("starts at boot"), "{said}");
}
