"""Usage: schema.py MESOS PAGE...: validates the pages' definitions with the output of `mesos schema`."""

import json
import re
import subprocess
import sys

import jsonschema
import yaml

MISTAKES = [
    "image: a",
    "{service: a, replicas: 2}",
    "{service: a, cpus: 500m}",
    "{service: a, ports: ['80:8080']}",
    "{service: a, env: [A=b]}",
    "{service: a, rollout: {max_over: 25%}}",
    "{service: a, volumes: [{size: 1}]}",
    "{service: a, schedule: '@daily'}",
    "[{job: a, instances: 2}]",
]

mesos, *pages = sys.argv[1:]
schema = json.loads(subprocess.check_output([mesos, "schema"]))
jsonschema.Draft7Validator.check_schema(schema)
validator = jsonschema.Draft7Validator(schema)

failures = [f"valid: {it}" for it in MISTAKES if validator.is_valid(yaml.safe_load(it))]
count = 0
for page in pages:
    with open(page, encoding="utf-8") as file:
        blocks = re.findall(r"^```yaml\n(.*?)^```", file.read(), re.MULTILINE | re.DOTALL)
    for block in blocks:
        if not re.search(r"^(- )?(service|job): ", block, re.MULTILINE):
            continue
        # An anchor may serve several documents, which PyYAML allows only for the items of a list.
        documents = re.split(r"^---\n", block, flags=re.MULTILINE)
        items = "".join("-\n" + re.sub(r"(?m)^(?=.)", "  ", it) for it in documents)
        for document in yaml.safe_load(items):
            count += 1
            failures += [f"{page}: {it.json_path}: {it.message}" for it in validator.iter_errors(document)]
if count < 5:
    failures.append(f"the pages have only {count} definitions")
sys.exit("\n".join(failures) or None)
