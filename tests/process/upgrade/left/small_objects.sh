#!/bin/bash
# Small objects of release 0.4 and the new kind are read, copied, replaced and deleted side by side, and return with a rollback.
# shellcheck source=tests/process/upgrade/left/common.sh
. "$(dirname "$0")/common.sh"
need_python boto3
release_start d7b88dc7 --size 256M

# objects write|verify|shuffle|sum BUCKET...
objects() {
    python3 - "$@" <<'END' || fail "objects $*"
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
        if deed == "sum":
            for algorithm in "MD5", "SHA512":
                s3.copy_object(**copy, CopySource=at, ChecksumAlgorithm=algorithm)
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

objects write old doomed
cli bucket set doomed --versioning enabled
objects shuffle doomed

upgrade
objects write new
cli snapshot create volume:s3@all
objects verify old
objects shuffle old new
objects sum old
cli volume check s3
cli snapshot rollback volume:s3@all --yes
objects write later
objects verify old new
cli bucket delete doomed --force --yes
until_true 60 says 'all(.name != "doomed")' bucket list || fail "the release's bucket is not deleted with its versions"
cli volume check s3
