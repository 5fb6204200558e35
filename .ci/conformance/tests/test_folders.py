"""Large folders and files that workloads mount, and the data sets of lenders."""

import hashlib
import os

import pytest
from lab.commands import Failed, eventually, output_of

CHECKSUM = "cd /data && find . -type f ! -name '.*' | sort | xargs cat | md5sum | cut -c1-32"


def fill(folder, count=1500):
    """Creates more files than a pod can take along, and returns their checksum."""
    (folder / "empty").mkdir(parents=True)
    for number in range(count):
        (folder / f"{number:04}").write_text(f"picture {number}\n")
    (folder / "large").write_bytes(os.urandom(17 << 20))
    (folder / "link").symlink_to("0007")
    (folder / "run").write_text("#!/bin/sh\necho ran\n")
    (folder / "run").chmod(0o700)
    files = sorted(it for it in folder.iterdir() if it.is_file() and not it.is_symlink())
    return hashlib.md5(b"".join(it.read_bytes() for it in files)).hexdigest()


def test_a_job_reads_a_mounted_folder_as_any_user_and_cannot_change_it(mira, lender):
    checksum = fill(mira.folder / "images")
    script = f"{CHECKSUM}; cat /data/link; /data/run; ls -d /data/empty; touch /data/new || echo refused"
    seen = output_of(mira.job("--rm", "--mount", "/data=./images", "--", script, image="dev"))
    assert seen.splitlines() == [checksum, "picture 7", "ran", "/data/empty", "refused"]

    assert mira.name in lender("library", "folders")
    lender("lend", "--stop", "--to", mira.name, "--delete-data")
    eventually(lambda: mira.name not in lender("library", "folders"))


@pytest.mark.servers
def test_large_mounts_of_a_compose_file_are_read_only_or_private_copies(mira, lender):
    checksum = fill(mira.folder / "src")
    for name in ["dump.sql", "app.db"]:
        (mira.folder / name).write_bytes(b"x" * (12 << 20))
    text = """
        services:
          web:
            image: "@dev"
            restart: always
            mem_limit: 256m
            volumes: ["./src:/data", "./dump.sql:/dump.sql:ro", "./app.db:/app.db"]
            x-tombolo: { size: 200Mi }
    """
    mira.submit(text)
    assert mira.sh("web", f"{CHECKSUM}; cat /data/link; wc -c </dump.sql").split("\n") == [
        checksum,
        "picture 7",
        str(12 << 20),
    ]
    assert mira.sh("web", "echo y >>/dump.sql || echo refused") == "refused"
    mira.sh("web", "echo theirs >/data/0001 && echo theirs >>/app.db")

    # The user's edits arrive, and the container's own stay.
    mira.write("src/0002", "ours\n")
    mira.submit(text)
    eventually(lambda: mira.sh("web", "cat /data/0002") == "ours")
    assert mira.sh("web", "cat /data/0001; tail -c 7 /app.db").split() == ["theirs", "theirs"]
    assert mira.read("src/0001") == "picture 1"

    mira("delete", "app", "--delete-data", "--wait")
    eventually(lambda: mira.name not in lender("library", "folders"))


@pytest.mark.differs(
    "kubernetes", "`lend --data` is refused.", "The Pod Security level `baseline` forbids mounting a machine's folders."
)
def test_a_lender_can_offer_a_folder_as_a_data_set(borrow, lender, site):
    """A lender can offer a folder of its own with `lend --data`."""
    folder = site.folder / f"data-of-{lender.name}"
    checksum = fill(folder, 3)
    (folder / "run").chmod(0o755)
    (site.folder / "secret").write_text("private")
    (folder / "outside").symlink_to(site.folder / "secret")
    try:
        mira = borrow(lender, terms=("--data", f"pictures={folder}"))
    except Failed as refusal:
        raise AssertionError("the lender refuses the data set") from refusal
    script = f"{CHECKSUM}; cat /data/outside || echo missing; touch /data/new || echo refused"
    seen = output_of(mira.job("--mount", "/data=data:pictures", "--", script))
    assert seen.split() == [checksum, "missing", "refused"]
    assert mira.name not in lender("library", "folders")
