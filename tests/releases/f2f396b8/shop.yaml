service: shop/db
command: echo db-${{ release }} > index.html; exec busybox httpd -f -p $PORT0
health: {path: /, interval: 500ms}
rollout: {handover: 0}
---
service: shop/web
command: echo web-${{ release }} > index.html; exec busybox httpd -f -p $PORT0
instances: 2
uses: [db]
ports: [{name: http, publish: 30880}]
health: {path: /, interval: 500ms}
rollout: {canary: 1, handover: 0}
---
service: shop/front
command: echo front-${{ release }} > index.html; exec busybox httpd -f -p $PORT0
after: [web]
ports: [{publish: 30881}]
health: {path: /, interval: 500ms}
rollout: {handover: 0}
