"""The calls of Cinder's volume manager to a release's driver, with Cinder's own objects and database."""

from cinder import objects

objects.register_all()

from cinder import context, coordination, db  # noqa: E402
from cinder.common.config import CONF  # noqa: E402
from cinder.db import migration  # noqa: E402
from cinder.volume import configuration, driver  # noqa: E402
from skerry_cinder.driver import SkerryDriver  # noqa: E402

from volumes import DIR, Disk, run_rounds  # noqa: E402

CONNECTOR = {"host": "a", "ip": "127.0.0.1", "nqn": "nqn.2000-01.com.example:a"}
CONFIG = f"""
[DEFAULT]
state_path = {DIR}
[database]
connection = sqlite:///{DIR}/cinder.sqlite
sqlite_synchronous = false
[oslo_concurrency]
lock_path = {DIR}
[skerry]
skerry_endpoints = {(DIR / "api/endpoints").read_text()}
skerry_token = {(DIR / "api/token").read_text()}
skerry_ca_file = {DIR}/api/ca.crt
skerry_prefix = load-cinder/
"""


class Driver:
    def __init__(self):
        self.context = context.get_admin_context()
        self.type = db.volume_type_get_by_name(self.context, "__DEFAULT__")["id"]
        self.driver = SkerryDriver(configuration=configuration.Configuration(driver.volume_opts, "skerry"), db=db)
        self.driver.check_for_setup_error()

    def record(self):
        volume = objects.Volume(self.context, size=1, host="test@skerry#default", volume_type_id=self.type)
        volume.create()
        return volume

    def create(self):
        volume = self.record()
        self.driver.create_volume(volume)
        return volume

    def attach(self, volume):
        info = self.driver.initialize_connection(volume, CONNECTOR)["data"]
        return Disk([portal[:2] for portal in info["portals"]], info["target_nqn"], CONNECTOR["nqn"])

    def snapshot(self, volume):
        snapshot = objects.Snapshot(self.context, volume_id=volume.id, volume_size=1, volume_type_id=self.type)
        snapshot.create()
        self.driver.create_snapshot(snapshot)
        return snapshot

    def restore(self, snapshot):
        volume = self.record()
        self.driver.create_volume_from_snapshot(volume, snapshot)
        return volume

    def grow(self, volume):
        self.driver.extend_volume(volume, 2)
        assert self.driver.get_volume_stats(refresh=True)["backend_state"] == "up"

    def remove(self, volume, snapshot):
        self.driver.terminate_connection(volume, CONNECTOR)
        self.driver.delete_volume(volume)
        self.driver.delete_snapshot(snapshot)


(DIR / "cinder.conf").write_text(CONFIG)
CONF([], project="cinder", default_config_files=[str(DIR / "cinder.conf")], default_config_dirs=[])
migration.db_sync()
coordination.COORDINATOR.start()
run_rounds(Driver())
