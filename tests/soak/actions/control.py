"""Actions on users, tokens, the CA, settings, health and jobs."""

from actions import cluster_action, tenant_action

SETTINGS = {"scrub.period": "2m", "recovery.groups_max": "2", "rebalance.groups_max": "8", "recovery.copies_max": "16",
            "read.near_max": "off", "volume.cache": "1%", "volume.balance": "2s",
            "disk.reserve": "10%", "health.nearfull": "80%", "trash.keep": "1d"}


@tenant_action("POST users", "DELETE users/{name}")
def add_and_delete_user(soak, dice):
    soak.admin("POST", "users", {"name": (name := soak.name("user")), "role": dice.choice(("viewer", "operator", "admin"))})
    soak.admin("DELETE", f"users/{name}")


@tenant_action("PATCH settings/{name}", "DELETE settings/{name}")
def change_settings(soak, dice):
    changed, restored = dice.sample(list(SETTINGS), 2)
    soak.admin("PATCH", f"settings/{changed}", {"value": SETTINGS[changed]})
    soak.admin("DELETE", f"settings/{restored}")


@tenant_action("POST health/{name}/mute", "POST health/{name}/unmute")
def mute_check(soak, dice):
    soak.admin("POST", "health/NEARFULL/mute", {"seconds": 600})
    soak.admin("POST", "health/NEARFULL/unmute")


def await_rotation(soak):
    soak.await_propagation()
    soak.advice.pursue("the CA rotation ends", lambda: soak.admin.get("authority")["state"] == "settled")


@cluster_action("POST authority", "POST tokens", "DELETE tokens/{name}")
def revoke_token_and_rotate_ca(soak, dice):
    token = soak.admin.cli("token create")["id"]
    soak.admin.routes_used().add("POST tokens")  # the command has sent it
    soak.admin("DELETE", f"tokens/{token}")
    assert token not in [row["id"] for row in soak.admin.get("tokens")], "a revoked token is listed"
    with soak.nodes.handover():  # every connection is renewed, and a handshake that times out counts as a broken link
        soak.admin("POST", "authority", {})
        await_rotation(soak)


@cluster_action("PATCH hosts/{name}", "DELETE hosts/{name}")
def add_and_remove_client_host(soak, dice):
    name, token = soak.name("host"), soak.admin.cli("token create --client")["token"]
    soak.admin.cli(f"join {token} --name {name} --dir {soak.folder / name}")
    soak.admin("PATCH", f"hosts/{name}", {"read_only": True})
    soak.admin("DELETE", f"hosts/{name}")


@cluster_action("POST hosts/{name}/rekey")
def rekey_node(soak, dice):
    with soak.weather.lock, soak.nodes.handover():  # all nodes must be up, and its connections are renewed
        soak.advice.settle()
        soak.admin.cli("host rekey")
    soak.admin.routes_used().add("POST hosts/{name}/rekey")


@cluster_action("DELETE authority")
def cancel_ca_rotation(soak, dice):
    with soak.weather.outage(dice.sample(range(1, 7), 6)):
        soak.admin("POST", "authority", {})
        soak.monitor.sleep(2)
        soak.admin("DELETE", "authority")
    await_rotation(soak)


@cluster_action()
def pause_jobs(soak, dice):
    kinds = ("recovery", "scrub", "merge", "lifecycle", "copy")
    with soak.space.held():
        soak.admin("POST", f"jobs/{dice.choice(kinds)}/pause")
        soak.monitor.sleep(6)
        soak.advice.pursue("nothing is paused", lambda: "PAUSED" not in soak.monitor.checks)


@cluster_action("POST recovery-key")
def replace_recovery_key(soak, dice):
    """From then on, every map waits for a copy on its disk."""
    soak.admin("POST", "recovery-key", {"public_key": dice.randbytes(32).hex(), "replace": True})
