"""Runs /bin/true many times with HyperQueue, and prints the seconds that this took.

Usage: hyperqueue_batch.py COMMANDS AT_ONCE. The files are created in the current folder.
"""

import sys
import time
from pathlib import Path

from hyperqueue import Client, Job, LocalCluster
from hyperqueue.cluster import WorkerConfig


def run(client: Client, commands: int) -> None:
    """Runs one job to its end. Raises an exception if a command fails."""
    job = Job()
    for _ in range(commands):
        job.program(["/bin/true"])
    client.wait_for_jobs([client.submit(job)])


def main(commands: int, at_once: int) -> None:
    """Starts a server with one worker, and times one job."""
    with LocalCluster(str(Path.cwd()), WorkerConfig(cores=at_once)) as cluster:
        client = cluster.client()
        run(client, 1)  # Waits for the worker.
        started = time.time()
        run(client, commands)
    # The client learns of the end up to a second late, so the start of the last command counts.
    print(max(file.stat().st_mtime for file in Path.cwd().glob("*.stdout")) - started)


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))
