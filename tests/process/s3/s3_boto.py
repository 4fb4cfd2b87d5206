"""boto3 with its defaults against an S3 server.

    s3_boto.py URL KEY SECRET FOLDER        FOLDER: files of s3_memory.sh, named by their sizes
"""
import http.client
import io
import os
import socket
import sys
import time
import urllib.parse

import boto3
from botocore.config import Config
from botocore.exceptions import ClientError

url, key, secret, folder = sys.argv[1:]
LARGE = "20000003"


def client(endpoint=url, **options):
    return boto3.client("s3", endpoint_url=endpoint, aws_access_key_id=key, aws_secret_access_key=secret,
                        region_name="us-east-1", **options)


def refused(code, call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        if error.response["Error"]["Code"] != code:
            sys.exit(f"{call.__name__}: {error}, not {code}")
        return
    sys.exit(f"{call.__name__} was not refused with {code}")


def expect(condition, what):
    if not condition:
        sys.exit(f"boto3: {what}")


def content(name):
    with open(os.path.join(folder, name), "rb") as f:
        return f.read()


def get(s3, name, Bucket="boto", **options):
    return s3.get_object(Bucket=Bucket, Key=name, **options)["Body"].read()


def use(method, signed, body=None, **headers):
    """What somebody without a key does with a presigned URL. Its host need not be known to anybody."""
    to = urllib.parse.urlsplit(signed)
    connection = http.client.HTTPConnection(urllib.parse.urlsplit(url).netloc, timeout=30)
    headers = {"Host": to.netloc, **{name.replace("_", "-"): value for name, value in headers.items()}}
    connection.request(method, to.path + "?" + to.query, body, headers)
    answer = connection.getresponse()
    return answer.status, answer.read(), answer.headers


def presigned(s3, mark):
    """By whoever signs as `s3`: `mark` is in each URL."""
    def sign(operation, **arguments):
        signed = s3.generate_presigned_url(operation, {"Bucket": "boto", **arguments})
        expect(mark in signed, f"not signed with {mark}: {signed}")
        return signed

    odd = "a b+c~(1)/ü//../x"
    put = sign("put_object", Key=odd, ContentType="text/plain", Metadata={"b": "2  3", "a": "1"})
    expect(use("PUT", put, b"data", content_type="text/html")[0] == 403, "another type than was signed")
    status, body, _ = use("PUT", put, b"data", content_type="text/plain", x_amz_meta_a="1", x_amz_meta_b="2  3")
    expect(status == 200, f"PUT: {body!r}")
    get = sign("get_object", Key=odd, ResponseContentDisposition='attachment; filename="x y.txt"')
    status, body, headers = use("GET", get)
    expect((status, body) == (200, b"data"), f"GET: {body!r}")
    expect(headers["Content-Disposition"] == 'attachment; filename="x y.txt"', "a header that the URL asks for")
    expect(headers["Content-Type"] == "text/plain" and headers["x-amz-meta-b"] == "2  3", "headers that were uploaded")
    for other in (get.replace("x%20y", "x%20z"), get.replace("boto/a", "boto/b"), get + "&acl", get + "&x-amz-acl=private"):
        expect(use("GET", other)[0] == 403, f"a changed URL: {other}")
    expect(use("DELETE", get)[0] == 403, "another method than was signed")
    expect(use("HEAD", sign("head_object", Key=odd))[0] == 200, "HEAD")

    upload = s3.create_multipart_upload(Bucket="boto", Key="parts")["UploadId"]
    status, _, headers = use("PUT", sign("upload_part", Key="parts", UploadId=upload, PartNumber=1), b"part")
    expect(status == 200, "a part")
    s3.complete_multipart_upload(Bucket="boto", Key="parts", UploadId=upload,
                                 MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": headers["ETag"]}]})
    expect(get_and_delete(sign, "parts") == b"part", "an upload of a presigned part")

    expect(b"<Key>a%20b%2Bc" in use("GET", sign("list_objects", Prefix="a"))[1], "a list")
    expect(use("DELETE", sign("delete_object", Key=odd))[0] == 204, "DELETE")
    expect(use("GET", get)[0] == 404, "an object that was deleted")
    short = s3.generate_presigned_url("get_object", {"Bucket": "boto", "Key": odd}, ExpiresIn=1)
    time.sleep(2.1)
    status, body, _ = use("GET", short)
    expect(status == 403 and b"<Code>AccessDenied</Code>" in body and b"expired" in body, f"a URL that has expired: {body!r}")


def get_and_delete(sign, name):
    body = use("GET", sign("get_object", Key=name))[1]
    expect(use("DELETE", sign("delete_object", Key=name))[0] == 204, "DELETE")
    return body


def buckets_as_hosts():
    """All names below s3.test are this server."""
    ask, port = socket.getaddrinfo, urllib.parse.urlsplit(url).port
    socket.getaddrinfo = lambda host, *rest, **more: ask("127.0.0.1" if host.endswith("s3.test") else host, *rest, **more)
    virtual = {"endpoint": f"http://s3.test:{port}"}
    for version, mark in (("s3v4", "X-Amz-Signature="), ("s3", "&Signature=")):
        s3 = client(**virtual, config=Config(signature_version=version, s3={"addressing_style": "virtual"}))
        expect(f"://boto.s3.test:{port}/?" in s3.generate_presigned_url("list_objects", {"Bucket": "boto"}), "no host of a bucket")
        if version == "s3v4":  # headers of version 2 are not accepted
            s3.create_bucket(Bucket="my.dots")
            s3.put_object(Bucket="my.dots", Key="a/b", Body=b"dots")
            expect(get(client(), "a/b", Bucket="my.dots") == b"dots", "the same bucket in the path")
            expect([o["Key"] for o in s3.list_objects_v2(Bucket="my.dots")["Contents"]] == ["a/b"], "a list")
            expect({"boto", "my.dots"} <= {b["Name"] for b in s3.list_buckets()["Buckets"]}, "all buckets")
        signed = s3.generate_presigned_url("get_object", {"Bucket": "my.dots", "Key": "a/b"})
        expect(use("GET", signed)[1] == b"dots", f"a presigned URL: {signed}")
        expect(use("GET", signed.replace("my.dots", "boto"))[0] == 403, "another bucket than was signed")
    s3 = client(**virtual, config=Config(signature_version="s3v4"))
    s3.delete_object(Bucket="my.dots", Key="a/b")
    s3.delete_bucket(Bucket="my.dots")


def small_end_behind_many_parts():
    """Its bytes are in a row of the database, and come with a second list of segments."""
    s3 = client(config=Config(read_timeout=10, retries={"total_max_attempts": 1}))
    where = {"Bucket": "boto", "Key": "many"}
    upload = {**where, "UploadId": s3.create_multipart_upload(**where)["UploadId"]}
    source = {"CopySource": f"boto/{LARGE}", "CopySourceRange": f"bytes=0-{(5 << 20) - 1}"}
    tags = [s3.upload_part_copy(**upload, **source, PartNumber=n)["CopyPartResult"]["ETag"] for n in range(1, 385)]
    tags.append(s3.upload_part(**upload, PartNumber=385, Body=b"end")["ETag"])
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"PartNumber": n, "ETag": t} for n, t in enumerate(tags, 1)]})
    expect(get(s3, "many", Range="bytes=-4096") == content(LARGE)[(5 << 20) - 4093:5 << 20] + b"end", "the end of many parts")
    s3.delete_object(**where)


def complete_again():
    """It succeeds if it was done, and not if another upload of the same bytes was."""
    s3 = client()
    for is_aborted in (False, True):
        upload = {"Bucket": "boto", "Key": "again"}
        upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
        parts = {"Parts": [{"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"same")["ETag"]}]}
        if is_aborted:
            s3.abort_multipart_upload(**upload)
            refused("NoSuchUpload", s3.complete_multipart_upload, **upload, MultipartUpload=parts)
        else:
            s3.complete_multipart_upload(**upload, MultipartUpload=parts)
            s3.complete_multipart_upload(**upload, MultipartUpload=parts)
    s3.delete_object(Bucket="boto", Key="again")


def main():
    s3 = client()
    names = sorted(name for name in os.listdir(folder) if name.isdigit())
    s3.create_bucket(Bucket="boto")
    for name in names:  # the largest in parts
        s3.upload_file(os.path.join(folder, name), "boto", name, ExtraArgs={"Metadata": {"size": name}})
    for name in names:
        out = io.BytesIO()
        s3.download_fileobj("boto", name, out)
        expect(out.getvalue() == content(name), f"other data came back: {name}")
        expect(s3.head_object(Bucket="boto", Key=name)["Metadata"] == {"size": name}, "other metadata")
    expect(get(s3, LARGE, Range="bytes=9999999-15000000") == content(LARGE)[9999999:15000001], "a range")

    s3.copy({"Bucket": "boto", "Key": LARGE}, "boto", "copy")
    expect(get(s3, "copy") == content(LARGE), "a copy")
    refused("PreconditionFailed", s3.get_object, Bucket="boto", Key="copy", IfMatch='"none"')
    refused("NoSuchKey", s3.get_object, Bucket="boto", Key="nothing")
    refused("BucketNotEmpty", s3.delete_bucket, Bucket="boto")
    refused("SignatureDoesNotMatch", boto3.client("s3", endpoint_url=url, aws_access_key_id=key, aws_secret_access_key="other",
                                                  region_name="us-east-1").list_buckets)

    pages = s3.get_paginator("list_objects_v2").paginate(Bucket="boto", PaginationConfig={"PageSize": 3})
    expect(sorted(o["Key"] for page in pages for o in page["Contents"]) == sorted([*names, "copy"]), "another list")
    presigned(s3, "&Signature=")
    presigned(client(config=Config(signature_version="s3v4")), "X-Amz-Signature=")
    buckets_as_hosts()
    small_end_behind_many_parts()
    complete_again()

    upload = s3.create_multipart_upload(Bucket="boto", Key="parts")["UploadId"]
    s3.abort_multipart_upload(Bucket="boto", Key="parts", UploadId=upload)
    refused("NoSuchUpload", s3.list_parts, Bucket="boto", Key="parts", UploadId=upload)

    gone = s3.delete_objects(Bucket="boto", Delete={"Objects": [{"Key": name} for name in [*names, "copy", "nothing"]]})
    expect(len(gone["Deleted"]) == len(names) + 2, "delete_objects")
    s3.delete_bucket(Bucket="boto")
    expect("boto" not in [b["Name"] for b in s3.list_buckets()["Buckets"]], "a bucket that was deleted")
    print(f"boto3 {boto3.__version__}")


main()
