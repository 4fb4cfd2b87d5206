# mypy: disable-error-code="import", allow-subclassing-any, allow-untyped-decorators
"""The volume driver. A volume is the closed image PREFIX + "volume-UUID"; the driver keeps no state of its own."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

from cinder import coordination, exception, interface, objects
from cinder.common import constants
from cinder.context import RequestContext, get_admin_context
from cinder.objects.snapshot import Snapshot
from cinder.objects.volume import Volume
from cinder.volume import configuration, driver, volume_utils
from oslo_config import cfg
from oslo_log import log
from oslo_utils import uuidutils

from . import __version__, qos
from .api import Api, ApiError, Json, NotFound, path_of

LOG = log.getLogger(__name__)
GIB = 1 << 30
UUID_LENGTH = 36

OPTIONS = [
    cfg.ListOpt("skerry_endpoints", item_type=cfg.types.URI(schemes=["https", "http"]), default=[],
                help="URLs of the admin API on several nodes, such as https://10.0.0.1:7480."),
    cfg.StrOpt("skerry_token", secret=True, help="Token of a Skerry user with the role operator."),
    cfg.StrOpt("skerry_ca_file", help="File with the output of `skerry ca show`. By default, the system's CAs."),
    cfg.StrOpt("skerry_prefix", default="cinder/", help="Prefix of image names. Never change it while volumes exist."),
    cfg.ListOpt("skerry_pools", default=[], help="Pools to offer. By default, all that the token can see."),
    cfg.ListOpt("skerry_host_networks", default=[],
                help="Networks that hosts connect from. By default, only the address that a host reports."),
    cfg.BoolOpt("skerry_multiattach", default=False,
                help="Accept multi-attach volumes, as Glance needs them. Only one instance may write to each."),
    cfg.IntOpt("skerry_timeout", default=45, min=1, help="Seconds after which a request is no longer retried."),
]
cfg.CONF.register_opts(OPTIONS, group=configuration.SHARED_CONF_GROUP)


def pool_of(host: str) -> str:
    return str(volume_utils.extract_host(host, "pool"))


def size_gib(image: Json) -> int:
    return (int(image["size_bytes"]) + GIB - 1) // GIB


def is_named_like_a_volume(name: str) -> bool:
    """Also with something in front: another cloud's prefix may begin with ours, as cinder/east/ does with cinder/."""
    volume_id = name[-UUID_LENGTH:]
    return bool(volume_utils.extract_id_from_volume_name(name)
                or uuidutils.is_uuid_like(volume_id) and name.endswith(cfg.CONF.volume_name_template % volume_id))


def attachments_of(volume: Volume) -> list[Any]:
    """From the database: the copy in `volume` may be outdated."""
    return list(objects.VolumeAttachmentList.get_all_by_volume_id(get_admin_context(), volume.id))


@interface.volumedriver
class SkerryDriver(driver.VolumeDriver):
    """Skerry images over NVMe/TCP. Cinder's generic code copies to and from Glance and between pools."""

    VERSION = __version__
    SUPPORTS_ACTIVE_ACTIVE = True

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        conf = self.configuration
        conf.append_config_values(OPTIONS)
        self._prefix: str = conf.skerry_prefix
        self._api = Api(conf.skerry_endpoints, conf.skerry_token, conf.skerry_ca_file, conf.skerry_timeout)

    @staticmethod
    def get_driver_options() -> list[cfg.Opt]:
        return OPTIONS

    def check_for_setup_error(self) -> None:
        for option in ("skerry_endpoints", "skerry_token"):
            if not self.configuration.safe_get(option):
                raise exception.InvalidInput(reason=f"set {option} in the back end's section of cinder.conf")
        self._check_token()
        if missing := set(self.configuration.skerry_pools) - {pool["name"] for pool in self._pools()}:
            raise exception.InvalidInput(reason=f"skerry_pools names pools that the token cannot see: {sorted(missing)}")

    def _check_token(self) -> None:
        """An image outside the token's scope looks deleted, so detaching it would seem to succeed."""
        session = self._api("GET", "session")
        if session["role"] not in ("operator", "admin"):
            raise exception.InvalidInput(reason=f"skerry_token has the role {session['role']}, but needs operator")
        if not f"{self._prefix}{cfg.CONF.volume_name_template}".startswith(session["prefix"] or ""):
            raise exception.InvalidInput(reason=f"skerry_token is limited to the prefix {session['prefix']}, "
                                                f"but skerry_prefix is {self._prefix}")
        if session["pool"]:
            ours = {"cluster_name": self.cluster_name} if self.cluster_name else {"host": self.host}
            used = {pool_of(volume.host) for volume in objects.VolumeList.get_all(get_admin_context(), filters=ours)}
            if hidden := used - {session["pool"], *(pool["name"] for pool in self._api("GET", "pools"))}:
                raise exception.InvalidInput(reason=f"skerry_token is limited to the pool {session['pool']}, "
                                                    f"but there are volumes in {sorted(hidden)}")

    # ---- Names ----

    def _name(self, volume: Volume) -> str:
        return f"{self._prefix}{volume.name}"

    def _image_path(self, volume: Volume, *action: str) -> str:
        return path_of("images", self._name(volume), *action)

    def _snapshot_path(self, snapshot: Snapshot, *action: str) -> str:
        return path_of("snapshots", f"{self._name(snapshot.volume)}@{snapshot.name}", *action)

    # ---- Pools and capacity ----

    def _pools(self) -> list[Json]:
        wanted = self.configuration.skerry_pools
        return [pool for pool in self._api("GET", "pools") if not wanted or pool["name"] in wanted]

    def _pool_stats(self, pool: Json) -> Json:
        return {
            "pool_name": pool["name"],
            "total_capacity_gb": round((pool["size_bytes"] or 0) / GIB, 2),
            "free_capacity_gb": round((pool["free_bytes"] or 0) / GIB, 2),
            "reserved_percentage": self.configuration.reserved_percentage,
            "max_over_subscription_ratio": self.configuration.max_over_subscription_ratio,
            "thin_provisioning_support": True,
            "thick_provisioning_support": False,
            "online_extend_support": True,
            "QoS_support": True,
            "multiattach": self.configuration.skerry_multiattach,
            "filter_function": self.get_filter_function(),
            "goodness_function": self.get_goodness_function(),
            "skerry_pool": pool["name"],  # for extra specs
        }

    def _update_volume_stats(self) -> None:
        try:
            pools = self._pools()
        except ApiError as error:
            LOG.error("Cannot list the pools: %s", error)
            pools = []
        self._stats = {
            "volume_backend_name": self.configuration.safe_get("volume_backend_name") or "skerry",
            "vendor_name": "Skerry",
            "driver_version": self.VERSION,
            "storage_protocol": constants.NVMEOF_TCP,
            "backend_state": "up" if pools else "down",
            "shared_targets": False,
            "sparse_copy_volume": True,
            "pools": [self._pool_stats(pool) for pool in pools],
        }

    # ---- Volumes ----

    def _create(self, path: str, volume: Volume, **options: str) -> None:
        limits = qos.limits_of(volume.volume_type_id, volume.size)
        self._api("POST", path, {"name": self._name(volume), "size_bytes": volume.size * GIB, "closed": True,
                                 "exist_ok": True, **options})
        if any(limits.values()):
            self._api("PATCH", self._image_path(volume), limits)

    def _clone(self, path: str, volume: Volume, source: Volume) -> None:
        if pool_of(volume.host) != pool_of(source.host):
            raise exception.InvalidVolume(reason="a clone stays in the pool of its source; retype it afterwards")
        self._create(path, volume)

    def create_volume(self, volume: Volume) -> None:
        self._create("images", volume, pool=pool_of(volume.host))

    def create_volume_from_snapshot(self, volume: Volume, snapshot: Snapshot) -> None:
        self._clone(self._snapshot_path(snapshot, "clone"), volume, snapshot.volume)

    @coordination.synchronized("skerry-{src_vref.id}")  # an image takes one snapshot at a time
    def create_cloned_volume(self, volume: Volume, src_vref: Volume) -> None:
        self._clone(self._image_path(src_vref, "clone"), volume, src_vref)

    def delete_volume(self, volume: Volume) -> None:
        if volume.multiattach:
            self._detach(volume, {"all": True})  # readers may be left over
        with suppress(NotFound):
            self._api("POST", self._image_path(volume, "delete"), {"any_order": True})

    def extend_volume(self, volume: Volume, new_size: int) -> None:
        self._api("PATCH", self._image_path(volume), qos.limits_of(volume.volume_type_id, new_size))
        self._api("PATCH", self._image_path(volume), {"size_bytes": new_size * GIB})

    def retype(self, context: RequestContext, volume: Volume, new_type: Json, diff: Json, host: Json) -> bool:
        if pool_of(host["host"]) != pool_of(volume.host):
            return False  # Cinder migrates it
        self._api("PATCH", self._image_path(volume), qos.limits_of(new_type["id"], volume.size))
        return True

    # ---- Snapshots ----

    @coordination.synchronized("skerry-{snapshot.volume_id}")
    def create_snapshot(self, snapshot: Snapshot) -> None:
        self._api("POST", "snapshots", {"name": snapshot.name, "images": [self._name(snapshot.volume)], "exist_ok": True})

    def delete_snapshot(self, snapshot: Snapshot) -> None:
        with suppress(NotFound):
            self._api("DELETE", self._snapshot_path(snapshot))

    def revert_to_snapshot(self, context: RequestContext, volume: Volume, snapshot: Snapshot) -> None:
        self._api("POST", self._snapshot_path(snapshot, "rollback"))

    def snapshot_revert_use_temp_snapshot(self) -> bool:
        return False  # a rollback is atomic

    def backup_use_temp_snapshot(self) -> bool:
        return False  # a temporary clone is just as cheap

    # ---- Attachments ----

    def create_export(self, context: RequestContext, volume: Volume, connector: Json) -> None:
        """An attachment is all that a host needs."""

    def ensure_export(self, context: RequestContext, volume: Volume) -> None:
        """Attachments are stored in the cluster."""

    def remove_export(self, context: RequestContext, volume: Volume) -> None:
        """See create_export()."""

    def validate_connector(self, connector: Json) -> None:
        if not connector.get("nqn"):
            raise exception.InvalidConnectorException(missing="nqn (install nvme-cli on the host)")
        if not connector.get("ip") and not self.configuration.skerry_host_networks:
            raise exception.InvalidConnectorException(missing="ip")

    def _detach(self, volume: Volume, hosts: Json) -> None:
        with suppress(NotFound):
            self._api("POST", self._image_path(volume, "detach"), hosts)

    def _prepare_multiattach(self, volume: Volume, attachments: list[Any], read_only: bool) -> None:
        writers = {other.instance_uuid or other.id for other in attachments if other.attach_mode != "ro"}
        if not read_only and len(writers) > 1:
            raise exception.InvalidVolume(reason="only one instance may write to a Skerry volume; attach it read-only")
        if [other.attach_status for other in attachments] == ["reserved"]:
            self._detach(volume, {"all": True})  # this host may be left over as a reader

    @coordination.synchronized("skerry-attach-{volume.id}")
    def initialize_connection(self, volume: Volume, connector: Json, **kwargs: Any) -> Json:
        self.validate_connector(connector)
        self._api("PATCH", self._image_path(volume), qos.limits_of(volume.volume_type_id, volume.size))
        attachments = attachments_of(volume)
        # The attachment that is being made is "reserved". Cinder makes none for its own copies.
        states = [attachment.attach_status for attachment in attachments]
        # The connector lacks the mode if the attachment is created and connected in one request.
        is_flagged = self.db.volume_admin_metadata_get(get_admin_context(), volume.id).get("readonly") == "True"
        read_only = connector.get("mode") == "ro" or (is_flagged and "reserved" in states)
        if volume.multiattach:
            self._prepare_multiattach(volume, attachments, read_only)
        nvme = self._api("POST", self._image_path(volume, "attach"), {
            "host": connector["nqn"],
            "from": ",".join(self.configuration.skerry_host_networks) or connector["ip"],
            "read_only": read_only,
            # A volume's only attachment fences any host that Cinder has forgotten. Others read, or are a live migration.
            "exclusive" if states == ["reserved"] else "shared": True,
        })["nvme"]
        if not nvme["portals"]:
            self._release(volume, connector)
            raise ApiError(data="no node serves NVMe/TCP; run skerry config set nvme.port 4420")
        return {"driver_volume_type": "nvmeof", "data": {
            "target_nqn": nvme["nqn"],
            "vol_uuid": nvme["uuid"],
            "portals": [(portal["address"], portal["port"], "tcp") for portal in nvme["portals"]],
            "discard": True,
        }}

    @coordination.synchronized("skerry-attach-{volume.id}")
    def terminate_connection(self, volume: Volume, connector: Json | None, **kwargs: Any) -> None:
        """Returns once the host is fenced. A force-detach without a connector fences all hosts."""
        if not connector:
            self._detach(volume, {"all": True})
            return
        # A reserved attachment names no host yet. It may be this reader's, and already have been given the same device.
        is_reader = volume.multiattach and connector.get("mode") == "ro" and not kwargs.get("force")
        if not (is_reader and any(other.attach_status == "reserved" for other in attachments_of(volume))):
            self._release(volume, connector)

    def _release(self, volume: Volume, connector: Json) -> None:
        """Multi-attach or a failed migration can give a host a second attachment, which still needs the device."""
        nqn = connector.get("nqn")
        if nqn and [(other.connector or {}).get("nqn") for other in attachments_of(volume)].count(nqn) <= 1:
            self._detach(volume, {"host": nqn})

    # ---- Managing existing images ----

    def _images_in_use(self) -> set[str]:
        return {client["image"] for client in self._api("GET", "clients")}

    def _why_unmanageable(self, image: Json, in_use: set[str]) -> str | None:
        if not image["name"].startswith(self._prefix):
            return f"its name does not start with {self._prefix}"
        if is_named_like_a_volume(image["name"].removeprefix(self._prefix)):
            return "it is named like a managed volume"
        if image["attachments"] or image["name"] in in_use:
            return "it is in use"
        if image["read_only"] or image["protected"] or image["writers"] == "many":
            return "it is read-only, is protected, or has many writers"
        return None

    def _manageable_image(self, volume: Volume, reference: Json) -> Json:
        name = reference.get("source-name") or reference.get("source-id")
        reason: str | None = f"source-name or source-id must name an image under {self._prefix}"
        with suppress(NotFound):
            if name:
                image: Json = self._api("GET", path_of("images", str(name)), query={"usage": "false"})
                if image["pool"] != pool_of(volume.host):
                    reason = f"it is in the pool {image['pool']}"
                elif not (reason := self._why_unmanageable(image, self._images_in_use())):
                    return image
        raise exception.ManageExistingInvalidReference(existing_ref=reference, reason=reason)

    def manage_existing_get_size(self, volume: Volume, existing_ref: Json) -> int:
        return size_gib(self._manageable_image(volume, existing_ref))

    @coordination.synchronized("skerry-manage")
    def manage_existing(self, volume: Volume, existing_ref: Json) -> None:
        image = self._manageable_image(volume, existing_ref)
        path, size = path_of("images", image["ref"]), size_gib(image)
        self._api("PATCH", path, qos.limits_of(volume.volume_type_id, size))
        self._api("POST", f"{path}/close")
        self._api("PATCH", path, {"size_bytes": size * GIB})
        self._api("PATCH", path, {"name": self._name(volume)})  # last, so that deleting a failed volume spares the image

    def unmanage(self, volume: Volume) -> None:
        with suppress(NotFound):
            self._api("PATCH", self._image_path(volume), {"name": f"{self._prefix}unmanaged-{volume.id}"})

    def get_manageable_volumes(self, cinder_volumes: list[Volume], marker: Any, limit: int, offset: int,
                               sort_keys: list[str], sort_dirs: list[str]) -> list[Json]:
        ids = {self._name(volume): volume.id for volume in cinder_volumes}
        pools, in_use = {pool["name"] for pool in self._pools()}, self._images_in_use()
        entries = []
        for image in self._api.images(self._prefix):
            if image["pool"] in pools:
                reason = self._why_unmanageable(image, in_use)
                entries.append({"reference": {"source-name": image["name"]}, "size": size_gib(image),
                                "safe_to_manage": reason is None, "reason_not_safe": reason,
                                "cinder_id": ids.get(image["name"]), "extra_info": {"pool": image["pool"]}})
        return list(volume_utils.paginate_entries_list(entries, marker, limit, offset, sort_keys, sort_dirs))
