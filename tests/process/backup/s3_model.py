"""A model of an S3 server with one bucket, in memory, for tests of backup targets. It checks no signatures.

Traits are the ways in which real servers differ permanently. For passing faults, a test sets `intercept`, which sees each
request and decides whether the bucket gets it, and what the client hears. Unlike proxy.py, the model needs no server behind it,
and lets a test read and change the stored files.
"""

import dataclasses
import datetime
import hashlib
import http.client
import http.server
import itertools
import re
import sys
import threading
import time
import urllib.parse
from xml.sax.saxutils import escape


@dataclasses.dataclass
class Traits:
    # The reply to ?versions. "aws": a ListVersionsResult. "gcs": a ListBucketResult with generations. "plain": 501, as from R2.
    listing: str = "aws"
    is_versioned: bool = False
    # "enforced", "refused" (a bucket without object lock), "dropped" (accepted, and not stored), or "unknown": the server does
    # not look at ?retention, so a request for a lock overwrites the file, as on `rclone serve s3`.
    locks: str = "refused"
    range_status: int = 206  # `rclone serve s3` sends 200, with the right Content-Range
    page_size: int = 1000
    may_list_bucket: bool = True  # without s3:ListBucket, AWS answers 403 for a missing key, and lists only versions
    may_delete: bool = True


@dataclasses.dataclass(eq=False)
class Version:
    id: str
    data: bytes | None  # None in a delete marker
    written: float = dataclasses.field(default_factory=time.time)
    locked_until: float = 0


@dataclasses.dataclass
class Request:
    method: str
    key: str
    query: dict
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def operation(self):
        """One of list, lock, read, write and delete."""
        if not self.key:
            return "list"
        if "retention" in self.query:
            return "lock"
        return {"PUT": "write", "DELETE": "delete"}.get(self.method, "read")


@dataclasses.dataclass
class Reply:
    status: int
    body: bytes = b""
    headers: dict = dataclasses.field(default_factory=dict)
    is_cut: bool = False  # the connection ends in the middle of the body


def elements(**texts):
    return "".join(f"<{name}>{escape(str(text))}</{name}>" for name, text in texts.items())


def document(root, contents):
    return f'<?xml version="1.0" encoding="UTF-8"?>\n<{root}>{contents}</{root}>'.encode()


def error(status, code, message=""):
    return Reply(status, document("Error", elements(Code=code, Message=message or code)))


def etag(data):
    return f'"{hashlib.md5(data).hexdigest()}"'


def format_time(seconds):
    return datetime.datetime.fromtimestamp(seconds, datetime.timezone.utc).isoformat(timespec="milliseconds")[:-6] + "Z"


def parse_time(text):
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


class S3Model(http.server.ThreadingHTTPServer):
    """Serves any bucket name at `url`. Hold `mutex` to use `files` while a client may be active."""

    request_queue_size = 128

    def __init__(self, traits=None):
        super().__init__(("127.0.0.1", 0), Connection)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.traits = traits or Traits()
        self.mutex = threading.RLock()
        self.files = {}  # each key's versions, newest first; never an empty list
        self.uploaded = set()  # every key that was ever stored
        self.downloads = []  # (key, version, the range of offsets) for each read that has found its file
        self.version_numbers = itertools.count(1)
        # intercept(request, answer) returns a Reply, or None to close the connection. answer(request) carries the request out.
        self.intercept = lambda request, answer: answer(request)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, request, client_address):
        """Clients hang up on faults. Any other exception is a bug of the model, and is printed."""
        if not isinstance(sys.exc_info()[1], ConnectionError):
            super().handle_error(request, client_address)

    def used_bytes(self):
        with self.mutex:
            return sum(len(version.data or b"") for versions in self.files.values() for version in versions)

    def store(self, key, data):
        """Adds a version, or without versioning replaces the file. If `data` is None, the version is a delete marker."""
        with self.mutex:
            if self.traits.is_versioned:
                self.files.setdefault(key, []).insert(0, Version(f"v{next(self.version_numbers):08}", data))
            else:
                self.files[key] = [Version("null", data)]
            self.uploaded.add(key)
            return self.files[key][0]

    def answer(self, request):
        operation = request.operation
        if operation == "lock" and self.traits.locks == "unknown":
            operation = "write" if request.method == "PUT" else "read"
        with self.mutex:
            return getattr(self, f"answer_{operation}")(request)

    # ---- Files ----

    def find(self, request):
        wanted = request.query.get("versionId")
        return next((version for version in self.files.get(request.key, []) if wanted in (None, version.id)), None)

    def missing(self, request):
        if not self.traits.may_list_bucket:
            return error(403, "AccessDenied")
        return error(404, "NoSuchVersion" if "versionId" in request.query else "NoSuchKey")

    def answer_write(self, request):
        until = request.headers["x-amz-object-lock-retain-until-date"]
        if until and self.traits.locks == "refused":
            return error(400, "InvalidRequest", "Bucket is missing Object Lock Configuration")
        version = self.store(request.key, request.body)
        if until and self.traits.locks == "enforced":
            version.locked_until = parse_time(until)
        return Reply(200, headers={"ETag": etag(request.body)} | ({"x-amz-version-id": version.id} if version.id != "null" else {}))

    def answer_read(self, request):
        version = self.find(request)
        if version is None or version.data is None:
            return self.missing(request)
        size, status, headers = len(version.data), 200, {"ETag": etag(version.data)}
        part = range(size)
        if wanted := re.fullmatch(r"bytes=(\d+)-(\d*)", request.headers["Range"] or ""):
            part = part[int(wanted[1]):int(wanted[2] or size) + 1]
            if not part:
                return error(416, "InvalidRange")
            status, headers["Content-Range"] = self.traits.range_status, f"bytes {part[0]}-{part[-1]}/{size}"
        if request.method == "GET":
            self.downloads.append((request.key, version, part))
        return Reply(status, version.data[part.start:part.stop], headers)

    def answer_delete(self, request):
        version = self.find(request)
        if not self.traits.may_delete:
            return error(403, "AccessDenied")
        if self.traits.is_versioned and "versionId" not in request.query:
            self.store(request.key, None)
        elif version is not None:
            if version.locked_until > time.time():
                return error(403, "AccessDenied", "Access Denied because object protected by object lock.")
            self.files[request.key].remove(version)
            if not self.files[request.key]:
                del self.files[request.key]
        return Reply(204)

    def answer_lock(self, request):
        version = self.find(request)
        if self.traits.locks == "refused":
            return error(400, "InvalidRequest", "Bucket is missing Object Lock Configuration")
        if version is None or version.data is None:
            return self.missing(request)
        if request.method != "PUT":
            if not version.locked_until:
                return error(404, "NoSuchObjectLockConfiguration")
            return Reply(200, document("Retention", elements(Mode="COMPLIANCE", RetainUntilDate=format_time(version.locked_until))))
        until = parse_time(re.search(r"<RetainUntilDate>(.*?)<", request.body.decode())[1])
        if until < version.locked_until:
            return error(403, "AccessDenied", "A lock cannot be shortened.")
        if self.traits.locks == "enforced":
            version.locked_until = until
        return Reply(200)

    # ---- Listings ----

    def answer_list(self, request):
        if "versions" in request.query and self.traits.listing != "plain":
            return self.list_versions(request.query)
        if request.query.get("list-type") != "2":
            return error(501, "NotImplemented")
        return self.list_objects(request.query) if self.traits.may_list_bucket else error(403, "AccessDenied")

    def list_objects(self, query):
        after = query.get("continuation-token") or query.get("start-after", "")
        rows = [(key, self.files[key][0]) for key in self.keys(query) if key > after and self.files[key][0].data is not None]
        page, contents = self.first_page(rows, query)
        if len(page) < len(rows):
            contents += elements(NextContinuationToken=page[-1][0])
        return Reply(200, document("ListBucketResult", contents + "".join(entry("Contents", *row) for row in page)))

    def list_versions(self, query):
        """Version IDs rise with time, so a listing can go on after a version that was deleted meanwhile."""
        after_key, after_id = query.get("key-marker", ""), query.get("version-id-marker", "")
        rows = [(key, version) for key in self.keys(query) for version in self.files[key]
                if key > after_key or (key == after_key and version.id < after_id)]
        page, contents = self.first_page(rows, query)
        if len(page) < len(rows):
            contents += elements(NextKeyMarker=page[-1][0], NextVersionIdMarker=page[-1][1].id)
        if self.traits.listing == "gcs":
            return Reply(200, document("ListBucketResult", contents + "".join(entry("Version", *row, Generation=1) for row in page)))
        for key, version in page:
            contents += entry("Version" if version.data is not None else "DeleteMarker", key, version,
                              VersionId=version.id, IsLatest=str(version is self.files[key][0]).lower())
        return Reply(200, document("ListVersionsResult", contents))

    def keys(self, query):
        return sorted(key for key in self.files if key.startswith(query.get("prefix", "")))

    def first_page(self, rows, query):
        page = rows[:min(self.traits.page_size, int(query.get("max-keys", 1000)))]
        return page, elements(IsTruncated=str(len(page) < len(rows)).lower())


def entry(name, key, version, **more):
    if version.data is not None:
        more |= {"Size": len(version.data), "ETag": etag(version.data), "StorageClass": "STANDARD"}
    return f"<{name}>{elements(Key=key, LastModified=format_time(version.written), **more)}</{name}>"


class Connection(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *args):
        pass

    def serve(self):
        url, length = urllib.parse.urlsplit(self.path), int(self.headers.get("Content-Length", 0))
        request = Request(self.command, urllib.parse.unquote(url.path[1:].partition("/")[2]),
                          dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True)), self.headers, self.rfile.read(length))
        reply = self.server.intercept(request, self.server.answer) if len(request.body) == length else None
        self.close_connection = reply is None or reply.is_cut
        if reply is None:
            return
        self.send_response(reply.status)
        for name, value in (reply.headers | {"Content-Length": len(reply.body)}).items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(reply.body[:len(reply.body) // 2] if reply.is_cut else reply.body)

    do_GET = do_HEAD = do_PUT = do_DELETE = serve
