"""The features that protect people from accidents: backups, imports, suspension and revocation."""

import itertools
import subprocess
import threading

import pytest
from lab.commands import PATIENCE, Failed, eventually
from lab.nodes import WAIT

NOTES = """
    services: {main: {image: @tools, volumes: [data:/data]}}
    volumes: {data: {x-tombolo: {size: 128Mi}}}
"""


@pytest.fixture
def app(mira):
    """A borrower whose service has written a note."""
    mira.submit(NOTES)
    mira.sh("main", "echo precious >/data/note")
    return mira


@pytest.fixture
def local_app(borrow, lender_with):
    """The same at a single lender, for what doesn't depend on the driver."""
    mira = borrow(lender_with("docker"))
    mira.submit(NOTES)
    mira.sh("main", "echo precious >/data/note")
    return mira


def backups(mira):
    return [backup["number"] for backup in mira.json("volume", "backups")[0]["backups"]]


def restored_note(mira, backup):
    mira("stop", "app")
    mira("volume", "restore", "app", str(backup), "--replace")
    mira("start", "app", *WAIT)
    return mira.sh("main", "cat /data/note")


def test_the_last_backup_of_a_deleted_volume_stays(app):
    app("volume", "backup", "app", "--keep", "1")
    app("stop", "app")
    app("volume", "delete", "app/data")
    app("start", "app", *WAIT)
    app("volume", "backup", "app")
    app("volume", "backup", "app")
    assert backups(app) == [1, 3]
    assert restored_note(app, 1) == "precious"


def test_the_last_backup_of_a_lost_volume_stays(local_app, lender_with):
    mira, engine = local_app, lender_with("docker").engine
    mira("volume", "backup", "app", "--keep", "1")
    mira("stop", "app")
    eventually(lambda: not engine("ps", "--quiet"))
    engine("container", "prune", "--force")
    engine("volume", "rm", *engine("volume", "ls", "--quiet").split())
    mira("start", "app")
    eventually(lambda: mira.json("volume", "list")[0]["state"] == "Missing")
    mira("submit", "--name", "app", "compose.yaml", "--delete-data", *WAIT)
    mira("volume", "backup", "app")
    mira("volume", "backup", "app")
    assert backups(mira) == [1, 3]
    assert restored_note(mira, 1) == "precious"


def test_backups_by_hand_only_replace_each_other(local_app):
    local_app("volume", "backup", "app", "--every", "1d", "--keep", "1")
    local_app("volume", "backup", "app")
    assert "deleted backup 2" in local_app.attempt("volume", "backup", "app").stderr
    assert backups(local_app) == [1, 3]


def test_a_restored_node_keeps_its_schedule_and_names_its_tokens(local_app):
    mira = local_app
    mira("volume", "backup", "app", "--every", "1d")
    mira("token", "create", "anas-laptop", "--scope", "read")
    mira("backup", "saved")
    mira("node", "stop")
    mira.data.rename(mira.folder / "old-disk")
    assert "anas-laptop" in mira("restore", "saved")
    mira("node", "start")
    eventually(lambda: backups(mira) == [2])


def test_a_failed_import_keeps_the_old_files(app):
    app("stop", "app")
    app.write("files/log", "")
    is_done = threading.Event()

    def keep_writing():
        with (app.folder / "files/log").open("r+b", buffering=0) as log:
            for number in itertools.takewhile(lambda _: not is_done.is_set(), itertools.count()):
                log.seek(0)
                log.write(str(number).encode())

    writer = threading.Thread(target=keep_writing)
    writer.start()
    try:
        result = app.attempt("volume", "import", "app/data", "files", "--replace")
    finally:
        is_done.set()
        writer.join()
    assert "app/data is unchanged" in result.stderr
    app("start", "app", *WAIT)
    assert app.sh("main", "ls -A /data") == "note"


def test_a_killed_import_keeps_the_old_files_and_leaves_nothing(app):
    app("stop", "app")
    for number in range(5000):
        app.write(f"files/{number}", "new")
    # The provider creates the new files one by one, so they are far from complete when the first progress appears.
    command = ["script", "-qefc", f"exec {app.program} volume import app/data files --replace", "/dev/null"]
    options = {"cwd": app.folder, "env": app.environment | {"TERM": "xterm"}, "stdin": subprocess.PIPE}
    with subprocess.Popen(command, stdout=subprocess.PIPE, **options) as importing:
        shown = b""
        while b"B of " not in shown:
            piece = importing.stdout.read1()
            assert piece, shown
            shown += piece
        subprocess.run(["pkill", "-KILL", "-P", str(importing.pid)], check=True)
    app("start", "app", *WAIT)
    assert app.sh("main", "ls -A /data") == "note"


def test_an_empty_folder_or_archive_erases_nothing(local_app):
    mira = local_app
    mira("stop", "app")
    (mira.folder / "usb").mkdir()
    subprocess.run(["tar", "-C", "usb", "-cf", "usb.tar", "."], cwd=mira.folder, check=True)
    (mira.folder / "new-disk/lost+found").mkdir(parents=True)
    for source in ["usb", "usb.tar", "new-disk"]:
        with pytest.raises(Failed, match="app/data is unchanged"):
            mira("volume", "import", "app/data", source, "--replace")


def test_an_import_says_that_the_owner_changes(local_app):
    mira = local_app
    mira.sh("main", "chown -R 472:472 /data")
    mira("stop", "app")
    mira.write("files/new", "new")
    assert "--owner 472:472" in mira.attempt("volume", "import", "app/data", "files", "--replace").stderr


def test_a_suspended_partner_reaches_nothing(app, lender):
    lender("partner", "suspend", app.name)
    try:
        eventually(lambda: "has suspended your access: ask" in app.attempt("exec", "app", "--", "true").stderr)
        for command in [["cp", "app:/data/note", "."], ["logs", "app"], ["volume", "export", "app/data", "data.tar"]]:
            with pytest.raises(Failed, match="has suspended your access: ask"):
                app(*command)
        assert lender.in_guest("cat /data/note") == "precious"
    finally:
        lender("partner", "resume", app.name)
    assert eventually(lambda: app.sh("main", "cat /data/note")) == "precious"


def test_a_suspended_partner_deletes_nothing(local_app, lender_with):
    mira, lender = local_app, lender_with("docker")
    try:
        assert "tombolo evict" in lender.node.attempt("partner", "suspend", mira.name).stderr
        eventually(lambda: mira.attempt("exec", "app", "--", "true").returncode)
        assert "as soon as its provider" in mira.attempt("delete", "app", "--delete-data", "--wait").stderr
        assert mira.name in lender("ps", "--disk")
    finally:
        lender("partner", "resume", mira.name)


def test_revoking_a_token_ends_its_command(app):
    token = app("token", "create", "guest", "--scope", "operate")
    command = [app.program, "exec", "app", "--", "sh", "-c", "sleep 7777 & echo started; wait"]
    environment = app.environment | {"TOMBOLO_TOKEN": token}
    with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as client:
        assert client.stdout.readline() == b"started\n"
        app("token", "revoke", "guest")
        client.wait(PATIENCE)
    eventually(lambda: "7777" not in app.sh("main", "cat /proc/[0-9]*/cmdline; true"))
