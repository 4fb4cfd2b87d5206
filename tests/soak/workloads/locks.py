"""NLM and NFSv4.1 owners that contend for byte ranges of one file, and keep their locks through all faults."""

import time

import nlm
import storm_nfs4 as v4
from journal import Skip
from nfs_load import Call
from storm_nfs import opaque, u32, u64
from workloads import Busy
from workloads.images import CLIENT
from workloads.nfs_clients import Nfs3, Nfs4, Status, renumber
from workloads.volumes import Volume

LEASE_S = 80  # a silent NFSv4.1 client may lose its locks after 90 s
GRACE_PERIOD = 4  # NLM's way to say "try again"


class NlmOwner(Nfs3):
    cookie, boot = b"soak", 3

    def __init__(self, volume, file):
        super().__init__(volume)
        self.name, self.file = volume.soak.name("nlm").encode(), opaque(file)

    def do(self, procedure, *lock):
        def send():
            reply = self.answer(call)
            reply.opaque()
            if (status := reply.u32()) == GRACE_PERIOD:
                renumber(call)
                raise Busy("grace period")
            return status

        call = Call(nlm.NLM, procedure, nlm.arguments(self, procedure, *lock), version=4)
        return self.subject.request(f"NLM {procedure} {lock} of {self.name}", send)


class Nfs4Owner:
    protocol = "nfs4"

    def __init__(self, volume, file):
        self.client, self.file, self.name = Nfs4(volume), file, volume.soak.name("owner").encode()
        self.close, self.opened, self.stateid = self.client.close, None, None

    def do(self, procedure, offset, length, exclusive):
        client = self.client
        client.subject.soak.journal.note(f"lock call {procedure} {offset, length, exclusive} of {self.name}")
        self.opened = self.opened or client.compound(client.subject.root, client.open_operation("locked", u32(0))).take(16)
        kind, span, owner = 1 + exclusive, u64(offset) + u64(length), client.session.client_id + opaque(self.name)
        try:
            if procedure == nlm.TEST:
                client.compound(self.file, u32(v4.LOCKT, kind) + span + owner)
            elif procedure == nlm.LOCK:
                locker = u32(0) + self.stateid + u32(0) if self.stateid else u32(1, 0) + self.opened + u32(0) + owner
                self.stateid = client.compound(self.file, u32(v4.LOCK, kind, 0) + span + locker).take(16)
            elif self.stateid:
                self.stateid = client.compound(self.file, u32(v4.LOCKU, kind, 0) + self.stateid + span).take(16)
        except Status as error:
            if error.status != v4.DENIED:
                raise
            return nlm.DENIED
        return nlm.GRANTED


class LockedVolume(Volume):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.gateway, self.model, self.heard = self.dice.randint(1, 4), None, {}

    def move(self, gateway=None):
        super().move(self.gateway)  # an NLM lock belongs to the server's address

    def break_locks(self):
        self.admin("POST", f"{self.path}/break-locks", {"host": CLIENT})
        assert not (left := self.admin.get(f"{self.path}/locks")["locks"]), f"locks stay after they were broken: {left}"
        self.disconnect()
        self.model = None

    def step(self):
        if "locked" not in self.files and not self.make("locked"):
            raise Skip("no space for the file")
        if not self.model:
            self.clients[2:] = [kind(self, self.handle("locked")) for kind in (NlmOwner, Nfs4Owner) * 2]
            self.model, self.heard = nlm.LockModel(self.clients[2:]), dict.fromkeys(self.clients[2:], time.monotonic())
        try:
            owner = self.model.step(self.dice)
        except AssertionError:
            if not self.lease_has_run_out():
                raise
        if self.lease_has_run_out():
            self.break_locks()
        else:
            self.heard[owner] = time.monotonic()
            self.soak.journal.count(owner.protocol, "lock")

    def lease_has_run_out(self):
        return time.monotonic() > min(self.heard.values()) + LEASE_S
