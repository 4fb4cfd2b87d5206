"""What a request can say beside what it has to: obeyed, refused, or of no consequence.

    s3_asked.py ADDR:PORT ACCESS_KEY SECRET

botocore's model has every operation with all its headers, parameters and elements of bodies. Each is sent with a value that
has to make a difference (PROOFS). What is neither refused nor seen to be obeyed is a fault, and so is what is not in PROOFS.
What a request needs to find is missing once, too (MISSING).
"""

import copy
import hashlib
import http.client
import re
import sys
import urllib.parse
from datetime import datetime, timezone

import botocore.serialize
import botocore.session
import s3_sign

HOST, ACCESS, SECRET = sys.argv[1:]
CONNECTION = http.client.HTTPConnection(HOST, timeout=30)
MODEL = botocore.session.get_session().get_service_model("s3")
SERIALIZER = botocore.serialize.create_serializer("rest-xml", include_validation=False)
PAST, FUTURE = datetime(2000, 1, 1, tzinfo=timezone.utc), datetime(2100, 1, 1, tzinfo=timezone.utc)
OTHER = '"' + "0" * 32 + '"'  # an ETag that nothing has
STATUS = {"AccessDenied": 403, "PreconditionFailed": 412, "NotImplemented": 501, "NoSuchVersion": 404, "InvalidRequest": 400,
          "InvalidPart": 400}
DATA = b"0123456789"
CORS = {"CORSRules": [{"AllowedOrigins": ["*"], "AllowedMethods": ["GET"]}]}
COPY = "<CopySource>"
# Their documents are refused if they have an unknown element. s3_features.py shows that the known ones are obeyed.
DOCUMENTS = {
    "PutBucketVersioning": {"VersioningConfiguration": {"Status": "Suspended"}, "Bucket": "asked-empty"},
    "PutBucketPolicy": {"Policy": '{"Statement": {"Effect": "Deny", "Principal": {"AWS": "x"}, "Action": "*", "Resource": "*"}}'},
    "PutBucketEncryption": {"Bucket": "asked-empty", "ServerSideEncryptionConfiguration": {
        "Rules": [{"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}]}},
    "PutObjectLockConfiguration": {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled"}},
    "PutObjectLegalHold": {"LegalHold": {"Status": "OFF"}, "Bucket": "asked-lock"},
    "PutObjectRetention": {"Retention": {}, "Bucket": "asked-lock"},
    "GetObjectLegalHold": {"Bucket": "asked-lock"}, "GetObjectRetention": {"Bucket": "asked-lock"},
    **{name: {"LifecycleConfiguration": {"Rules": [{"Status": "Disabled", "Prefix": "", "Expiration": {"Days": 1}}]}}
       for name in ("PutBucketLifecycle", "PutBucketLifecycleConfiguration")},
}


class Answer:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()
        code = re.search(rb"<Code>(\w+)</Code>", self.body)
        self.code = code.group(1).decode() if code else "NotModified" if self.status == 304 else None

    def __repr__(self):
        return f"{self.status} {self.code} {self.body[:200]!r}"

    def find(self, element):
        return [text.decode() for text in re.findall(b"<%s>([^<]*)</%s>" % ((element.encode(),) * 2), self.body)]


def send(method, target, headers, body):
    signed = s3_sign.signed(HOST, ACCESS, SECRET, method, target, headers, hashlib.sha256(body).hexdigest())
    CONNECTION.request(method, target, body or None, signed)
    answer = Answer(CONNECTION.getresponse())
    if "Content-Length" in headers:  # a wrong one: the rest would be taken for the next request
        CONNECTION.close()
    return answer


def call(name, **said):
    """As the model writes it, without what clients add."""
    operation = MODEL.operation_model(name)
    request = SERIALIZER.serialize_to_request(said, operation)
    params = [f"{urllib.parse.quote(k, '')}={urllib.parse.quote(str(v), '')}" for k, v in (request["query_string"] or {}).items()]
    target = request["url_path"] + "".join("&?"[i == 0 and "?" not in request["url_path"]] + p for i, p in enumerate(params))
    body = request["body"] or b""
    return send(request["method"], target, {k: str(v) for k, v in request["headers"].items()},
                body if isinstance(body, bytes) else body.encode())


# ---- What is there ----


class World:
    """Buckets `asked`, `asked-empty`, and not `asked-new`; two objects, and an upload to one of them, with a part."""
    def __init__(self):
        self.me = call("ListBuckets").find("ID")[0]
        self.upload = self.etag = self.state = None

    def restore(self):
        if self.state is not None and self.seen() == self.state:
            return
        for bucket in "asked", "asked-empty":
            call("CreateBucket", Bucket=bucket)
        self.clear("asked-new")
        for key in "there", "a/b ü":
            call("PutObject", Bucket="asked", Key=key, Body=DATA, ContentType="text/old")
        for key in call("ListObjectsV2", Bucket="asked").find("Key"):
            if key not in ("there", "a/b ü"):
                call("DeleteObject", Bucket="asked", Key=key)
        for upload in call("ListMultipartUploads", Bucket="asked").find("UploadId"):
            call("AbortMultipartUpload", Bucket="asked", Key="there", UploadId=upload)
        self.upload = call("CreateMultipartUpload", Bucket="asked", Key="there").find("UploadId")[0]
        self.etag = call("UploadPart", Bucket="asked", Key="there", UploadId=self.upload, PartNumber=1, Body=DATA).headers["ETag"]
        call("DeleteBucketCors", Bucket="asked")
        call("DeletePublicAccessBlock", Bucket="asked")
        call("DeleteBucketOwnershipControls", Bucket="asked")
        self.state = self.seen()

    def clear(self, bucket):
        if call("HeadBucket", Bucket=bucket).status == 200:
            call("DeleteBucket", Bucket=bucket)

    def seen(self):
        """All that a request could change. (The time at which a bucket was made is the same for good.)"""
        return [re.sub(rb"<RequestId>.*?<", b"<", call(name, **said).body) for name, said in (
            ("ListBuckets", {}), ("ListObjectsV2", {"Bucket": "asked"}), ("ListMultipartUploads", {"Bucket": "asked"}),
            ("ListParts", {"Bucket": "asked", "Key": "there", "UploadId": self.upload}), ("GetBucketCors", {"Bucket": "asked"}),
            ("GetPublicAccessBlock", {"Bucket": "asked"}), ("GetBucketOwnershipControls", {"Bucket": "asked"}))]

    def parts(self):
        return call("ListParts", Bucket="asked", Key="there", UploadId=self.upload).body.decode()

    def result(self, name):
        """The object that a request has made, after an upload that it began has ended."""
        if name == "CreateMultipartUpload":
            upload = next(u for u in call("ListMultipartUploads", Bucket="asked").find("UploadId") if u != self.upload)
            etag = call("UploadPart", Bucket="asked", Key="there", UploadId=upload, PartNumber=1, Body=DATA).headers["ETag"]
            call("CompleteMultipartUpload", Bucket="asked", Key="there", UploadId=upload,
                 MultipartUpload={"Parts": [{"PartNumber": 1, "ETag": etag}]})
        return call("HeadObject", Bucket="asked", Key="there")

    def needed(self, name, member, shape):
        """What a request has to say."""
        special = {
            "Bucket": {"CreateBucket": "asked-new", "DeleteBucket": "asked-empty"}.get(name, "asked"), "Key": "there",
            "UploadId": self.upload, "PartNumber": 1, "CopySource": "asked/a/b%20%C3%BC", "ObjectAttributes": ["ETag"],
            "Delete": {"Objects": [{"Key": "there"}]}, "CORSConfiguration": CORS,
            "PublicAccessBlockConfiguration": {"BlockPublicAcls": True},
            "OwnershipControls": {"Rules": [{"ObjectOwnership": "ObjectWriter"}]}}
        return special[member] if member in special else sample(shape)

    def request(self, name):
        shape = MODEL.operation_model(name).input_shape
        said = {member: self.needed(name, member, shape.members[member]) for member in shape.required_members} if shape else {}
        parts = {"Parts": [{"PartNumber": 1, "ETag": self.etag}]}
        said.update({"PutObject": {"Body": b"data"}, "UploadPart": {"Body": b"data"}, "PutBucketAcl": {"ACL": "private"},
                     "PutObjectAcl": {"ACL": "private"}, "CompleteMultipartUpload": {"MultipartUpload": parts},
                     "CreateBucket": {"CreateBucketConfiguration": {"LocationConstraint": "eu-west-1"}}}.get(name, {}))
        return {**said, **DOCUMENTS.get(name, {})}


def sample(shape):
    """Anything that the model allows."""
    if shape.type_name == "structure":
        return {member: sample(shape.members[member]) for member in shape.required_members}
    if shape.type_name == "list":
        return [sample(shape.member)]
    return {"string": (getattr(shape, "enum", None) or ["x"])[0], "integer": 1, "long": 1, "boolean": True, "blob": b"x",
            "timestamp": FUTURE}.get(shape.type_name, {})


# ---- What has to come of it ----


class Proof:
    """`value`: what is said; `also`: what has to be said with it."""
    def __init__(self, value, also=None):
        self.value, self.also = value, also or {}


class Refused(Proof):
    """With one of these codes."""
    def __init__(self, codes, value, also=None):
        super().__init__(value, also)
        self.codes = codes.split("|")

    def fault(self, world, _, answer):
        # HEAD has no body for a code.
        known = answer.code in self.codes or (answer.code is None and answer.status in [STATUS.get(code) for code in self.codes])
        return None if known else f"not refused with {self.codes}"


class Obeyed(Proof):
    """As `test` sees in the answer, or in the object that was made."""
    def __init__(self, test, value, also=None):
        super().__init__(value, also)
        self.test = test

    def fault(self, world, name, answer):
        return None if answer.status < 400 and self.test(world, name, answer) else "not obeyed"


class Harmless(Proof):
    """Nothing could come of it: that is the reason."""
    def __init__(self, why, value, also=None):
        super().__init__(value, also)
        self.why = why

    def fault(self, *_):
        return None


def by_answer(test):
    return lambda world, name, answer: test(answer)


def told(header, value):
    return by_answer(lambda answer: answer.headers[header] == value)


def kept(header, value):
    return lambda world, name, answer: world.result(name).headers[header] == value


def shown(element, *values):
    return by_answer(lambda answer: answer.find(element) == list(values))


def setting(name, element, value, bucket="asked"):
    return lambda *_: value in call(name, Bucket=bucket).find(element)


def grants(*permissions):
    """What everybody may do now, in the bucket that was made or with the object."""
    def test(world, name, _):
        if name == "CreateBucket":
            acl = call("GetBucketAcl", Bucket="asked-new")
        elif name == "PutBucketAcl":
            acl = call("GetBucketAcl", Bucket="asked")
        else:
            world.result(name)
            acl = call("GetObjectAcl", Bucket="asked", Key="there")
        return sorted(acl.find("Permission")) == list(permissions)
    return test


def sums(kind, length):
    return Refused("BadDigest|InvalidRequest|InvalidPart", "A" * length + "=" * (-length % 4))


REPLACE = {"MetadataDirective": "REPLACE"}  # only CopyObject has it
NO_ENCRYPTION = Refused("NotImplemented", "x")
HALF_A_KEY = Refused("InvalidArgument|InvalidRequest", "x")
NOTHING_LOCKED = "no object is locked, and no version kept"
PROOFS = {
    "ExpectedBucketOwner": Refused("AccessDenied", "111122223333"),
    "ExpectedSourceBucketOwner": Refused("AccessDenied", "111122223333"),

    # Conditions
    "IfMatch": Refused("PreconditionFailed", OTHER),
    "IfNoneMatch": Refused("PreconditionFailed|NotModified", "*"),
    "IfModifiedSince": Refused("NotModified", FUTURE),
    "IfUnmodifiedSince": Refused("PreconditionFailed", PAST),
    "IfMatchInitiatedTime": Refused("NotImplemented", PAST),
    "IfMatchLastModifiedTime": Refused("NotImplemented", PAST),
    "IfMatchSize": Refused("NotImplemented", 1),
    "CopySourceIfMatch": Refused("PreconditionFailed", OTHER),
    "CopySourceIfNoneMatch": Refused("PreconditionFailed", "*"),
    "CopySourceIfModifiedSince": Refused("PreconditionFailed", FUTURE),
    "CopySourceIfUnmodifiedSince": Refused("PreconditionFailed", PAST),
    "VersionId": Refused("NoSuchVersion", "other"),
    "WriteOffsetBytes": Refused("NotImplemented", 10),
    "MpuObjectSize": Refused("InvalidRequest", 11),
    "Delete.Objects.VersionId": Refused("NoSuchVersion", "other"),
    "Delete.Objects.ETag": Refused("PreconditionFailed", OTHER),
    "Delete.Objects.LastModifiedTime": Refused("NotImplemented", PAST),
    "Delete.Objects.Size": Refused("NotImplemented", 1),

    # What the bytes are
    "ContentLength": Refused("XAmzContentSHA256Mismatch", 2),
    "ContentMD5": Refused("BadDigest", "A" * 22 + "=="),
    "ChecksumCRC32": sums("CRC32", 6),
    "ChecksumCRC32C": sums("CRC32C", 6),
    "ChecksumCRC64NVME": sums("CRC64NVME", 11),
    "ChecksumSHA1": sums("SHA1", 27),
    "ChecksumSHA256": sums("SHA256", 43),
    "ChecksumSHA512": sums("SHA512", 86),
    "ChecksumMD5": sums("MD5", 22),
    "ChecksumXXHASH64": sums("XXHASH64", 11),
    "ChecksumXXHASH3": sums("XXHASH3", 11),
    "ChecksumXXHASH128": sums("XXHASH128", 22),
    "ChecksumAlgorithm": Refused("InvalidRequest", "SHA1"),  # a body without that checksum
    "CopyObject.ChecksumAlgorithm": Obeyed(by_answer(lambda a: a.find("ChecksumSHA1")), "SHA1"),
    "CreateMultipartUpload.ChecksumAlgorithm": Obeyed(told("x-amz-checksum-algorithm", "SHA1"), "SHA1"),
    "CreateMultipartUpload.ChecksumType": Obeyed(told("x-amz-checksum-type", "COMPOSITE"), "COMPOSITE",
                                                 {"ChecksumAlgorithm": "CRC32"}),
    "CompleteMultipartUpload.ChecksumType": Refused("InvalidRequest", "COMPOSITE"),
    "ChecksumMode": Obeyed(by_answer(lambda a: a.headers["x-amz-checksum-crc64nvme"]), "ENABLED"),

    # What is kept with an object
    "CacheControl": Obeyed(kept("Cache-Control", "no-store"), "no-store", REPLACE),
    "ContentDisposition": Obeyed(kept("Content-Disposition", "inline"), "inline", REPLACE),
    "ContentEncoding": Obeyed(kept("Content-Encoding", "gzip"), "gzip", REPLACE),
    "ContentLanguage": Obeyed(kept("Content-Language", "de"), "de", REPLACE),
    "ContentType": Obeyed(kept("Content-Type", "text/new"), "text/new", REPLACE),
    "Expires": Obeyed(kept("Expires", "Fri, 01 Jan 2100 00:00:00 GMT"), FUTURE, REPLACE),
    "Metadata": Obeyed(kept("x-amz-meta-a", "b"), {"a": "b"}, REPLACE),
    "MetadataDirective": Obeyed(kept("Content-Type", "text/new"), "REPLACE", {"ContentType": "text/new"}),
    "WebsiteRedirectLocation": Obeyed(kept("x-amz-website-redirect-location", "/x"), "/x", REPLACE),

    # What cannot be here
    "BucketKeyEnabled": Refused("NotImplemented", True),
    "ServerSideEncryption": Refused("NotImplemented", "aws:kms"),
    "SSEKMSKeyId": NO_ENCRYPTION, "SSEKMSEncryptionContext": NO_ENCRYPTION,
    **{f"{of}SSECustomer{what}": HALF_A_KEY for of in ("", "CopySource") for what in ("Algorithm", "Key", "KeyMD5")},
    **{f"ListParts.SSECustomer{what}": Harmless("no data is read", "x") for what in ("Algorithm", "Key", "KeyMD5")},
    "ObjectLockMode": Refused("InvalidArgument", "GOVERNANCE"),
    "ObjectLockRetainUntilDate": Refused("InvalidArgument", FUTURE),
    "ObjectLockLegalHoldStatus": Refused("InvalidRequest", "ON"),
    "ObjectLockEnabledForBucket": Obeyed(setting("GetObjectLockConfiguration", "ObjectLockEnabled", "Enabled", "asked-new"), True),
    "Token": Harmless("object lock needs none", "x"),
    "ConfirmRemoveSelfBucketAccess": Harmless("an owner can always change the policy", True),
    "TransitionDefaultMinimumObjectSize": Harmless("there are no transitions", "varies_by_storage_class"),
    "SkipDestinationValidation": Harmless("there are no destinations", True),
    "BucketLoggingStatus.LoggingEnabled": Refused("NotImplemented", {"TargetBucket": "asked", "TargetPrefix": "x"}),
    "NotificationConfiguration.EventBridgeConfiguration": Refused("NotImplemented", {}),
    **{f"NotificationConfiguration.{kind}Configuration": Refused("NotImplemented", {"Id": "x"})
       for kind in ("Topic", "Queue", "CloudFunction")},
    **{f"NotificationConfiguration.{kind}Configurations": Refused("NotImplemented", [{"Id": "x"}])
       for kind in ("Topic", "Queue", "LambdaFunction")},
    "BucketNamespace": Refused("NotImplemented", "account-regional"),
    "StorageClass": Refused("InvalidStorageClass", "GLACIER"),
    "Tagging": Obeyed(kept("x-amz-tagging-count", "1"), "a=b", {"TaggingDirective": "REPLACE"}),
    "TaggingDirective": Obeyed(kept("x-amz-tagging-count", None), "COPY", {"Tagging": "a=b"}),
    "CreateBucketConfiguration.Location": Refused("NotImplemented", {"Type": "AvailabilityZone", "Name": "x"}),
    "CreateBucketConfiguration.Bucket": Refused("NotImplemented", {"Type": "Directory", "DataRedundancy": "SingleAvailabilityZone"}),
    "CreateBucketConfiguration.Tags": Obeyed(setting("GetBucketTagging", "Key", "a", "asked-new"), [{"Key": "a", "Value": "b"}]),

    # Who may do it
    "ACL": Obeyed(grants("FULL_CONTROL", "READ"), "public-read"),
    "AccessControlPolicy": Obeyed(grants("READ"), {"Owner": {"ID": "x"}, "Grants": [
        {"Grantee": {"Type": "CanonicalUser", "ID": "somebody"}, "Permission": "READ"}]}, {"ACL": None}),
    **{f"Grant{right}": Obeyed(grants(re.sub("(?<=[a-z])(?=[A-Z])", "_", right).upper()), 'id="x"', {"ACL": None})
       for right in ("FullControl", "Read", "ReadACP", "Write", "WriteACP")},
    "ObjectOwnership": Obeyed(setting("GetBucketOwnershipControls", "ObjectOwnership", "ObjectWriter", "asked-new"), "ObjectWriter"),
    **{f"PublicAccessBlockConfiguration.{name}": Obeyed(setting("GetPublicAccessBlock", name, "true"), True)
       for name in ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")},
    "CORSConfiguration.CORSRules.ID": Obeyed(setting("GetBucketCors", "ID", "x"), "x"),
    "CORSConfiguration.CORSRules.AllowedHeaders": Obeyed(setting("GetBucketCors", "AllowedHeader", "x"), ["x"]),
    "CORSConfiguration.CORSRules.ExposeHeaders": Obeyed(setting("GetBucketCors", "ExposeHeader", "x"), ["x"]),
    "CORSConfiguration.CORSRules.MaxAgeSeconds": Obeyed(setting("GetBucketCors", "MaxAgeSeconds", "5"), 5),

    # What is asked for
    "Range": Obeyed(told("Content-Range", "bytes 2-3/10"), "bytes=2-3"),
    "CopySourceRange": Obeyed(lambda world, *_: "<Size>2<" in world.parts(), "bytes=2-3"),
    "PartNumber": Refused("InvalidPart", 2),
    "ResponseCacheControl": Obeyed(told("Cache-Control", "x"), "x"),
    "ResponseContentDisposition": Obeyed(told("Content-Disposition", "x"), "x"),
    "ResponseContentEncoding": Obeyed(told("Content-Encoding", "x"), "x"),
    "ResponseContentLanguage": Obeyed(told("Content-Language", "x"), "x"),
    "ResponseContentType": Obeyed(told("Content-Type", "x"), "x"),
    "ResponseExpires": Obeyed(told("Expires", "Fri, 01 Jan 2100 00:00:00 GMT"), FUTURE),
    "Delimiter": Obeyed(by_answer(lambda a: a.find("Delimiter") == ["/"] and "a/b ü" not in a.find("Key")), "/"),
    "EncodingType": Obeyed(by_answer(lambda a: a.find("EncodingType") == ["url"] and b"\xc3\xbc" not in a.body), "url"),
    "FetchOwner": Obeyed(lambda world, name, answer: world.me in answer.find("ID"), True),
    "Marker": Obeyed(shown("Key"), "z"), "KeyMarker": Obeyed(shown("Key"), "z"), "StartAfter": Obeyed(shown("Key"), "z"),
    "MaxKeys": Obeyed(shown("Key", "a/b ü"), 1),
    "MaxDirectoryBuckets": Refused("NotImplemented", 1),
    "MaxBuckets": Obeyed(by_answer(lambda a: len(a.find("Name")) == 1), 1),
    "MaxUploads": Obeyed(shown("UploadId"), 0), "MaxParts": Obeyed(shown("PartNumber"), 0),
    "Prefix": Obeyed(by_answer(lambda a: "none" in a.find("Prefix") and not a.find("Key") + a.find("CreationDate")), "none"),
    "BucketRegion": Obeyed(shown("Name"), "eu-west-1"),
    "PartNumberMarker": Obeyed(shown("Size"), 1),
    "UploadIdMarker": Obeyed(shown("UploadId"), "0" + "f" * 15, {"KeyMarker": "there"}),
    "VersionIdMarker": Obeyed(shown("Key"), "null", {"KeyMarker": "there"}),
    "ContinuationToken": Refused("InvalidArgument", "?"),
    "Delete.Quiet": Obeyed(shown("Key"), True),
    "GetObjectAttributes.MaxParts": Harmless("this object has no parts", 1),
    "GetObjectAttributes.PartNumberMarker": Harmless("the same", 1),
    **{f"ListBucket{name}Configurations.ContinuationToken": Harmless("there are none to go on with", "x")
       for name in ("Analytics", "IntelligentTiering", "Inventory", "Metrics")},

    "BypassGovernanceRetention": Harmless(NOTHING_LOCKED, True), "MFA": Harmless(NOTHING_LOCKED, "1 2"),
    "RequestPayer": Harmless("nobody pays", "requester"),
    "OptionalObjectAttributes": Harmless("nothing is being restored", ["RestoreStatus"]),
}
PROOFS.update({f"MultipartUpload.Parts.{name}": proof for name, proof in PROOFS.items() if re.match("Checksum(CRC|SHA|MD5|XX)", name)})

# A name that is not there, and what is said then. To these operations it is new, or gone as was wished.
MISSING = {"Bucket": ("asked-none", "NoSuchBucket"), "Key": ("none", "NoSuchKey"), "CopySource": ("asked/none", "NoSuchKey"),
           "UploadId": ("0" * 16, "NoSuchUpload")}
MAKERS = {"Bucket": ["CreateBucket"], "Key": ["PutObject", "CopyObject", "CreateMultipartUpload", "DeleteObject"]}


# ---- The walk ----


def optional(shape, said, path=()):
    """Paths to all that could be said, too; into bodies and lists that are there."""
    if shape.type_name == "list":
        yield from optional(shape.member, said[0], (*path, 0))
    elif shape.type_name == "structure":
        for name, member in shape.members.items():
            if name not in said:
                yield (*path, name)
            elif member.type_name in ("structure", "list"):
                yield from optional(member, said[name], (*path, name))


def with_value(said, path, proof, shape):
    said = copy.deepcopy(said)
    said.update({name: value for name, value in proof.also.items() if name in shape.members})
    at = said
    for step in path[:-1]:
        at = at[step]
    at[path[-1]] = proof.value
    return {name: value for name, value in said.items() if value is not None}


def proof_of(name, path):
    words = ".".join(str(step) for step in path if step != 0)
    return PROOFS.get(f"{name}.{words}") or PROOFS.get(words)


def without(name, counts):
    """The faults of one operation if something is not there."""
    said = world.request(name)
    for member, (value, code) in MISSING.items():
        if member not in said or name in MAKERS.get(member, ()):
            continue
        code = "NoSuchUpload" if member == "Key" and "UploadId" in said else code
        answer = call(name, **{**said, member: value})
        counts["missing"] += 1
        if answer.code != code and (answer.code is not None or answer.status != 404):
            yield f"{name} without {member}: not {code}: {answer}"


def walk(name, counts):
    """The faults of one operation. What is refused comes first, and changes nothing."""
    operation = MODEL.operation_model(name)
    if call(name, **world.request(name)).code in ("NotImplemented", "MethodNotAllowed", "InvalidBucketName"):
        counts["operations refused as a whole"] += 1
        return
    may_change = operation.http["method"] not in ("GET", "HEAD")
    if may_change:
        world.restore()
    yield from without(name, counts)
    shape, is_same = operation.input_shape, True
    paths = list(optional(shape, world.request(name))) if shape else []
    paths = [path for path in paths if path[0] not in DOCUMENTS.get(name, ())]
    for path in sorted(paths, key=lambda path: not isinstance(proof_of(name, path), Refused)):
        proof = proof_of(name, path)
        if proof is None:
            yield f"{name} {path}: nobody knows what has to come of it"
            continue
        if may_change and is_same and not isinstance(proof, Refused):
            is_same = False
            if world.seen() != world.state:
                yield f"{name}: something was changed by what was refused"
        if not is_same:
            world.restore()
        answer = call(name, **with_value(world.request(name), path, proof, shape))
        counts[type(proof).__name__.lower()] += 1
        fault = proof.fault(world, name, answer)
        if fault:
            yield f"{name} {path} {proof.value!r}: {fault}: {answer}"
    if may_change:
        if is_same and world.seen() != world.state:
            yield f"{name}: something was changed by what was refused"
        world.restore()


def main():
    counts = dict.fromkeys(("operations refused as a whole", "missing", "refused", "obeyed", "harmless"), 0)
    call("CreateBucket", Bucket="asked-lock", ObjectLockEnabledForBucket=True)
    version = call("PutObject", Bucket="asked-lock", Key="there").headers["x-amz-version-id"]
    world.restore()
    faults = [fault for name in MODEL.operation_names for fault in walk(name, counts)]
    for upload in call("ListMultipartUploads", Bucket="asked").find("UploadId"):
        call("AbortMultipartUpload", Bucket="asked", Key="there", UploadId=upload)
    for key in call("ListObjectsV2", Bucket="asked").find("Key"):
        call("DeleteObject", Bucket="asked", Key=key)
    call("DeleteObject", Bucket="asked-lock", Key="there", VersionId=version)
    for bucket in "asked", "asked-empty", "asked-new", "asked-lock":
        world.clear(bucket)
    print(*faults, ", ".join(f"{count} {what}" for what, count in counts.items()), sep="\n")
    sys.exit(1 if faults else 0)


world = World()
main()
