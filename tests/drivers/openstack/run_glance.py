"""Glance's API, with SQLite and the file and Cinder stores."""

import os
from pathlib import Path

import eventlet.wsgi
from glance.common import wsgi_app
from glance.db.sqlalchemy import api, models

DIR, FETCHED = Path(os.environ["TEST_DIR"]), os.environ["TEST_FETCHED"]
CONFIG = f"""
[DEFAULT]
show_multiple_locations = true
node_staging_uri = file://{DIR}/staging
[database]
connection = sqlite:///{DIR}/glance.sqlite
[glance_store]
stores = file,cinder
filesystem_store_datadir = {DIR}/images
cinder_endpoint_template = http://127.0.0.1:8776/v3
"""
PROJECT = "a" * 32
# What Keystone's middleware would add.
IDENTITY = {"HTTP_X_IDENTITY_STATUS": "Confirmed", "HTTP_X_USER_ID": "admin", "HTTP_X_PROJECT_ID": PROJECT,
            "HTTP_X_ROLES": "admin,member,reader", "HTTP_X_SERVICE_CATALOG": "[]", "HTTP_X_AUTH_TOKEN": f"admin:{PROJECT}"}

paste = Path(FETCHED, "usr/share/glance-common/glance-api-paste.ini").read_text()
(DIR / "glance-paste.ini").write_text(paste.replace(" unauthenticated-context ", " context "))
(DIR / "glance-api-paste.ini").touch()
(DIR / "glance-api.conf").write_text(f"{CONFIG}[paste_deploy]\nflavor =\nconfig_file = {DIR}/glance-paste.ini\n")
os.environ["OS_GLANCE_CONFIG_DIR"] = str(DIR)
application = wsgi_app.init_app()
models.register_models(api.get_engine())
eventlet.wsgi.server(eventlet.listen(("127.0.0.1", 9292)), application, environ=IDENTITY)
