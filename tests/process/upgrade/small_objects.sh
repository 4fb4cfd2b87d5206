#!/bin/bash
# Release 0.4 takes a volume of small objects back from an upgraded owner, and adds more. At level 5, their rows and the new kind
# are read, copied, replaced and deleted side by side, and return with a rollback.
#
#   tests/process/upgrade/small_objects.sh BUILD_DIR
# shellcheck source=tests/process/lib.sh
. "$(dirname "$0")/../lib.sh"
# shellcheck source=tests/process/upgrade/release.sh
. "$(dirname "$0")/release.sh"
need jq python3
python3 -c 'import boto3' 2>/dev/null || skip "no boto3"
release_select d7b88dc7
release_program
export AWS_EC2_METADATA_DISABLED=true SKERRY=$skerry DEMO=$dir/demo/demo.json

cli() { "$skerry" --admin "$(of 0 admin)" "$@"; }
is_upgraded() { cli -o json status | jq -e '.level >= 5'; }
owner() { cli -o json volume show s3 | jq -r '.owner[1:] | tonumber - 1'; }
restart() { # NODE PROGRAM
    node_kill "$1"
    node_restart "$1" "$2"
    until_true 60 is_whole "$1" || fail "node $1 does not come back"
}

# objects write|verify|shuffle BUCKET...
objects() {
    PYTHONPATH=$top/tests/process/s3 python3 -B - "$@" <<'END' || fail "objects $*"
import sys
from s3_clients import client

s3, deed, buckets, sizes = client(), sys.argv[1], sys.argv[2:], (1, 200, 2048, 2049, 9000)


def data(bucket, size):
    return (f"{bucket} {size};".encode() * size)[:size]


for bucket in buckets:
    if deed == "write":
        s3.create_bucket(Bucket=bucket)
    for size in sizes:
        at, copy = {"Bucket": bucket, "Key": str(size)}, {"Bucket": bucket, "Key": "copy"}
        if deed == "write":
            s3.put_object(**at, Body=data(bucket, size))
        if deed == "shuffle":  # the object ends as a part that was copied from its own copy
            s3.copy_object(**copy, CopySource=at)
            s3.put_object(**at, Body=b"other")
            assert s3.get_object(**copy)["Body"].read() == data(bucket, size)
            upload = at | {"UploadId": s3.create_multipart_upload(**at)["UploadId"]}
            etag = s3.upload_part_copy(**upload, PartNumber=1, CopySource=copy)["CopyPartResult"]["ETag"]
            s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
            s3.delete_object(**copy)
        assert s3.get_object(**at)["Body"].read() == data(bucket, size)
        assert s3.get_object(**at, Range=f"bytes={size // 2}-")["Body"].read() == data(bucket, size)[size // 2:]
END
}

skerry=$old demo_start --size 256M
until_true 60 has_voters 0 3 || fail "the cluster has fewer than three voters"
objects write old

# Of the two other nodes, one becomes the owner.
first=$(owner)
others=($(((first + 1) % 3)) $(((first + 2) % 3)))
for i in "${others[@]}"; do restart "$i" "$skerry"; done
has_moved() { [ "$(owner)" != "$first" ] || { restart "$first" "$old" && false; }; }
until_true 90 has_moved || fail "no upgraded node owns the volume"
objects write mixed
for i in "${others[@]}"; do restart "$i" "$old"; done
objects write back

for i in 0 1 2; do restart $i "$skerry"; done
until_true 60 is_upgraded || fail "the feature level does not rise"
objects write new
cli snapshot create volume:s3@all
objects verify old mixed back
objects shuffle old mixed back new
cli volume check s3
cli snapshot rollback volume:s3@all --yes
objects write later
objects verify old mixed back new
cli volume check s3
