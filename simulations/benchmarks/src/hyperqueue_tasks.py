"""Runs COMMAND… COUNT times with HyperQueue on two cores, and prints the seconds. {#} stands for a task's number."""

import sys
import time

from hyperqueue import Job, LocalCluster  # type: ignore[import-not-found]
from hyperqueue.cluster import WorkerConfig  # type: ignore[import-not-found]


def interrupt_sleep(jobs: dict[int, dict[str, int]]) -> None:
    """HyperQueue only looks once a second, which would add to its time."""
    if not all(job["completed"] for job in jobs.values()):
        raise InterruptedError


count, *command = sys.argv[1:]
with LocalCluster(worker_config=WorkerConfig(cores=2)) as cluster:
    client, job, start = cluster.client(), Job(), time.perf_counter()
    for task in range(int(count)):
        job.program([word.replace("{#}", str(task)) for word in command], stdout=None, stderr=None)
    submitted, failures = client.submit(job), None
    while failures is None:
        try:
            failures = client.connection.wait_for_jobs([submitted.id], interrupt_sleep)
        except InterruptedError:
            time.sleep(0.02)
    seconds = time.perf_counter() - start
if failures:
    sys.exit("a task has failed")
print(seconds)
