service: shop/web
command: echo $TOKEN > index.html; exec busybox httpd -f -p $PORT0
instances: 2
health: /
env:
  TOKEN: {secret: shop/token}
---
service: shop/cache
command: exec busybox httpd -f -p $PORT_DATA
ports: [data]
health: {port: data}
---
service: shop/worker
command: touch alive; exec sleep 1000000
ports: []
health: {command: test -e alive}
after: [shop/db]
---
service: shop/db
command: echo $MESOS_TASK_ID >> data/history; exec busybox httpd -f -p $PORT0 -h data
instances: 1
volumes: [{path: data, size: 10}]
health: /history
---
service: node
command: exec sleep 1000000
instances: per-agent
ports: []
