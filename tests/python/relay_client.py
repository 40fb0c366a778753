"""Runs a command with the published framework library pymesos, unmodified, on the master at the first argument.

It knows nothing of logins or TLS, and prints each state of its task.
"""

import sys

import pymesos


class Scheduler(pymesos.Scheduler):
    def resourceOffers(self, driver, offers):
        driver.suppressOffers()
        task = {
            "name": "pymesos",
            "task_id": {"value": "pymesos"},
            "agent_id": offers[0]["agent_id"],
            "command": {"value": "true"},
            "resources": [
                {"name": name, "type": "SCALAR", "scalar": {"value": value}}
                for name, value in (("cpus", 0.1), ("mem", 32))
            ],
        }
        driver.launchTasks(offers[0]["id"], [task])

    def statusUpdate(self, driver, status):
        print(status["state"], flush=True)


pymesos.MesosSchedulerDriver(Scheduler(), {"name": "pymesos", "user": "nobody"}, sys.argv[1]).run()
