"""What a volume starts with, and what its data survives."""

import os
import random
import tarfile

import pytest
from lab.commands import Failed, eventually, run
from lab.nodes import WAIT

NOTES = """
    services: {main: {image: @tools, volumes: [data:/data]}}
    volumes: {data: {x-tombolo: {size: 64Mi}}}
"""
HOME = "{services: {main: {image: @dev, volumes: [home:/home/dev]}}, volumes: {home: }}"
DATABASE = """
    services: {db: {image: @postgres, cpus: 1, volumes: [data:/var/lib/postgresql/data]}}
    volumes: {data: }
"""
CLAIM = """
    apiVersion: v1
    kind: PersistentVolumeClaim
    metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}
    ---
    apiVersion: %s
    kind: %s
    metadata: {name: main}
    spec:
      selector: {matchLabels: {app: main}}
      template:
        metadata: {labels: {app: main}}
        spec:
          restartPolicy: %s
          containers: [{name: main, image: @tools, command: %s, volumeMounts: [{name: data, mountPath: /data}]}]
          volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
"""
DEPLOYMENT = CLAIM % ("apps/v1", "Deployment", "Always", "[idle]")
JOB = CLAIM % ("batch/v1", "Job", "Never", "[sh, -c, 'echo result >/data/note']")


def with_note(mira, text):
    mira.submit(text)
    mira.sh("main", "echo kept >/data/note")


def note(mira):
    return eventually(lambda: mira.sh("main", "cat /data/note 2>&1; true"))


def sql(mira, query):
    eventually(lambda: mira.sh("db", "pg_isready -h 127.0.0.1"))
    return mira("exec", "app", "db", "--", "psql", "-Atc", query)


def test_a_claim_survives_delete_and_restore(mira):
    with_note(mira, DEPLOYMENT)
    mira("delete", "app", *WAIT)
    mira("intents", "restore", "app")
    assert note(mira) == "kept"


def test_a_claim_survives_the_loss_of_its_container(mira, lender):
    with_note(mira, DEPLOYMENT)
    before = mira.process("main")
    lender.kill_guests()
    eventually(lambda: mira.process("main") != before)
    assert note(mira) == "kept"


def test_the_claim_of_a_job_stays_when_it_has_succeeded(mira):
    mira.submit(JOB, wait=False)
    mira("wait", "app")
    mira("volume", "export", "app/data", "data.tar")
    with tarfile.open(mira.folder / "data.tar") as archive:
        assert [archive.extractfile(it).read() for it in archive if it.name.endswith("note")] == [b"result\n"]


def test_a_database_survives_stop_and_start(mira):
    mira.submit(DATABASE)
    # PostgreSQL empties an unlogged table unless it has shut down cleanly.
    sql(mira, "CREATE UNLOGGED TABLE orders AS SELECT 7")
    mira("stop", "app")
    assert mira.attempt("exec", "app", "--", "true").returncode == 125
    mira("start", "app", *WAIT)
    assert sql(mira, "TABLE orders") == "7"


def test_a_volume_survives_an_update(mira):
    with_note(mira, NOTES)
    mira.submit(NOTES.replace("[data:/data]", "[added:/added, data:/data]").replace("{data:", "{added: {}, data:"))
    eventually(lambda: mira.sh("main", "ls -d /added"))
    assert note(mira) == "kept"


def test_the_volume_of_an_image_survives_a_restart(mira):
    mira.submit("services: {cache: {image: @redis}}")
    eventually(lambda: mira.sh("cache", "redis-cli set fruit pear && redis-cli save"))
    mira.restart("cache")
    assert eventually(lambda: mira.sh("cache", "redis-cli --no-raw get fruit")) == '"pear"'


def test_a_new_volume_has_the_files_of_the_image(mira):
    mira.submit(HOME)
    assert mira.sh("main", "cat notes; stat -c %U notes; ls") == "from the image\ndev\nnotes"


@pytest.mark.differs(
    "podman",
    "The folder belongs to root. The files in it keep their owners.",
    "Podman takes the owner from the image of the first container to mount a volume, and a Tombolo helper is first.",
)
def test_a_new_volume_has_the_owner_of_the_image_s_folder(mira):
    """A new volume has the same owner as the image's folder at which it is mounted."""
    mira.submit(HOME)
    assert mira.sh("main", "stat -c %U /home/dev") == "dev"


def test_a_deleted_file_of_the_image_does_not_return(mira):
    mira.submit(HOME)
    mira.sh("main", "mv notes renamed")
    mira.restart("main")
    assert mira.sh("main", "ls") == "renamed"


def test_a_submitted_folder_is_a_writable_copy(mira):
    mira.write("site/pages/first", "mine\n")
    mira.submit("services: {main: {image: @tools, volumes: [./site:/www]}}")
    mira.sh("main", "echo added >>/www/pages/first")
    mira.restart("main")
    assert mira.sh("main", "cat /www/pages/first") == "mine\nadded"


def test_a_writable_copy_keeps_its_owner_and_its_permissions(mira):
    mira.write("site/keys/id", "mine\n")
    for path, mode in [("site", 0o750), ("site/keys", 0o700), ("site/keys/id", 0o600)]:
        (mira.folder / path).chmod(mode)
        os.chown(mira.folder / path, 1000, 100)
    mira.submit("services: {main: {image: @tools, volumes: [./site:/www]}}")
    mira.restart("main")
    seen = mira.sh("main", "stat -c %a:%u:%g /www /www/keys /www/keys/id; ls -A /www")
    assert seen.split() == ["750:1000:100", "700:1000:100", "600:1000:100", "keys"]


def test_a_new_workload_gets_the_hidden_files_of_the_last_one(mira):
    text = "services: {main: {image: @tools, volumes: [./data:/data]}}"
    mira.submit(text)
    mira.sh("main", "cd /data; mkdir .storage; echo key >.env; echo owner >.storage/auth")
    mira("delete", "app", "--wait")
    assert not (mira.folder / "data/.env").exists()
    mira.submit(text)
    assert mira.sh("main", "cat /data/.env /data/.storage/auth") == "key\nowner"


@pytest.mark.parametrize("ephemeral", ["false", "true"])
def test_a_read_only_folder_has_plain_files(mira, ephemeral):
    mira.write("sql/old/1.sql", "")
    mira.submit(
        f"services: {{main: {{image: @tools, volumes: [./sql:/sql:ro]}}}}\nx-tombolo: {{ephemeral: {ephemeral}}}"
    )
    assert mira.sh("main", "find /sql ! -type d") == "/sql/old/1.sql"


def test_a_submitted_file_is_a_writable_copy(mira):
    mira.write("settings", "mine\n")
    mira.submit("services: {main: {image: @tools, volumes: [./settings:/etc/settings]}}")
    mira.sh("main", "echo added >>/etc/settings")
    mira.restart("main")
    assert mira.sh("main", "cat /etc/settings") == "mine\nadded"


def test_services_share_a_volume(mira):
    with_note(mira, NOTES.replace("{main:", "{other: {image: @tools, volumes: [data:/shared]}, main:"))
    assert mira.sh("other", "cat /shared/note") == "kept"


def test_a_resized_volume_holds_more(mira):
    with_note(mira, NOTES)
    before = mira.process("main")
    mira("volume", "resize", "app/data", "256Mi")
    eventually(lambda: mira.process("main") != before)
    eventually(lambda: mira.sh("main", "dd if=/dev/zero of=/data/large bs=1M count=100 && echo written"))
    assert mira.json("volume", "list")[0]["sizeBytes"] == 256 << 20
    assert note(mira) == "kept"


def test_the_list_shows_what_a_shrunk_volume_can_hold(mira, lender):
    with_note(mira, NOTES.replace("64Mi", "256Mi"))
    before = mira.process("main")
    mira("volume", "resize", "app/data", "64Mi")
    eventually(lambda: mira.process("main") != before)
    assert (" 256" if lender.name == "kubernetes" else " 64") + ".0 MiB" in mira("volume", "list")


def test_the_list_shows_what_a_stopped_service_has_left(mira):
    with_note(mira, NOTES)
    mira.sh("main", "dd if=/dev/zero of=/data/large bs=1M count=20")
    mira("stop", "app")
    eventually(lambda: mira.json("volume", "list")[0]["usedBytes"] >= 20 << 20)


def test_the_list_shows_how_full_a_volume_is(mira):
    mira.submit(NOTES)
    mira.sh("main", "dd if=/dev/zero of=/data/large bs=1M count=20")
    used = eventually(lambda: (it := mira.json("volume", "list")[0].get("usedBytes") or 0) >= 20 << 20 and it)
    assert used < 30 << 20


def test_an_export_of_a_running_database_can_be_imported(mira):
    mira.submit(DATABASE)
    sql(mira, "CREATE TABLE orders AS SELECT generate_series(1, 1000)")
    mira("volume", "export", "app/data", "data.tar")
    sql(mira, "DROP TABLE orders")
    mira("stop", "app")
    mira("volume", "import", "app/data", "data.tar", "--replace")
    mira("start", "app", *WAIT)
    assert sql(mira, "SELECT count(*) FROM orders") == "1000"


def import_file(mira, mebibytes, *options):
    """Replaces the files of a stopped service's volume with one of this size, and checks what the service then sees."""
    mira.write("files/new", "")
    (mira.folder / "files/new").write_bytes(random.Random(1).randbytes(mebibytes << 20))
    mira("volume", "import", "app/data", "files", "--replace", *options)
    eventually(lambda: mira.json("volume", "list")[0]["usedBytes"] >> 20 == mebibytes)
    mira("start", "app", *WAIT)
    assert mira.sh("main", "cd /data; md5sum *") == run("md5sum", "new", cwd=mira.folder / "files")


def test_an_import_replaces_the_files_of_a_volume_that_is_more_than_half_full(mira, lender):
    mira.submit(NOTES)
    mira.sh("main", "dd if=/dev/urandom of=/data/old bs=1M count=36")
    mira("stop", "app")
    if lender.name != "kubernetes":
        import_file(mira, 35)
        return
    # A claim has no room beyond its size.
    with pytest.raises(Failed, match="unchanged. Add --in-place"):
        import_file(mira, 35)
    import_file(mira, 35, "--in-place")


def test_a_stopped_volume_can_be_resized_for_an_import(mira):
    with_note(mira, NOTES)
    mira("stop", "app")
    mira("volume", "resize", "app/data", "256Mi")
    import_file(mira, 70)


def test_the_group_of_a_pod_can_write_right_after_an_import(mira):
    security = "securityContext: {runAsUser: 1000, fsGroup: 2000}"
    with_note(mira, DEPLOYMENT.replace("restartPolicy: Always", security))
    mira("stop", "app")
    mira.write("files/new", "")
    mira("volume", "import", "app/data", "files", "--replace")
    mira("start", "app", *WAIT)
    assert mira.sh("main", "touch /data/more; ls /data").split() == ["more", "new"]


def test_cp_reads_the_volume_of_a_stopped_service(mira):
    with_note(mira, NOTES)
    mira("stop", "app")
    mira("cp", "app:/data/note", "note")
    assert mira.read("note") == "kept"


@pytest.mark.parametrize("text", [NOTES, DEPLOYMENT], ids=["compose", "manifest"])
def test_an_upload_that_does_not_fit_leaves_a_whole_file(mira, text):
    mira.submit(text)
    mira.write("note", "kept\n")
    mira("cp", "note", "app:/data/note")
    (mira.folder / "large").write_bytes(random.Random(1).randbytes(70 << 20))
    # An engine accepts more than the volume's size, and a cluster doesn't.
    is_copied = mira.attempt("cp", "large", "app:/data/note").returncode == 0
    assert int(mira.sh("main", "stat -c %s /data/note")) == (70 << 20 if is_copied else len("kept\n"))
    eventually(lambda: ".tombolo" not in mira.sh("main", "ls -a /data"))


def test_a_deleted_volume_starts_empty(mira):
    with_note(mira, NOTES)
    mira("stop", "app")
    mira("volume", "delete", "app/data")
    mira("start", "app", *WAIT)
    assert mira.sh("main", "ls /data") == ""
