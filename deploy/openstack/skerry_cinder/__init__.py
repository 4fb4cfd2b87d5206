"""Skerry volume driver for OpenStack Cinder. See docs/how-to/use-openstack.md."""

__version__ = "0.5.0"
