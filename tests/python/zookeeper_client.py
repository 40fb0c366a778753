"""Runs commands with the published framework library pymesos, unmodified, on the leader of the
cluster at the first argument, a zk:// URL. Reads the leader's address with kazoo, too, in the way
of mesos-go.

Prints `leader ADDRESS`, or `leader none`, at first. The further arguments name commands. It runs one
with each leader, prints `finished NAME`, and makes no further call: pymesos gives up if a master that is
about to end refuses one.
"""
import json
import sys

import pymesos
from kazoo.client import KazooClient

url, *names = sys.argv[1:]


def leader():
    client = KazooClient(url[len("zk://"):])
    client.start()
    masters = [name for name in client.get_children("") if name.startswith("json.info_")]
    if not masters:
        return "none"
    data, _ = client.get("/" + min(masters))
    client.stop()
    info = json.loads(data)
    address = info["address"]
    assert info["pid"] == "master@%s:%d" % (address["ip"], address["port"]), info
    return info["pid"].split("@")[1]


class Scheduler(pymesos.Scheduler):
    def resourceOffers(self, driver, offers):
        driver.suppressOffers()
        driver.launchTasks(offers[0]["id"], [task(names.pop(0), offers[0])])

    def statusUpdate(self, driver, status):
        driver.acknowledgeStatusUpdate(status)
        if status["state"] == "TASK_FINISHED":
            print("finished", status["task_id"]["value"], flush=True)


def task(name, offer):
    return {
        "name": name,
        "task_id": {"value": name},
        "agent_id": offer["agent_id"],
        "command": {"value": "true", "shell": True},
        "resources": [
            {"name": kind, "type": "SCALAR", "scalar": {"value": value}}
            for kind, value in (("cpus", 0.1), ("mem", 32))
        ],
    }


print("leader", leader(), flush=True)
framework = {"name": "pymesos", "user": "root"}
driver = pymesos.MesosSchedulerDriver(
    Scheduler(), framework, url, implicit_acknowledgements=False, principal="pymesos", secret="secret"
)
driver.run()
