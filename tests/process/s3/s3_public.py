"""What somebody without a key can do: read what is public-read, and nothing else.

    s3_public.py URL KEY SECRET [others OTHER_KEY OTHER_SECRET | leave | closed]

For each way in which a bucket or an object comes to its ACL, curl tries to read it, without a signature. It also sends every
operation that botocore knows, to a public and a private object in a public and a private bucket. With a key of another user,
he tries the same. `leave` makes a public and a private object, and `closed` looks at them where nothing is public.
"""
import hashlib
import http.client
import re
import subprocess
import sys
import urllib.parse

import boto3
import s3_sign
from botocore.config import Config
from botocore.exceptions import ClientError

URL, KEY, SECRET, WHAT, *OTHER = sys.argv[1:] + [""] * (len(sys.argv) == 4)
BUCKET, DATA, PART = "public", b"a picture", 5 << 20
EVERYBODY = {"Type": "Group", "URI": "http://acs.amazonaws.com/groups/global/AllUsers"}

# Who may do it, if not the owner alone.
OF_OBJECT = {"GetObject", "HeadObject", "GetObjectAttributes"}
OF_BUCKET = {"HeadBucket", "ListObjects", "ListObjectsV2", "ListObjectVersions", "ListMultipartUploads"}
WITH_ANY_KEY = {"ListBuckets", "ListDirectoryBuckets", "CreateBucket"}


def client(key, secret):
    return boto3.client("s3", endpoint_url=URL, aws_access_key_id=key, aws_secret_access_key=secret, region_name="us-east-1",
                        config=Config(s3={"addressing_style": "path"}))


def expect(condition, what):
    if not condition:
        sys.exit(f"FAILED: {what}")


# ---- Ways to an ACL ----


def put(s3, key, **acl):
    s3.put_object(Bucket=BUCKET, Key=key, Body=DATA, **acl)


def copy(s3, key, source, **acl):
    s3.copy_object(Bucket=BUCKET, Key=key, CopySource={"Bucket": BUCKET, "Key": source}, **acl)


def upload(s3, key, **acl):
    where = {"Bucket": BUCKET, "Key": key}
    where["UploadId"] = s3.create_multipart_upload(**where, **acl)["UploadId"]
    etag = s3.upload_part(**where, PartNumber=1, Body=DATA)["ETag"]
    s3.complete_multipart_upload(**where, MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})


def set_acl(s3, key, **acl):
    s3.put_object_acl(Bucket=BUCKET, Key=key, **acl)


def document(s3, is_public):
    """As tools make it: what is there, with a grant more or less."""
    acl = s3.get_bucket_acl(Bucket=BUCKET)
    grants = [g for g in acl["Grants"] if g["Grantee"]["Type"] != "Group"]
    return {"Owner": acl["Owner"], "Grants": grants + [{"Grantee": EVERYBODY, "Permission": "READ"}] * is_public}


def objects(s3):
    """Some keys, and whether everybody may read them."""
    public = {"ACL": "public-read"}
    put(s3, "put")
    put(s3, "put public", **public)
    put(s3, "put private", ACL="private")
    put(s3, "put for the bucket's owner", ACL="bucket-owner-full-control")
    put(s3, "written over", **public)
    put(s3, "written over")
    put(s3, "written over public")
    put(s3, "written over public", **public)
    copy(s3, "copy of public", "put public")
    copy(s3, "copy public", "put", **public)
    copy(s3, "copy over public", "put public", **public)
    copy(s3, "copy over public", "put")
    upload(s3, "upload")
    upload(s3, "upload public", **public)
    upload(s3, "upload over public", **public)
    upload(s3, "upload over public")
    for key, acls in {"set public": [public], "set private": [public, {"ACL": "private"}],
                      "document public": [{"AccessControlPolicy": document(s3, True)}],
                      "document private": [public, {"AccessControlPolicy": document(s3, False)}]}.items():
        put(s3, key)
        for acl in acls:
            set_acl(s3, key, **acl)
    return {"put": False, "put public": True, "put private": False, "put for the bucket's owner": False, "written over": False,
            "written over public": True, "copy of public": False, "copy public": True, "copy over public": False,
            "upload": False, "upload public": True, "upload over public": False, "set public": True, "set private": False,
            "document public": True, "document private": False}


def buckets(s3):
    """Ways to make it, or to change it; and whether everybody may list it."""
    yield "made", False, lambda: s3.create_bucket(Bucket=BUCKET)
    yield "set public", True, lambda: s3.put_bucket_acl(Bucket=BUCKET, ACL="public-read")
    yield "made again", False, lambda: s3.create_bucket(Bucket=BUCKET)
    yield "made again public", True, lambda: s3.create_bucket(Bucket=BUCKET, ACL="public-read")
    yield "document private", False, lambda: s3.put_bucket_acl(Bucket=BUCKET, AccessControlPolicy=document(s3, False))
    yield "document public", True, lambda: s3.put_bucket_acl(Bucket=BUCKET, AccessControlPolicy=document(s3, True))


# ---- Requests of others ----


def by_curl(method, target, headers, body):
    """Without a key."""
    command = ["curl", "-sS", "--max-time", "30", "--path-as-is", "-w", "\n%{http_code}", URL + target]
    command += ["-I"] if method == "HEAD" else ["-X", method]
    for name, value in headers.items():
        command += ["-H", f"{name}: {value}"]
    said = subprocess.run(command + (["--data-binary", body] if body else []), stdout=subprocess.PIPE, check=True).stdout
    answer, status = said.rsplit(b"\n", 1)
    return int(status), answer


def by_other(method, target, headers, body):
    host = urllib.parse.urlsplit(URL).netloc
    connection = http.client.HTTPConnection(host, timeout=30)
    data = body.encode()
    signed = s3_sign.signed(host, OTHER[0], OTHER[1], method, target, headers, hashlib.sha256(data).hexdigest())
    connection.request(method, target, data, signed)
    answer = connection.getresponse()
    return answer.status, answer.read()


def has_member(operation, name):
    return operation.input_shape is not None and name in operation.input_shape.members


def shape_request(operation, key, upload_id):
    """A request as the model has it, with all that it needs."""
    path, query, headers = "/", operation.http["requestUri"].partition("?")[2], {}
    if has_member(operation, "Bucket"):
        path += BUCKET + ("/" + urllib.parse.quote(key) if key else "")
    for name in operation.input_shape.required_members if operation.input_shape else ():
        place = operation.input_shape.members[name].serialization
        value = {"UploadId": upload_id, "CopySource": f"{BUCKET}/put", "ObjectAttributes": "ETag"}.get(name, "1")
        if place.get("location") == "querystring":
            query += f"&{place['name']}={value}"
        elif place.get("location") == "header":
            headers[place["name"]] = value
    method = operation.http["method"]
    return method, path + ("?" + query.strip("&") if query else ""), headers, "x" * (method in ("PUT", "POST"))


def try_operations(s3, ask, operations, keys, is_listed, upload_id):
    """On the bucket, and on each object."""
    count = 0
    for name in operations:
        operation = s3.meta.service_model.operation_model(name)
        of_object = has_member(operation, "Key")
        for key, is_public in keys.items() if of_object else [("", is_listed)]:
            method, target, headers, body = shape_request(operation, key, upload_id)
            status, answer = ask(method, target, headers, body)
            may = is_public and name in (OF_OBJECT if of_object else OF_BUCKET)
            code = re.search(b"<Code>(.*?)</Code>", answer)
            shown = f"{ask.__name__} {name} {method} {target}: {status} {answer[:300]!r}"
            if ask is by_curl or may:
                expect(status == (200 if may else 403), shown)
                expect(may or method == "HEAD" or (code and code[1] == b"AccessDenied"), shown)
            expect(may or status >= 400, shown)  # with a key, what is wrong with a request comes before whose bucket it is
            expect(not may or name != "GetObject" or answer == DATA, shown)
            count += 1
    return count


def ranges(ask, keys, is_listed):
    for key, is_public in keys.items():
        target = f"/{BUCKET}/{urllib.parse.quote(key)}"
        status, answer = ask("GET", target, {"Range": "bytes=2-8"}, "")
        expect((status, answer) == (206, DATA[2:9]) if is_public else status == 403, f"a range of {key}: {status} {answer!r}")
        status, _ = ask("GET", target, {"x-amz-expected-bucket-owner": "somebody"}, "")
        expect(status == 403, f"{key} of a bucket with another owner: {status}")
    status, answer = ask("GET", f"/{BUCKET}/none", {}, "")
    expect((status, b"NoSuchKey" in answer) == ((404, True) if is_listed else (403, False)), f"no object: {status} {answer!r}")


# ---- What owners see ----


def grants(acl):
    return [(g["Grantee"].get("ID") or g["Grantee"]["URI"], g["Permission"]) for g in acl["Grants"]]


def acls_are_told(s3, keys, is_listed):
    for acl, is_public in [(s3.get_bucket_acl(Bucket=BUCKET), is_listed)] + [
            (s3.get_object_acl(Bucket=BUCKET, Key=key), is_public) for key, is_public in keys.items()]:
        wanted = [(acl["Owner"]["ID"], "FULL_CONTROL")] + [(EVERYBODY["URI"], "READ")] * is_public
        expect(sorted(grants(acl)) == sorted(wanted), f"{grants(acl)}, not {wanted}")


def refused(code, call, **arguments):
    try:
        call(**arguments)
    except ClientError as error:
        expect(error.response["Error"]["Code"] == code, f"{call.__name__} {arguments}: {error}, not {code}")
        return
    sys.exit(f"FAILED: {call.__name__} {arguments} was not refused with {code}")


def other_acls_are_refused(s3):
    here = {"Bucket": BUCKET, "Key": "put"}
    refused("InvalidArgument", s3.put_object, **here, ACL="publicread")
    refused("InvalidArgument", s3.put_object, **here, ACL="private", GrantRead='uri="' + EVERYBODY["URI"] + '"')
    refused("MissingSecurityHeader", s3.put_bucket_acl, Bucket=BUCKET)
    refused("NoSuchKey", s3.put_object_acl, Bucket=BUCKET, Key="none", ACL="private")


def seen(s3):
    """All that somebody could have changed."""
    listed = s3.list_objects_v2(Bucket=BUCKET)["Contents"]
    return listed, s3.list_multipart_uploads(Bucket=BUCKET)["Uploads"], [b["Name"] for b in s3.list_buckets()["Buckets"]]


def leave(s3):
    s3.create_bucket(Bucket="pictures", ACL="public-read")
    s3.put_object(Bucket="pictures", Key="open", ACL="public-read")
    s3.put_object(Bucket="pictures", Key="closed")


def closed(s3):
    """What was public stays so for other servers, and nothing becomes it here."""
    expect(len(s3.get_object_acl(Bucket="pictures", Key="open")["Grants"]) == 2, "the ACL has gone")
    refused("AccessDenied", s3.put_object, Bucket="pictures", Key="new", ACL="public-read")
    refused("AccessDenied", s3.put_bucket_acl, Bucket="pictures", ACL="public-read")
    s3.put_object(Bucket="pictures", Key="new", ACL="private")
    for target in "/pictures", "/pictures/none", "/none", "/":
        expect(by_curl("GET", target, {}, "")[0] == 403, f"{target} was answered")


def main():
    if WHAT in ("leave", "closed"):
        return {"leave": leave, "closed": closed}[WHAT](client(KEY, SECRET))
    s3, count, keys, before = client(KEY, SECRET), 0, {}, None
    every = s3.meta.service_model.operation_names
    for way, is_listed, make in buckets(s3):
        make()
        if not keys:
            keys = objects(s3)
            upload_id = s3.create_multipart_upload(Bucket=BUCKET, Key="begun", ACL="public-read")["UploadId"]
            before = seen(s3)
        acls_are_told(s3, keys, is_listed)
        two = {key: keys[key] for key in ("put", "put public")}
        for ask in [by_curl] + [by_other] * bool(OTHER):
            if way in ("made", "set public"):
                operations = [name for name in every if ask is by_curl or name not in WITH_ANY_KEY]
                count += try_operations(s3, ask, operations, two, is_listed, upload_id)
                ranges(ask, two, is_listed)
            count += try_operations(s3, ask, OF_OBJECT if way == "made" else OF_BUCKET, keys, is_listed, upload_id)
        expect(seen(s3) == before, "something was changed by somebody else")
    status, answer = by_curl("GET", f"/{BUCKET}/put%20public?response-content-type=text/html", {}, "")
    expect(status == 400 and b"InvalidRequest" in answer, f"a link that changes a header: {status} {answer!r}")
    other_acls_are_refused(s3)
    expect(seen(s3) == before, "something was changed by what was refused")
    s3.abort_multipart_upload(Bucket=BUCKET, Key="begun", UploadId=upload_id)
    s3.delete_objects(Bucket=BUCKET, Delete={"Objects": [{"Key": key} for key in keys]})
    s3.delete_bucket(Bucket=BUCKET)
    print(f"{len(keys)} objects, {count} requests of others")


if __name__ == "__main__":
    main()
