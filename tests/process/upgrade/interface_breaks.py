#!/usr/bin/env python3
"""The interface check notices breaking changes, and lets compatible ones pass. Each case edits a copy of the source tree.

    interface_breaks.py BUILD_DIR
"""
import contextlib
import io
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

from interface import declared, library
from interface.compare import compare
from interface.facts import Facts

TOP = pathlib.Path(__file__).resolve().parents[3]
BREAKS, PASSES = 1, 0


def record_stub_library(facts, tree):
    script, stub = tree / "src/lib/symbols.map", tree / "stub.so"
    source = "".join(f"void {name}(void) {{}}" for name in re.findall(r"skerry_\w+", script.read_text()))
    subprocess.run(["gcc", "-shared", f"-Wl,--version-script={script}", "-o", stub, "-xc", "-"], input=source, text=True, check=True)
    library.record_symbols(facts, stub)


def record_api(facts, tree):
    declared.record_api(facts, json.loads((tree / "openapi.json").read_text()))


# For each file and its recorder: the verdict, a regular expression, and what replaces its first match.
CASES = {
    ("src/lib/symbols.map", record_stub_library): [
        (BREAKS, "skerry_flush;", ""),
        (BREAKS, r"(?s)SKERRY_1(.*)SKERRY_1", r"SKERRY_0\1SKERRY_0"),
        (PASSES, r"\Z", "SKERRY_99 { skerry_new; } SKERRY_1;"),
    ],
    ("src/lib/skerry.h", library.record_header): [
        (BREAKS, "int timeout_ms", "long timeout_ms"),
        (BREAKS, "uint64_t skerry_image_size", "uint32_t skerry_image_size"),
        (BREAKS, r"int result\), void", "long result), void"),
        (BREAKS, "uint64_t offset, len;", "uint64_t len, offset;"),
        (BREAKS, "uint32_t reserved;", r"\g<0> uint64_t more;"),
        (BREAKS, "SKERRY_CHANGED = 2", "SKERRY_CHANGED = 4"),
        (BREAKS, "32 << 20", "16 << 20"),
        (PASSES, "int timeout_ms", "int wait_ms"),
        (PASSES, "SKERRY_CHANGED = 2", r"SKERRY_NEW = 64, \g<0>"),
        (PASSES, "struct skerry;", r"\g<0> int skerry_new(void);"),
    ],
    ("openapi.json", record_api): [
        (BREAKS, '"maximum": 3600', '"maximum": 360'),
        (PASSES, '"maximum": 3600', '"maximum": 7200'),
        (BREAKS, '"/hidden"', '"/parents"'),
        (BREAKS, r'\["name", "size_bytes"\]', '["name", "size_bytes", "pool"]'),
        (BREAKS, r'"truncated": {', r'\g<0>"nullable": true, '),
        (BREAKS, r'"truncated",\s*"locks"', '"locks"'),
        (PASSES, r'\["name", "size_bytes"\]', '["name"]'),
        (PASSES, r'"truncated",\s*"locks"', r'\g<0>, "new"'),
    ],
    (f"{declared.CHART}/values.schema.json", declared.record_chart): [
        (BREAKS, '"kubeletDir"', '"kubeletPath"'),
        (BREAKS, '"boolean"', '"string"'),
        (BREAKS, '"Always",', ""),
        (BREAKS, '"tag": {', r'\g<0>"minLength": 1, '),
        (BREAKS, '"global": {', r'\g<0>"additionalProperties": false, '),
        (PASSES, '"Always",', r'\g<0> "Sometimes",'),
        (PASSES, '"tag": {', r'"digest": {"type": "string"}, \g<0>'),
    ],
    (f"{declared.CHART}/values.yaml", declared.record_chart): [
        (BREAKS, "prefix: k8s-", "prefix: kube-"),
        (PASSES, "cpu: ", "cpu: 1"),
    ],
    (f"{declared.CHART}/crds/skerrypool.yaml", declared.record_resources): [
        (BREAKS, "v1alpha1", "v1"),
        (BREAKS, "minSize:", "minimumSize:"),
        (BREAKS, "maximum: 7", "maximum: 5"),
        (BREAKS, r"\[MGT\]", "[GT]"),
        (BREAKS, "default: Retain", "default: Delete"),
        (BREAKS, "free: {type: string", "free: {type: integer"),
        (BREAKS, "( +)default: {}", r"\g<0>\n\1required: [quota]"),
        (BREAKS, "( +)- rule:", r"\1- rule: has(self.spec.quota)\n\g<0>"),
        (PASSES, "maximum: 7", "maximum: 9"),
        (PASSES, "( +)minSize:", r"\1new: {type: string}\n\g<0>"),
    ],
    ("src/kube/csi/options.c", declared.record_csi): [(BREAKS, '"iops"', '"maxIops"')],
    ("deploy/proxmox/SkerryPlugin.pm", declared.record_proxmox): [
        (BREAKS, "bwlimit content", "content"),
        (BREAKS, "maxLength +=> 40", "maxLength => 30"),
        (BREAKS, "optional => 1, fixed", "fixed"),
        (PASSES, "bwlimit content", r"\g<0> new"),
    ],
    ("deploy/opennebula/lib/datastore.rb", declared.record_opennebula): [
        (BREAKS, "/SKERRY_PREFIX", "/PREFIX"),
        (BREAKS, r"\|\| 'one'", "|| 'nebula'"),
    ],
    ("deploy/opennebula/oned.conf", declared.record_opennebula): [(BREAKS, ",ssh", ""), (PASSES, ",ssh", ",ssh,new")],
    ("deploy/openstack/skerry_cinder/driver.py", declared.record_cinder): [
        (BREAKS, r'ListOpt\("skerry_pools"', 'StrOpt("skerry_pools"'),
        (BREAKS, "min=1", "min=5"),
        (BREAKS, r"OPTIONS = \[", r'\g<0>cfg.StrOpt("skerry_new", required=True),'),
        (PASSES, r"OPTIONS = \[", r'\g<0>cfg.StrOpt("skerry_new"),'),
    ],
    ("deploy/openstack/skerry_cinder/qos.py", declared.record_cinder): [(BREAKS, ', "_max"', "")],
}


def record(recorder, tree, name):
    facts = Facts()
    recorder(facts, tree)
    (tree / name).write_text(facts.text())
    return tree / name


def wrong_verdicts(tree):
    for (name, recorder), cases in CASES.items():
        original, golden = (tree / name).read_text(), record(recorder, tree, "golden")
        for expected, pattern, replacement in cases:
            changed = re.sub(pattern, replacement, original, count=1)
            assert changed != original, f"{name} has no {pattern}"
            (tree / name).write_text(changed)
            with contextlib.redirect_stdout(io.StringIO()) as said:
                verdict = compare(golden, record(recorder, tree, "recording"))
            if verdict != expected:
                yield f"{name}: wrong verdict on {pattern} -> {replacement}\n{said.getvalue()}"
        (tree / name).write_text(original)


def main():
    with tempfile.TemporaryDirectory() as folder:
        for part in "deploy", "src/kube/csi", "src/lib", "tests/drivers/proxmox":
            shutil.copytree(TOP / part, pathlib.Path(folder, part))
        api = declared.read_api(pathlib.Path(sys.argv[1], "skerry").resolve())
        pathlib.Path(folder, "openapi.json").write_text(json.dumps(api))
        if wrong := "".join(wrong_verdicts(pathlib.Path(folder))):
            sys.exit(wrong)
    print(sum(map(len, CASES.values())), "changes were judged correctly")


if __name__ == "__main__":
    main()
