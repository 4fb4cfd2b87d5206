"""A restore of everything creates a pool with its per_domain, teams and lead."""

from sites import DIR, KIB, Site, noise

REPO, KEY = DIR / "repo", DIR / "key"
old = Site("old", nodes=3, empty=True)
old("pool", "create", "shared", "--replicas", "3", "--per-domain", "2", "--teams", "2", "--lead", "n2", "--pgs", "8")
old("image", "create", "vm", "1M", "--pool", "shared")
old.write("vm", (0, noise(1, 300 * KIB)))
image = old.read("vm")
old("backup", "target", "add", "off", REPO, "--new-key", KEY)
old("backup", "run", "off", "--all")
old.destroy()

new = Site("new", nodes=3, empty=True)
new("backup", "target", "add", "off", REPO, "--key", KEY)
new("backup", "restore", "off", "--all")
pool = new("pool", "show", "shared")
assert [pool[key] for key in ("per_domain", "teams", "lead")] == [2, "2", "n2"], pool
assert new.read("vm") == image
