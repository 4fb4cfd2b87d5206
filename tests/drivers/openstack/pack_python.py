"""pack_python.py DIR: copies this interpreter, and the packages that compute_agent.py imports, for a guest."""

import re
import shutil
import subprocess
import sys
import sysconfig
from pathlib import Path

import compute_agent

root = Path(sys.argv[1])
packages, libraries = root / "packages", root / "libraries"


def copy(source, folder):
    folder.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        shutil.copytree(source, folder / source.name, dirs_exist_ok=True,
                        ignore=shutil.ignore_patterns("test", "tests", "config-3*", "*.a"))
    else:
        shutil.copy2(source, folder)


compute_agent.import_connectors()
imported = {name.partition(".")[0] for name in sys.modules}
copy(Path(sys.executable), root)
for table in ("tzdata.zi", "zone1970.tab", "iso3166.tab", "UTC"):
    copy(Path("/usr/share/zoneinfo", table), root / "zoneinfo")
copy(Path(sysconfig.get_path("stdlib")), root / "lib")
for site in (Path(entry) for entry in sys.path if entry.endswith("/usr/lib/python3/dist-packages")):
    for entry in site.iterdir():
        is_metadata = entry.name.endswith("-info") and entry.name.startswith(("oslo", "pbr", "debtcollector"))
        if (is_metadata or entry.name.partition(".")[0] in imported) and not (packages / entry.name).exists():
            copy(entry, packages)
needed = subprocess.run(["ldd", sys.executable, *root.rglob("*.so")], capture_output=True, text=True).stdout
for library in set(re.findall(r"=> (/\S+)", needed)):
    copy(Path(library), libraries)
