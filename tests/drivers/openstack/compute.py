"""The compute hosts, as seen from outside. compute_agent.py is the other end."""

import functools
from xmlrpc.client import ServerProxy

DATA_BYTES = 64 << 10  # the tests keep their data in this first part of a volume


def agent(host):
    return ServerProxy(f"http://10.77.0.{host}:8000", allow_none=True, use_builtin_types=True)


@functools.cache
def connector_of(host):
    return agent(host).properties()


class Device:
    def __init__(self, host, info, multipath=False):
        self.agent, self.info = agent(host), info
        self.path = info["device_path"] = self.agent.connect(info, multipath)  # as Nova records it

    def read(self, offset_gib=0):
        return self.agent.read(self.path, DATA_BYTES, offset_gib)

    def write(self, data, offset_gib=0):
        self.agent.write(self.path, data, offset_gib)

    def path_states(self):
        return self.agent.path_states(self.info["target_nqn"])

    def disconnect(self):
        self.agent.disconnect(self.info)
