#!/usr/bin/env python3
"""Installs WordPress, writes a post and uploads a file: `author.py URL`. Prints the file's address."""
import sys
from urllib.parse import urlencode
from urllib.request import urlopen
from xmlrpc.client import ServerProxy

url = sys.argv[1]
form = {"weblog_title": "Harbour news", "user_name": "ann", "admin_email": "ann@example.com",
        "admin_password": "secret", "admin_password2": "secret"}
page = urlopen(f"{url}/wp-admin/install.php?step=2", urlencode(form).encode()).read().decode()
assert "Success!" in page, page
wordpress, login = ServerProxy(f"{url}/xmlrpc.php").wp, (1, "ann", "secret")
wordpress.newPost(*login, {"post_title": "The ferry is late", "post_status": "publish"})
print(wordpress.uploadFile(*login, {"name": "timetable.txt", "type": "text/plain", "bits": b"noon"})["url"])
