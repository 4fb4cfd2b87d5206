#!/usr/bin/env python3
"""Stores the first bytes of a file over NFS and S3, or compares what was stored (coded.sh).

    coded.py put|get DEMO_DIRECTORY FILE
"""
import http.client
import json
import sys

import s3_sign
from nfs_load import CREATE, GUARDED, Client

WHAT, DIRECTORY, PATH = sys.argv[1:]
with open(f"{DIRECTORY}/demo.json", encoding="utf-8") as demo_file:
    DEMO = json.load(demo_file)
with open(PATH, "rb") as data_file:
    OBJECT = data_file.read(3000001)
FILE = OBJECT[:60001]
NODE = DEMO["nodes"][0]


def s3(method, target, body=b""):
    host = NODE["s3"].removeprefix("http://")
    connection = http.client.HTTPConnection(host, timeout=60)
    headers = s3_sign.signed(host, DEMO["s3_key"], DEMO["s3_secret"], method, target, {}, "UNSIGNED-PAYLOAD")
    connection.request(method, target, body, headers)
    answer = connection.getresponse()
    assert answer.status == 200, (method, target, answer.status)
    return answer.read()


client = Client([int(NODE["nfs"]["port"])])
root = client.mount("files")
if WHAT == "put":
    client.write(client.make(CREATE, root, "file", GUARDED), FILE)
    s3("PUT", "/bucket")
    s3("PUT", "/bucket/object", OBJECT)
assert client.read(client.lookup(root, "file")) == FILE
assert s3("GET", "/bucket/object") == OBJECT
