"""Skerry volume driver for OpenStack Cinder. See docs/how-to/use-openstack.md."""

__version__ = "0.6.0"
