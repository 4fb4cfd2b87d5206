# mypy: disable-error-code="import"
"""Translates a volume type's QoS specs into the limits of an image."""

from __future__ import annotations

from cinder import exception
from cinder.volume import volume_types

# The keys mean what they mean to Cinder's front-end QoS.
RATES = {"iops": "total_iops_sec", "bytes_per_second": "total_bytes_sec"}
KEYS = {rate + suffix for rate in RATES.values() for suffix in ("", "_per_gb", "_per_gb_min", "_max")} | {"burst_seconds"}


def limits_of(type_id: str | None, size_gib: int) -> dict[str, int]:
    """Returns every limit; 0 removes one."""
    specs = _back_end_specs(type_id)
    limits = {"burst_seconds": specs.get("burst_seconds", 0)}
    for limit, rate in RATES.items():
        limits[limit] = specs.get(rate, 0)
        if f"{rate}_per_gb" in specs:
            scaled = max(specs[f"{rate}_per_gb"] * size_gib, specs.get(f"{rate}_per_gb_min", 0))
            limits[limit] = min(scaled, specs.get(f"{rate}_max") or scaled)
    return limits


def _back_end_specs(type_id: str | None) -> dict[str, int]:
    qos = volume_types.get_volume_type_qos_specs(type_id)["qos_specs"] if type_id else None
    if not qos or qos["consumer"] == "front-end":
        return {}
    specs = {}
    for key, value in qos["specs"].items():
        if key in KEYS:
            if not str(value).isdecimal():
                raise exception.InvalidQoSSpecs(reason=f"{key} must be a whole number, not {value!r}")
            specs[key] = int(value)
        elif qos["consumer"] == "back-end":  # with "both", the hypervisor enforces it
            raise exception.InvalidQoSSpecs(reason=f"Skerry cannot enforce {key}; use {', '.join(sorted(KEYS))}")
    return specs
