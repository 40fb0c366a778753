service: chain/first
command: touch ready; exec busybox httpd -f -p $PORT0
ready: /ready
env: {RELEASE: two}
---
service: chain/second
command: test $RELEASE = two || touch ready; exec busybox httpd -f -p $PORT0
ready: /ready
env: {RELEASE: two}
after: [chain/first]
---
service: chain/third
command: echo $TOKEN > index.html; exec busybox httpd -f -p $PORT0
health: /
env: {RELEASE: two, TOKEN: {secret: shop/token}}
after: [chain/second]
