"""Python 3: a framework that keeps a database as Marathon keeps an app with a volume: `resident.py MASTER HOST`.

It labels its reservations, and launches whenever the volume is offered, unless the file `suspended` exists. Once it hears
that the volume's agent is gone, it makes a new volume.
"""
import http.client
import json
import os
import sys
import time
import urllib.request
import uuid

URL, HOST = f"http://{sys.argv[1]}/master/api/v1/scheduler", sys.argv[2]
ROLE = "marathon"
framework = {"user": "root", "name": "marathon", "role": ROLE, "checkpoint": True, "failover_timeout": 3600,
             "capabilities": [{"type": "PARTITION_AWARE"}]}
headers = {"Content-Type": "application/json", "Accept": "application/json"}
volume_id = None


def post(kind, body):
    call = {"type": kind, kind.lower(): body, **({"framework_id": framework["id"]} if "id" in framework else {})}
    return urllib.request.urlopen(urllib.request.Request(URL, json.dumps(call).encode(), headers))


def reserved(name, amount):
    labels = {"marathon_framework_id": framework["id"]["value"], "marathon_task_id": "db.instance"}
    reservation = {"labels": {"labels": [{"key": key, "value": value} for key, value in labels.items()]}}
    return {"name": name, "type": "SCALAR", "scalar": {"value": amount}, "role": ROLE, "reservation": reservation}


def operations_for(offer):
    global volume_id
    if offer["hostname"] != HOST or os.path.exists("suspended"):
        return []
    is_new = volume_id is None
    volume_id = volume_id or f"db#data#{uuid.uuid4()}"
    disk, others = reserved("disk", 100), [reserved("cpus", 1.5), reserved("mem", 64)]
    volume = {**disk, "disk": {"persistence": {"id": volume_id}, "volume": {"container_path": "data", "mode": "RW"}}}
    if is_new:
        return [{"type": "RESERVE", "reserve": {"resources": [disk, *others]}},
                {"type": "CREATE", "create": {"volumes": [volume]}}]
    if volume_id not in json.dumps(offer):
        return []
    task = {"name": "db", "task_id": {"value": f"db.{uuid.uuid4()}"}, "agent_id": offer["agent_id"],
            "resources": [volume, *others], "command": {"value": "exec python3 /usr/local/bin/db marathon"}}
    return [{"type": "LAUNCH", "launch": {"task_infos": [task]}}]


def follow():
    global volume_id
    headers.pop("Mesos-Stream-Id", None)
    stream = post("SUBSCRIBE", {"framework_info": framework})
    headers["Mesos-Stream-Id"] = stream.headers["Mesos-Stream-Id"]
    while length := stream.readline():
        event = json.loads(stream.read(int(length)))
        if event["type"] == "SUBSCRIBED":
            framework["id"] = event["subscribed"]["framework_id"]
        for offer in event.get("offers", {}).get("offers", []):
            post("ACCEPT", {"offer_ids": [offer["id"]], "operations": operations_for(offer), "filters": {"refuse_seconds": 3}})
        status = event.get("update", {}).get("status", {})
        if status.get("state") == "TASK_GONE_BY_OPERATOR":
            volume_id = None
        if "uuid" in status:
            post("ACKNOWLEDGE", {key: status[key] for key in ("agent_id", "task_id", "uuid")})


while True:
    try:
        follow()
    except (OSError, http.client.HTTPException) as error:
        print(error, flush=True)
    time.sleep(1)
