"""Runs a program many times with HyperQueue, and prints the seconds and the processor time that this took.

Usage: hyperqueue_batch.py PROGRAM COMMANDS AT_ONCE. The files are created in the current folder.
"""

import os
import sys
import time
from pathlib import Path

from hyperqueue import Client, Job, LocalCluster
from hyperqueue.cluster import WorkerConfig

# The worker forks this process for each command. One large job would make it large, and that slow.
JOB_SIZE = 2000


def run(client: Client, program: str, commands: int) -> None:
    """Runs commands to their ends, with the next job always waiting. Raises if one fails."""
    jobs = []
    for first in range(0, commands, JOB_SIZE):
        job = Job()
        for number in range(first, min(first + JOB_SIZE, commands)):
            job.program([program], stdout=f"{number}.stdout", stderr=f"{number}.stderr")
        jobs.append(client.submit(job))
        if len(jobs) > 1:
            client.wait_for_jobs(jobs[:1])
            client.forget(jobs.pop(0))
    client.wait_for_jobs(jobs)


def processor_seconds() -> float:
    """Returns the processor time of this process, which has the server and the worker, and of the commands."""
    return sum(os.times()[:4])


def main(program: str, commands: int, at_once: int) -> None:
    """Starts a server with one worker, and times the commands."""
    with LocalCluster(str(Path.cwd()), WorkerConfig(cores=at_once)) as cluster:
        client = cluster.client()
        run(client, program, 1)  # Waits for the worker.
        started, used_before = time.time(), processor_seconds()
        run(client, program, commands)
        used = processor_seconds() - used_before
    # The client learns of the end up to a second late, so the start of the last command counts.
    print(max(file.stat().st_mtime for file in Path.cwd().glob("*.stdout")) - started, used)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]))
