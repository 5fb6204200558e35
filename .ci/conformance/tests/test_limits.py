"""A borrower gets no more than its loan and its contracts allow."""

import re
from contextlib import suppress

import pytest
from lab.commands import Failed, eventually
from lab.nodes import WAIT


@pytest.mark.parametrize(("option", "small", "large"), [("--cpu", "500m", "1"), ("--storage", "1Gi", "3Gi")])
def test_a_service_waits_until_the_loan_is_large_enough(borrow, lender, option, small, large):
    mira = borrow(lender, terms=(option, small))
    mira.submit("{services: {main: {image: @tools, cpus: 1, volumes: [data:/data]}}, volumes: {data: }}", wait=False)
    eventually(lambda: "in the queue" in mira("intents", "show", "app"))
    assert not lender.guests()
    lender("lend", "--to", mira.name, option, large)
    eventually(lambda: mira.sh("main", "echo running"))


def test_a_service_that_exceeds_its_disk_limit_is_stopped(mira):
    mira.submit("services: {main: {image: @tools, x-tombolo: {disk: 300Mi}}}")
    mira.attempt("exec", "app", "--", "dd", "if=/dev/zero", "of=/srv/large", "bs=1M", "count=400")
    eventually(lambda: any(it in mira("intents", "show", "app") for it in ("disk", "storage")))


def test_a_service_may_use_its_disk_allowance(mira):
    mira.submit("services: {main: {image: @tools, cpus: 1, x-tombolo: {disk: 1Gi}}}")
    with (mira.folder / "large").open("wb") as file:
        file.truncate(300 << 20)
    mira("cp", "large", "app:/srv")
    assert mira.sh("main", "stat -c %s /srv/large") == str(300 << 20)


def test_a_job_that_exceeds_its_disk_limit_fails(mira):
    result = mira.job("--disk", "64Mi", "--out", "results", "--", "dd if=/dev/zero of=large bs=1M count=400 && idle")
    assert result.returncode and ("disk" in result.stderr or "No space left" in result.stderr), result.stderr


def test_a_job_that_exceeds_its_memory_fails(mira):
    result = mira.job("--out", "results", "--", "python3", "-c", "b'!' * 2**30")
    assert result.returncode == 137 and "memory" in result.stderr, result.stderr


def open_files(limits):
    """Returns the soft and the hard limit of open files in the text of a file `/proc/PID/limits`."""
    return [int(amount) for amount in re.findall(r"Max open files +(\d+) +(\d+)", limits)[0]]


def test_services_and_jobs_may_open_many_files(mira):
    mira.submit("services: {main: {image: @tools}}")
    assert open_files(mira.sh("main", "cat /proc/1/limits"))[0] > 1024
    mira("delete", "app")
    assert open_files(mira.job("--", "cat", "/proc/self/limits").stdout)[0] > 1024


@pytest.mark.differs("kubernetes", "It has the limits of the cluster's machines.", "A pod has no setting for them.")
def test_a_service_sets_its_ulimits(mira):
    """A compose service gets its `ulimits`, up to the engine's hard limits."""
    mira.submit("""
        services:
          usual: {image: @tools}
          modest: {image: @tools, ulimits: {nofile: {soft: 2000, hard: 3000}, stack: 4194304}}
          greedy: {image: @tools, ulimits: {nofile: -1}}
    """)
    assert open_files(mira.sh("modest", "cat /proc/1/limits")) == [2000, 3000]
    assert mira.sh("modest", "ulimit -s") == "4096"
    _, most = open_files(mira.sh("usual", "cat /proc/1/limits"))
    assert open_files(mira.sh("greedy", "cat /proc/1/limits")) == [most, most]
    assert f"the ulimit 'nofile' is {most}" in mira("logs", "app", "greedy")
    mira.sh("modest", "echo kept >/note")
    mira("stop", "app")
    mira("start", "app", *WAIT)
    assert open_files(mira.sh("modest", "cat /note /proc/1/limits")) == [2000, 3000]


def quota(borrower, service):
    """Returns the cores that the kernel grants a service."""
    files = "cpu.max cpu/cpu.cfs_quota_us cpu/cpu.cfs_period_us"
    time, period = borrower.sh(service, f"cd /sys/fs/cgroup; cat {files} 2>/dev/null; true").split()
    return int(time) / int(period)


@pytest.mark.differs(
    "kubernetes",
    "It is limited to the CPU that it has reserved.",
    "A ResourceQuota only caps a borrower if each container has a fixed limit.",
)
def test_a_busy_service_gets_the_rest_of_the_loan(borrow, lender):
    """A service without a CPU limit can use the spare cores of its loan."""
    mira = borrow(lender, terms=("--cpu", "1500m"))
    mira.submit("services: {one: {image: @tools}, two: {image: @tools}, fixed: {image: @tools, cpus: 0.5}}")
    with suppress(Failed):
        eventually(lambda: quota(mira, "one") == quota(mira, "two") == 0.5, patience=30)
    assert quota(mira, "one") > 0.25
    mira.sh("one", "yes >/dev/null 2>&1 &")
    eventually(lambda: quota(mira, "one") == 0.7)
    assert quota(mira, "two") == 0.3 and quota(mira, "fixed") == 0.5
    lender("lend", "--to", mira.name, "--cpu", "1200m")
    eventually(lambda: quota(mira, "one") == 0.4)
