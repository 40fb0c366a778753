job: century
command: "true"
schedule: R/2026-01-01T00:00:00Z/P36500D
---
job: once
command: "true"
schedule: R1/2026-01-01T00:00:00Z/P1D
---
job: future
command: "true"
schedule: R/2126-01-01T03:00:00Z/P1D
---
job: paused
command: "true"
schedule: "* * * * *"
timezone: Europe/Berlin
disabled: true
---
job: broken
command: exit 3
retries: 1
retry_delay: 1
---
job: import
command: until [ -e finish ]; do sleep 0.2; done
---
job: report
command: "true"
after: [century, import]
