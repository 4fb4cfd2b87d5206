"""Writes, backups, pruning, verifications and restores in random order, against an S3 server that misbehaves at random requests.

A seed draws the server's permanent traits (s3_model.py), the steps, and their faults (s3_faults.py). ledger.py has the rules that
are checked after each step, with the passing faults off. Enough runs must succeed, too, so that refusing everything does not pass.

Steps and faults are dealt from shuffled decks, so that a seed meets most of them. A seed repeats its choices, but where requests
overlap, a fault may strike another one. --only and --without narrow a failure down.
"""

import argparse
import collections
import dataclasses
import json
import random
import subprocess
import sys

import nfs_load
import s3_faults
from ledger import Ledger, Violation, demand
from s3_faults import FAULTS, LONG_FAULTS, Injection
from s3_model import S3Model, Traits, format_time
from sites import DIR, KIB, MIB, SKERRY, Site, step, until

IMAGE, VOLUME, IMAGE_SIZE = "vm", "volume:home", MIB + 512
PREFIX, URL, KEY = "site/", "s3://backups/site", DIR / "key"
STEPS = dict(run=9, schedule=2, damage=4, repair=1, verify=2, restore=2, extract=1, fill=1, prune=1, forget=1)
# About how many requests a command makes, and so among how many a fault begins.
WRITER, READER = {"read": 4, "list": 6, "write": 6, "delete": 2, "lock": 1}, {"read": 5, "list": 2}
TRAITS = ("gcs_listing", "no_versions", "unknown_locks", "dropped_locks", "range_200", "small_pages", "missing_403", "append_only")
DAMAGES = ("lost_pack", "flipped_pack", "lost_head", "flipped_head", "lost_marker", "flipped_marker", "delete_markers")
MISBEHAVIOURS = (*TRAITS, *DAMAGES, "full", "capped", *dict.fromkeys(fault.name for fault in FAULTS + LONG_FAULTS))


def dealt(rng, cards):
    """Yields all cards in random order, again and again; None if there are none."""
    while True:
        yield from rng.sample(cards, len(cards)) or [None]


def draw_traits(rng, allowed):
    has = {name: rng.random() < (0.2 if name in TRAITS[:2] + ("append_only",) else 0.35) and name in allowed for name in TRAITS}
    listing = "gcs" if has["gcs_listing"] else "plain" if has["no_versions"] else "aws"
    is_versioned = rng.random() < 0.75 and listing == "aws"
    locks = "unknown" if has["unknown_locks"] else "dropped" if has["dropped_locks"] else "enforced" if is_versioned else "refused"
    return Traits(listing, is_versioned and locks != "unknown", locks, range_status=200 if has["range_200"] else 206,
                  page_size=rng.choice((1, 2, 5)) if has["small_pages"] else 1000,
                  may_list_bucket=not (has["missing_403"] and listing == "aws"), may_delete=not has["append_only"])


class Source:
    """An image and a volume, and what they hold."""

    def __init__(self, site, rng):
        self.site, self.nfs = site, nfs_load.Client([site.node["nfs"]["port"]])
        self.image, self.files = bytearray(rng.randbytes(IMAGE_SIZE)), {}
        site("image", "create", IMAGE, IMAGE_SIZE)
        site.write(IMAGE, (0, bytes(self.image)))
        site.share("home")
        self.root = self.mount("home")

    def mount(self, volume):
        def attempt():
            try:
                return self.nfs.mount(volume)
            except RuntimeError:  # the gateway does not have the export yet
                return None
        return until(attempt)

    def contents(self):
        return {IMAGE: bytes(self.image), VOLUME: dict(self.files)}

    def change(self, rng):
        """Always changes the image, so that points can be told apart."""
        size = rng.choice((512, 4 * KIB, 70 * KIB, 300 * KIB, IMAGE_SIZE))
        offset = rng.randrange(0, IMAGE_SIZE - size + 1, 512)
        self.image[offset:offset + size] = data = rng.randbytes(size)
        self.site.write(IMAGE, (offset, data))
        for name in rng.sample("abcde", rng.randrange(3)):
            if self.files.pop(name, None) is not None:
                self.nfs.remove(self.root, name)
            if size := rng.choice((0, 100, 5 * KIB, 150 * KIB)):
                self.files[name] = rng.randbytes(size)
                self.nfs.write(self.nfs.make(nfs_load.CREATE, self.root, name, nfs_load.GUARDED), self.files[name])

    def take(self, name):
        """Returns the contents of the restored image or volume `back`, and deletes it."""
        if name == IMAGE:
            contents = self.site.read("back")
            self.site("image", "delete", "back", "--now", "--yes")
            return contents
        self.site("export", "add", "back", "127.0.0.1", "--squash", "none", "--any-port")
        root = self.mount("back")
        contents = {file: self.nfs.read(self.nfs.lookup(root, file)) for file in self.nfs.names(root)}
        self.site("volume", "delete", "back", "--yes")
        return contents


@dataclasses.dataclass
class Outcome:
    """Of one command, with its job."""

    exit_code: int
    reply: dict
    is_excused: bool = False  # a fault has struck that may fail it
    downloads: list = ()

    @property
    def error(self):
        if self.exit_code == 0:
            return None
        problem = self.reply.get("error") or {}
        return f"exit {self.exit_code}, {problem.get('code')}: {problem.get('message')} {problem.get('why') or ''}".strip()


class Test:
    def __init__(self, seed, allowed):
        self.seed, self.allowed, self.rng = seed, allowed, random.Random(seed)
        self.server = S3Model(draw_traits(random.Random(f"{seed} traits"), allowed))
        self.calm = self.server.intercept
        self.site = Site("a", empty=True)
        self.source = Source(self.site, self.rng)
        self.ledger = Ledger(self.server, PREFIX, self.restore_point)
        self.access = ["--endpoint", self.server.url, "--credentials", DIR / "credentials"]
        (DIR / "credentials").write_text("[default]\naws_access_key_id = key\naws_secret_access_key = secret\n")
        self.help = subprocess.check_output([SKERRY, "help", "backup"], text=True)
        faults = [fault for fault in FAULTS if fault.name in allowed]
        self.writer_faults = dealt(random.Random(f"{seed} writers"), faults)
        faults = [fault for fault in faults if READER.keys() & fault.operations]
        self.reader_faults = dealt(random.Random(f"{seed} readers"), faults)
        self.damages = dealt(random.Random(f"{seed} damage"), [name for name in DAMAGES + DAMAGES[:2] if name in allowed])
        self.long_fault = None  # for the next command that writes
        self.space_limit = None  # an intercept, while the server is full
        self.keep = self.lock = None  # of the schedule
        self.has_faults, self.may_lock = True, True
        self.runs = []  # whether each has succeeded, and whether it had an excuse
        self.met = collections.Counter()

    # ---- Commands ----

    def command(self, *words, on_node=True):
        node = ["--dir", self.site.node["dir"]] if on_node else []
        done = subprocess.run([SKERRY, *node, "-o", "json", *map(str, words)], capture_output=True, text=True, timeout=300)
        demand(0 <= done.returncode <= 8, "no crash", done)
        assert done.returncode != 2 or "--lock" in words, f"the test has misused a command: {done}"
        return Outcome(done.returncode, json.loads(done.stdout or "{}"))

    def under_faults(self, expected, action, title):
        """Calls action(), which returns an Outcome, while up to two faults wait for their requests."""
        deck = self.writer_faults if expected is WRITER else self.reader_faults
        faults = [next(deck) for _ in range(self.rng.choice((0, 1, 1, 1, 2)) if self.has_faults else 0)]
        if expected is WRITER and self.long_fault:
            faults, self.long_fault = [self.long_fault], None
        intercept, injections, first = self.space_limit or self.calm, [], len(self.server.downloads)
        for fault in filter(None, faults):
            intercept = Injection(fault, self.rng, expected, intercept)
            injections.append(intercept)
        self.server.intercept = intercept
        outcome = action()
        self.server.intercept = self.calm
        outcome.downloads = self.server.downloads[first:]
        step(f"    {title}: {outcome.error or 'done'}")
        for injection in injections:
            if injection.struck:
                self.met[injection.fault.name] += 1
                outcome.is_excused |= injection.fault.is_excuse
                step(f"      {injection.fault.name} struck {len(injection.struck)}, first {injection.struck[0]}")
        return outcome

    def faulty(self, expected, *words):
        return self.under_faults(expected, lambda: self.command(*words), " ".join(map(str, words[1:6])))

    def listed(self):
        return {row["point"]: row["state"] for row in self.site("backup", "list", "off")}

    def cancel_restores(self):
        """The cluster would try a failed restore again."""
        for job in self.site("jobs"):
            if job["kind"] == "restore":
                self.site.run("jobs", "cancel", job["name"])

    def restore_point(self, number):
        contents, error = {}, None
        for name in IMAGE, VOLUME:
            outcome = self.command("backup", "restore", "off", name, "--as", "back", "--point", number)
            if outcome.error:
                error = outcome.error
                self.cancel_restores()
            else:
                contents[name] = self.source.take(name)
        return contents, error

    def audit(self, run_has_succeeded=False):
        listed = self.listed()
        lacks_new_point = self.ledger.note_points(listed, self.source.contents())
        whole = self.ledger.check_listed(listed) if run_has_succeeded else set()
        # After a failure, the cluster's list may be older than the repository.
        if lacks_new_point or any(point.is_protected and number not in listed for number, point in self.ledger.points.items()):
            self.command("backup", "list", "off", "--refresh")
            listed = self.listed()
            self.ledger.note_points(listed, self.source.contents())
        self.ledger.check_kept(listed, self.keep, whole)

    # ---- Runs ----

    def add_target(self):
        words = ["backup", "target", "add", "off", URL, "--new-key", KEY, *self.access]
        if self.faulty(WRITER, *words).error:
            self.site.run("backup", "target", "remove", "off")
            self.server.files.clear()
            KEY.unlink(missing_ok=True)
            error = self.command(*words).error
            demand(error is None, "progress", f"the target is refused, even without passing faults: {error}")

    def conclude_run(self, outcome):
        """Counts and audits a run, and then removes the causes of a failure as an administrator would."""
        listed = self.listed()
        has_succeeded = not outcome.error and listed.get(outcome.reply["point"]) == "ok"
        blocking = [damage for damage in self.ledger.damages if damage.is_recent and not self.ledger.is_pack(damage.key)]
        lacks_locks = self.lock is not None and self.server.traits.locks != "enforced"
        self.runs.append((has_succeeded, bool(outcome.is_excused or self.space_limit or blocking or lacks_locks)))
        if not outcome.error:
            self.ledger.note_successful_run([] if outcome.is_excused else outcome.downloads)
        step(f"    points: {listed}")
        self.audit(run_has_succeeded=not outcome.error)
        if outcome.error and lacks_locks:
            self.may_lock = False
            self.end_schedule()
        if outcome.error and not outcome.is_excused and not self.space_limit:
            for damage in blocking:
                step(f"    {damage.key} is put back")
                self.ledger.repair(damage)
        return has_succeeded

    def end_schedule(self):
        self.site.run("backup", "schedule", "off", "--every", "none")
        assert self.site.target("off")["schedule"] is None
        self.keep = self.lock = None

    def run_schedule(self, options):
        """Sets the schedule, and waits for the run that this starts. After a failure, it keeps the cluster from trying again."""
        # An unchanged schedule would start no run, so the period alternates.
        is_yearly = (self.site.target("off")["schedule"] or {}).get("every_seconds") == 365 * 86400
        outcome = self.command("backup", "schedule", "off", IMAGE, VOLUME, "--every", "364d" if is_yearly else "365d",
                               "--yes", *options)
        if not outcome.error:
            job = until(lambda: (job := self.site.target("off")["schedule"])["state"] == "waiting" and job, 300)
            outcome = Outcome(job["error"]["exit_code"] if job["failures"] else 0, job)
        if outcome.error:
            self.site.run("backup", "schedule", "off", "--every", "none")
        return outcome

    def step_schedule(self, keep=None):
        self.source.change(self.rng)
        self.keep = keep or self.rng.choice((1, 2, 3, 4, 6))
        self.lock = self.rng.choice((None, "3s", "1h")) if self.may_lock else None
        options = ["--keep", f"last={self.keep}", *(["--lock", self.lock] if self.lock else [])]
        outcome = self.under_faults(WRITER, lambda: self.run_schedule(options), " ".join(["schedule", *options]))
        has_succeeded = self.conclude_run(outcome)
        if outcome.error:
            self.end_schedule()
        return has_succeeded

    def step_run(self):
        if self.keep is None:
            return self.step_schedule()
        self.source.change(self.rng)
        return self.conclude_run(self.faulty(WRITER, "backup", "run", "off"))

    def step_fill(self):
        """The server is full for a run, for an attempt to make space, and for another run."""
        kind = self.rng.choice(("full", "capped"))
        if kind not in self.allowed:
            return
        limit = self.server.used_bytes() + self.rng.choice((0, 2 * KIB, 100 * KIB))
        refuse = self.rng.choice((s3_faults.refusal(507, "QuotaExceeded"), s3_faults.refusal(403, "AccessDenied", "quota is reached")))
        self.space_limit = s3_faults.cap(self.server, limit) if kind == "capped" else s3_faults.quota(self.server, limit, refuse)
        self.met[kind] += 1
        step(f"    the server is {kind} at {limit} bytes")
        self.step_run()
        self.rng.choice((self.step_prune, self.step_forget, lambda: self.step_schedule(keep=1)))()
        self.step_run()
        self.space_limit = None

    # ---- Other steps ----

    def delete(self, *words):
        """Runs `prune` or `forget`, which must succeed unless something is in their way."""
        with self.server.mutex:
            has_locks = any(version.locked_until for versions in self.server.files.values() for version in versions)
        struck = self.met.total()
        outcome = self.faulty(WRITER, "backup", *words)
        is_hindered = (self.met.total() > struck or self.space_limit or has_locks or not self.server.traits.may_delete or
                       any(not self.ledger.is_pack(damage.key) for damage in self.ledger.damages))
        demand(is_hindered or not outcome.error, "progress", f"{words[0]} has failed without a reason: {outcome.error}")
        return outcome

    def step_prune(self):
        if "skerry backup prune" in self.help:
            self.delete("prune", "off")
            self.audit()

    def step_forget(self):
        if "skerry backup forget" in self.help and (listed := self.listed()):
            point = self.ledger.points[self.rng.choice(sorted(listed))]
            outcome = self.delete("forget", "off", point.number, "--yes")
            point.is_released |= not outcome.error or outcome.reply["error"]["code"] != "backup_point_locked"
            point.is_forgotten = point.number not in self.listed()
            demand(outcome.error or point.is_forgotten, "progress", f"point {point.number} was forgotten, but is still listed")
            self.audit()

    def step_verify(self):
        outcome = self.faulty(READER, "backup", "verify", "off", *self.rng.choice(([], ["--source"])))
        if not outcome.error or (outcome.reply["error"]["code"] == "backup_damaged" and not outcome.is_excused):
            self.ledger.note_verification(not outcome.error, outcome.downloads)
        self.audit()

    def step_restore(self):
        """Of a chosen point, or without --point, which must not fall back to an older one."""
        if not (listed := self.listed()):
            return
        name, chosen = self.rng.choice((IMAGE, VOLUME)), self.rng.choice((None, self.rng.choice(sorted(listed))))
        outcome = self.faulty(READER, "backup", "restore", "off", name, *(["--point", chosen] if chosen else []), "--as", "back")
        if outcome.error:
            return self.cancel_restores()
        point, contents, newest = self.ledger.points[outcome.reply["point"]], self.source.take(name), self.ledger.points[max(listed)]
        demand(point.number == chosen if chosen else point.number >= newest.number or newest.is_released, "rule 3",
               f"a restore of point {chosen or newest.number} succeeded with point {point.number}")
        if point.was_ok:
            self.ledger.check_contents(point, {name: contents}, "a restore")

    def step_extract(self):
        """Of intact points only: without the cluster, nothing may show that a point is lost."""
        if points := [point for _, point in sorted(self.ledger.points.items()) if point.is_protected]:
            self.extract(self.rng.choice(points))

    def extract(self, point):
        file = DIR / "extracted"
        file.unlink(missing_ok=True)
        words = ["backup", "extract", URL, IMAGE, file, "--at", format_time(point.time), "--key", KEY, *self.access]
        outcome = self.under_faults(READER, lambda: self.command(*words, on_node=False), f"extract of point {point.number}")
        if not outcome.error:
            self.ledger.check_contents(point, {IMAGE: file.read_bytes()}, "an extraction")
        return outcome.error

    def candidates(self, kind):
        """The files of that kind that are stored and undamaged, and that matter. Many others are garbage that cannot be deleted."""
        damaged = [version for damage in self.ledger.damages for version in damage.versions]
        keys = sorted(key for key, versions in self.server.files.items()
                      if any(version.data for version in versions) and not any(version in damaged for version in versions))
        if kind == "pack":
            used = {key for point in self.ledger.points.values() if not point.is_released for key in point.packs or ()}
            return [key for key in keys if key in used]
        if kind == "head":
            return [key for key in keys if key.startswith(f"{PREFIX}runs/")][-self.rng.choice((1, 3)):]
        return [key for key in keys if key == f"{PREFIX}skerry-backup"]

    def step_damage(self):
        with self.server.mutex:
            name = next(self.damages)
            if name == "delete_markers" and self.server.traits.is_versioned and self.server.files:
                keys = self.rng.sample(sorted(self.server.files), self.rng.choice((1, len(self.server.files))))
                for key in keys:
                    self.server.store(key, None)
            elif name not in (None, "delete_markers") and (keys := self.candidates(name.partition("_")[2])):
                keys = [self.rng.choice(keys)]
                if name.startswith("lost"):
                    self.ledger.lose(keys[0])
                else:
                    self.ledger.flip(keys[0], self.rng)
            else:
                return
        self.met[name] += 1
        step(f"    {name}: {keys[0] if len(keys) == 1 else 'all files'}")

    def step_repair(self):
        if self.ledger.damages:
            damage = self.rng.choice(self.ledger.damages)
            self.ledger.repair(damage)
            step(f"    {damage.key} is put back")

    # ---- The whole test ----

    def play(self, count):
        step(f"seed {self.seed}: {self.server.traits}")
        self.add_target()
        names = dealt(random.Random(f"{self.seed} steps"), list(collections.Counter(STEPS).elements()))
        plan = random.Random(f"{self.seed} long fault")
        long_at, long_fault = plan.randrange(2 * count), plan.choice(LONG_FAULTS)
        for number in range(count):
            # Each step has its own generator, so that its choices do not depend on how earlier steps have ended.
            self.rng, name = random.Random(f"{self.seed} {number}"), next(names) if number > 1 else "run"
            if number == long_at and long_fault.name in self.allowed:
                self.long_fault = long_fault
            step(f"{number}: {name}")
            getattr(self, f"step_{name}")()

    def finish(self):
        step("without passing faults, a verification and a run make a point that restores and can be extracted")
        self.has_faults, self.long_fault = False, None
        self.step_verify()
        # The first run may fail on damage or on a lock, which conclude_run() then removes; and so may the second, on the other one.
        demand(any(self.step_run() for _ in range(3)), "progress", "no run succeeds, even without passing faults")
        for damage in list(self.ledger.damages):
            self.ledger.repair(damage)
        error = self.extract(self.ledger.points[max(self.listed())])
        demand(error is None, "progress", f"the newest point cannot be extracted, even without passing faults and damage: {error}")
        fair = [has_succeeded for has_succeeded, is_excused in self.runs if not is_excused]
        successes = sum(has_succeeded for has_succeeded, _ in self.runs)
        step(f"{successes} of {len(self.runs)} runs succeeded, and {sum(fair)} of the {len(fair)} without an excuse; "
             f"{self.ledger.restores} points restored whole, and {self.ledger.excused} failed on an unseen flip")
        demand(3 * successes >= len(self.runs) and 4 * sum(fair) >= 3 * len(fair), "progress", "too few runs succeed")


def main():
    def names(text):
        if unknown := set(text.split(",")) - {"none", *MISBEHAVIOURS}:
            raise argparse.ArgumentTypeError(f"{', '.join(unknown)} is not one of: {', '.join(MISBEHAVIOURS)}")
        return set(text.split(","))

    parser = argparse.ArgumentParser("random_faults.sh BUILD_DIR", description=__doc__, epilog=f"NAMES: {', '.join(MISBEHAVIOURS)}")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30))
    parser.add_argument("--steps", type=int, default=2 + 2 * sum(STEPS.values()))
    parser.add_argument("--only", type=names, default=set(MISBEHAVIOURS), metavar="NAMES", help="misbehave only so, or `none`")
    parser.add_argument("--without", type=names, default=set(), metavar="NAMES", help="do not misbehave so")
    options = parser.parse_args(sys.argv[4:])
    test = Test(options.seed, options.only - options.without)
    try:
        test.play(options.steps)
        test.finish()
    except Violation as violation:
        sys.exit(f"seed {options.seed} violates {violation}")
    finally:
        step(f"met: {dict(sorted(test.met.items()))}")


main()
