#!/usr/bin/env python3
"""What S3 clients do not show: refusals, conditions, broken and slow connections, byte by byte.

    tests/process/s3/s3_raw.py ADDR:PORT ACCESS_KEY SECRET
        [holes | waiting | slow | unread | upload | download | slow_downloads | full]
"""

import base64
import concurrent.futures
import hashlib
import http.client
import re
import socket
import sys
import threading
import time
import urllib.parse
import zlib

import s3_sign

HOST, ACCESS, SECRET, *ONLY = sys.argv[1:]
PART = 5 << 20
OVERRIDES = [("response-" + name, name) for name in (
    "cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires")]


def signed(method, target, headers, body=b"", payload=None, secret=SECRET):
    payload = payload or hashlib.sha256(body).hexdigest()
    return s3_sign.signed(HOST, ACCESS, secret, method, target, headers, payload)


class Answer:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()
        code = re.search(rb"<Code>(\w+)</Code>", self.body)
        self.code = code.group(1).decode() if code else None

    def find(self, element):
        return [text.decode() for text in re.findall(b"<%s>([^<]*)</%s>" % ((element.encode(),) * 2), self.body)]


def ask(method, target, body=b"", connection=None, payload=None, **headers):
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    connection = connection or http.client.HTTPConnection(HOST, timeout=30)
    connection.request(method, target, body, signed(method, target, headers, body, payload))
    return Answer(connection.getresponse())


def expect(answer, status, code=None):
    assert (answer.status, answer.code) == (status, code), (answer.status, answer.code, answer.body[:500], status, code)
    return answer


def head_of(method, target, headers):
    return (f"{method} {target} HTTP/1.1\r\n" + "".join(f"{k}: {v}\r\n" for k, v in headers.items()) + "\r\n").encode()


def connect():
    host, port = HOST.rsplit(":", 1)
    return socket.create_connection((host, int(port)), timeout=30)


def begin_put(target, size, **options):
    """Its headers are sent, its body is not."""
    s = connect()
    headers = signed("PUT", target, {"content-length": str(size), "expect": "100-continue"},
                     payload="UNSIGNED-PAYLOAD", **options)
    s.sendall(head_of("PUT", target, headers))
    return s


# ---- The tests ----


def nobody_is_served_without_a_signature():
    for method, target in (("GET", "/"), ("GET", "/raw"), ("PUT", "/raw/x"), ("DELETE", "/raw"), ("GET", "/raw?acl")):
        connection = http.client.HTTPConnection(HOST, timeout=30)
        connection.request(method, target)
        expect(Answer(connection.getresponse()), 403, "AccessDenied")


def what_is_refused_is_refused_before_its_body():
    for target, options, status in (("/raw/x", {"secret": "wrong"}, b"403"), ("/not-there/x", {}, b"404")):
        s = begin_put(target, 1 << 30, **options)
        answer = b""
        while data := s.recv(65536):
            answer += data
        assert answer.startswith(b"HTTP/1.1 " + status), answer
    s = begin_put("/raw/x", 3000)
    assert s.recv(65536) == b"HTTP/1.1 100 Continue\r\n\r\n"
    s.sendall(bytes(3000))
    assert s.recv(65536).startswith(b"HTTP/1.1 200"), "a body that was asked for"


def who_sends_before_asking_hears_why_he_is_refused():
    for size in (100, 1 << 20, 12 << 20):
        for _ in range(10):
            expect(unsigned("PUT", "/raw/x", bytes(size)), 403, "AccessDenied")
    s = connect()  # one who goes on and on is not heard for ever
    s.sendall(head_of("PUT", "/raw/x", {"host": HOST, "content-length": str(1 << 40)}))
    begun = time.monotonic()
    try:
        while time.monotonic() - begun < 20:
            s.sendall(bytes(1000))
            time.sleep(0.01)
    except OSError:
        pass
    assert time.monotonic() - begun < 10


def a_refusal_leaves_the_connection_open():
    connection = http.client.HTTPConnection(HOST, timeout=30)
    expect(ask("PUT", "/not-there/x", bytes(8 << 20), connection), 404, "NoSuchBucket")  # did not ask before he sent it
    for _ in range(3):
        expect(ask("GET", "/raw/nothing", connection=connection), 404, "NoSuchKey")
    expect(ask("PUT", "/raw/small", b"abc", connection), 200)
    assert expect(ask("GET", "/raw/small", connection=connection), 200).body == b"abc"


def what_a_client_says_of_a_body_is_compared():
    body = b"x" * 5000
    wrong = base64.b64encode(bytes(16)).decode()
    crc = base64.b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()
    expect(ask("PUT", "/raw/bad", body, content_md5=wrong), 400, "BadDigest")
    expect(ask("PUT", "/raw/bad", body, content_md5="nonsense"), 400, "InvalidDigest")
    expect(ask("PUT", "/raw/bad", body, x_amz_checksum_crc32="AAAAAA=="), 400, "BadDigest")
    expect(ask("PUT", "/raw/bad", body, payload=hashlib.sha256(b"").hexdigest()), 400, "XAmzContentSHA256Mismatch")
    expect(ask("GET", "/raw/bad"), 404, "NoSuchKey")
    expect(ask("PUT", "/raw/good", body, x_amz_checksum_crc32=crc), 200)
    got = expect(ask("GET", "/raw/good", x_amz_checksum_mode="ENABLED"), 200)
    assert got.headers["x-amz-checksum-crc32"] == crc
    assert got.headers["x-amz-checksum-type"] == "FULL_OBJECT"
    assert ask("GET", "/raw/good").headers["x-amz-checksum-crc32"] is None
    expect(ask("PUT", "/raw/bad", body, x_amz_sdk_checksum_algorithm="CRC32"), 400, "InvalidRequest")
    expect(ask("PUT", "/raw/bad", body, x_amz_sdk_checksum_algorithm="SHA1", x_amz_checksum_crc32=crc), 400, "BadDigest")


def the_hashes_of_a_large_body_cover_every_piece():
    """Several uploads at once, each with three hashes, and with holes. Encryption must not change what is hashed."""
    def upload(size, **headers):
        body, target = bytearray(hashlib.shake_128(b"%d" % size).digest(size)), f"/raw/hashed{size}"
        body[size // 3:size // 2] = bytes(size // 2 - size // 3)
        sha1, sha256 = base64.b64encode(hashlib.sha1(body).digest()).decode(), hashlib.sha256(body).hexdigest()
        got = expect(ask("PUT", target, bytes(body), x_amz_checksum_sha1=sha1, **headers), 200)
        assert got.headers["etag"] == f'"{hashlib.md5(body).hexdigest()}"'
        for at in 0, size // 2, size - 1:
            other = bytes(body[:at] + bytes([body[at] ^ 1]) + body[at + 1:])
            expect(ask("PUT", target, other, payload=sha256, **headers), 400, "XAmzContentSHA256Mismatch")
            expect(ask("PUT", target, other, x_amz_checksum_sha1=sha1, **headers), 400, "BadDigest")
        assert ask("GET", target).body == body
        expect(ask("DELETE", target), 204)

    sizes = (32 << 10, (64 << 10) + 1, 256 << 10, (256 << 10) + 1, (1 << 20) + 5, (5 << 20) - 1)
    with concurrent.futures.ThreadPoolExecutor(len(sizes)) as pool:
        list(pool.map(upload, sizes))
        list(pool.map(lambda size: upload(size, x_amz_server_side_encryption="AES256"), sizes))


def put_chunks(announced, trailer):
    body = b"3\r\nabc\r\n0\r\n" + trailer + b"\r\n\r\n"
    return ask("PUT", "/raw/chunks", body, payload="STREAMING-UNSIGNED-PAYLOAD-TRAILER", x_amz_trailer=announced,
               x_amz_decoded_content_length="3")


def a_trailer_is_a_checksum():
    crc = base64.b64encode(zlib.crc32(b"abc").to_bytes(4, "big"))
    expect(put_chunks("x-amz-checksum-crc32", b"x-amz-checksum-crc32:" + crc), 200)
    expect(put_chunks("x-amz-checksum-crc32", b"x-amz-checksum-crc32:AAAAAA=="), 400, "BadDigest")
    expect(put_chunks("x-amz-checksum-crc32", b"x-amz-checksum-crc32:nonsense"), 400, "InvalidRequest")
    expect(put_chunks("x-amz-checksum-crc99", b"x-amz-checksum-crc99:" + crc), 400, "InvalidRequest")
    expect(put_chunks("x-amz-meta-a", b"x-amz-meta-a:b"), 400, "InvalidRequest")
    expect(put_chunks("x-amz-checksum-crc32,x-amz-checksum-sha1",
                      b"x-amz-checksum-crc32:" + crc + b"\r\nx-amz-checksum-sha1:x"), 400, "InvalidRequest")


def every_object_has_a_checksum():
    """CRC64NVME of "123456789" is in the catalogue of CRCs: ae8b14860a799888."""
    nvme = base64.b64encode(bytes.fromhex("ae8b14860a799888")).decode()
    sha = base64.b64encode(hashlib.sha256(b"123456789").digest()).decode()
    assert expect(ask("PUT", "/raw/sum", b"123456789"), 200).headers["x-amz-checksum-crc64nvme"] == nvme
    assert ask("HEAD", "/raw/sum", x_amz_checksum_mode="ENABLED").headers["x-amz-checksum-crc64nvme"] == nvme
    copied = expect(ask("PUT", "/raw/sum2", x_amz_copy_source="raw/sum", x_amz_checksum_algorithm="SHA256"), 200)
    assert copied.find("ChecksumSHA256") == [sha], copied.body
    got = ask("HEAD", "/raw/sum2", x_amz_checksum_mode="ENABLED").headers
    assert got["x-amz-checksum-sha256"] == sha and got["x-amz-checksum-crc64nvme"] is None, got
    expect(ask("PUT", "/raw/sum2", x_amz_copy_source="raw/sum", x_amz_checksum_algorithm="CRC1"), 400, "InvalidRequest")
    body = hashlib.shake_128(b"").digest((20 << 20) + 5)  # many pieces, and a header that stays
    expect(ask("PUT", "/raw/sum", body, x_amz_meta_a="b"), 200)
    copied = expect(ask("PUT", "/raw/sum2", x_amz_copy_source="raw/sum", x_amz_checksum_algorithm="SHA1"), 200)
    assert copied.find("ChecksumSHA1") == [base64.b64encode(hashlib.sha1(body).digest()).decode()], copied.body
    got = ask("GET", "/raw/sum2")
    assert got.body == body and got.headers["x-amz-meta-a"] == "b"


def an_upload_has_the_checksum_that_was_asked_for():
    begun = expect(ask("POST", "/raw/m%20m?uploads=", x_amz_checksum_algorithm="SHA256"), 200)
    assert (begun.headers["x-amz-checksum-algorithm"], begun.headers["x-amz-checksum-type"]) == ("SHA256", "COMPOSITE")
    upload = begun.find("UploadId")[0]
    digest = hashlib.sha256(b"part").digest()
    etag = expect(ask("PUT", f"/raw/m%20m?partNumber=1&uploadId={upload}", b"part",
                      x_amz_checksum_sha256=base64.b64encode(digest).decode()), 200).headers["etag"]
    total = base64.b64encode(hashlib.sha256(digest).digest()).decode()
    expect(complete("m%20m", upload, [(1, etag)], x_amz_checksum_sha256="x" + total[1:] + "-1"), 400, "BadDigest")
    expect(complete("m%20m", upload, [(1, etag)], x_amz_checksum_sha256=total + "-2"), 400, "BadDigest")
    expect(complete("m%20m", upload, [(1, etag)], x_amz_checksum_crc32="AAAAAA=="), 400, "InvalidRequest")
    expect(complete("m%20m", upload, [(1, etag)], x_amz_checksum_type="FULL_OBJECT"), 400, "InvalidRequest")
    done = expect(complete("m%20m", upload, [(1, etag)], x_amz_checksum_sha256=total + "-1"), 200)
    assert done.find("ChecksumSHA256") == [total + "-1"] and done.find("Location") == [f"http://{HOST}/raw/m%20m"], done.body
    expect(complete("m%20m", "0" * 16, [(1, '"1234"')]), 404, "NoSuchUpload")
    upload = expect(ask("POST", "/raw/free?uploads="), 200).find("UploadId")[0]
    etags = [ask("PUT", f"/raw/free?partNumber={n}&uploadId={upload}", data).headers["etag"]
             for n, data in ((1, bytes(PART)), (2, b"end"))]
    expect(complete("free", upload, [(1, '"1234"')]), 400, "InvalidPart")
    done = expect(complete("free", upload, list(enumerate(etags, 1))), 200)
    expect(ask("PUT", "/raw/whole", bytes(PART) + b"end"), 200)
    whole = ask("HEAD", "/raw/whole", x_amz_checksum_mode="ENABLED").headers["x-amz-checksum-crc64nvme"]
    assert done.find("ChecksumCRC64NVME") == [whole] and done.find("ChecksumType") == ["FULL_OBJECT"], done.body


def digests_are_checksums_wherever_crcs_are():
    def text(data):
        return base64.b64encode(hashlib.new(name, data).digest()).decode()

    def stored(target):
        return expect(ask("HEAD", target, x_amz_checksum_mode="ENABLED"), 200 + 6 * ("partNumber" in target)).headers[header]

    for name in "md5", "sha512":
        header, element, data = "x-amz-checksum-" + name, "Checksum" + name.upper(), bytes(range(256)) * 100
        expect(put_chunks(header, f"{header}:{text(b'abc')}".encode()), 200)
        expect(put_chunks(header, f"{header}:{text(b'abd')}".encode()), 400, "BadDigest")
        expect(ask("PUT", "/raw/d", data, **{header: text(b"")}), 400, "BadDigest")
        expect(ask("PUT", f"/raw/d?{header}=" + urllib.parse.quote(text(b""), ""), data), 200)  # as SDKs presign
        assert stored("/raw/d") is None
        for how in {}, {"x_amz_server_side_encryption": "AES256"}:  # the second is rewritten
            copied = expect(ask("PUT", "/raw/d2", x_amz_copy_source="raw/d", x_amz_checksum_algorithm=name, **how), 200)
            assert copied.find(element) == [text(data)] == [stored("/raw/d2")], copied.body
            assert hashlib.md5(data).hexdigest() in copied.find("ETag")[0]
        assert expect(ask("PUT", "/raw/d", data, **{header: text(data)}), 200).headers[header] == text(data) == stored("/raw/d")

        begin = {"x_amz_checksum_algorithm": name.upper()}
        expect(ask("POST", "/raw/d3?uploads=", **begin, x_amz_checksum_type="FULL_OBJECT"), 400, "InvalidRequest")
        upload = expect(ask("POST", "/raw/d3?uploads=", **begin), 200).find("UploadId")[0]
        at, parts = f"/raw/d3?uploadId={upload}", [bytes(PART), data]
        expect(ask("PUT", f"/raw/d3?partNumber=1&uploadId={upload}", parts[0], **{header: text(parts[0])}), 200)
        expect(ask("PUT", f"/raw/d3?partNumber=2&uploadId={upload}", x_amz_copy_source="raw/d"), 200)
        listed = expect(ask("GET", at), 200)
        assert listed.find(element) == [text(part) for part in parts], listed.body
        total = text(b"".join(hashlib.new(name, part).digest() for part in parts)) + "-2"
        for sums, status, code in (([text(b""), text(data)], 400, "InvalidPart"), (["x", text(data)], 400, "InvalidPart"),
                                   (listed.find(element), 200, None)):
            body = "".join(f"<Part><PartNumber>{n}</PartNumber><ETag>{etag}</ETag><{element}>{one}</{element}></Part>"
                           for n, etag, one in zip((1, 2), listed.find("ETag"), sums))
            expect(ask("POST", at, f"<CompleteMultipartUpload>{body}</CompleteMultipartUpload>".encode(), **{header: total}),
                   status, code)
        assert stored("/raw/d3") == total and stored("/raw/d3?partNumber=2") == text(data)
        expect(ask("PUT", "/raw/d2", x_amz_copy_source="raw/d3", x_amz_metadata_directive="REPLACE"), 200)
        assert ask("GET", "/raw/d2?attributes=", x_amz_object_attributes="Checksum").find(element) == [total]


def an_unknown_checksum_is_told_the_known_ones():
    for answer in (ask("PUT", "/raw/d", b"x", x_amz_checksum_xxhash3="AAAAAAAAAAA="),
                   put_chunks("x-amz-checksum-xxhash3", b"x-amz-checksum-xxhash3:AAAAAAAAAAA="),
                   ask("POST", "/raw/d?uploads=", x_amz_checksum_algorithm="XXHASH3"),
                   ask("PUT", "/raw/d2", x_amz_copy_source="raw/d", x_amz_checksum_algorithm="XXHASH3")):
        named = re.findall(r"\b(?:CRC|MD|SHA)\w+", expect(answer, 400, "InvalidRequest").find("Message")[0])
        assert len(named) == 7, named
    for name in named:
        expect(ask("PUT", "/raw/d2", x_amz_copy_source="raw/d", x_amz_checksum_algorithm=name), 200)


def a_body_has_one_end():
    expect(ask("PUT", "/raw/other", b"another's " * 200), 200)  # what may be left in memory
    inner = head_of("GET", "/inner", {"host": HOST})
    chunks = b"%x\r\n%b\r\n0\r\n\r\n" % (len(inner), inner)
    for again, body in (("transfer-encoding: chunked", chunks), (f"content-length: {len(inner)}", inner)):
        for size in (0, 2000):
            s = connect()
            headers = signed("PUT", "/raw/ends", {"content-length": str(size)}, payload="UNSIGNED-PAYLOAD")
            s.sendall(head_of("PUT", "/raw/ends", headers)[:-2] + again.encode() + b"\r\n\r\n" + body)
            answer = b""
            while data := s.recv(65536):
                answer += data
            assert answer.count(b"HTTP/1.1 ") == 1 and answer.startswith(b"HTTP/1.1 400"), answer
    expect(ask("GET", "/raw/ends"), 404, "NoSuchKey")


def a_client_that_goes_away_leaves_nothing():
    for n in range(20):  # while pieces are being hashed and written; every other one with a reset
        s = begin_put("/raw/lost", 10 << 20)
        s.recv(65536, socket.MSG_PEEK if n % 2 else 0)
        s.sendall(bytes([n]) * (150000 * (n + 1)))
        s.close()
    expect(ask("GET", "/raw/lost"), 404, "NoSuchKey")
    expect(ask("PUT", "/raw/large", b"y" * (20 << 20)), 200)
    for _ in range(5):  # and one that reads no further
        s = connect()
        s.sendall(head_of("GET", "/raw/large", signed("GET", "/raw/large", {})))
        s.recv(1000)
        s.close()


def leave(method, target, body=b"", **headers):
    """The end of the connection comes with the last byte of the request. Whether there was an answer: the server may
    see the end before it has one."""
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    headers["content-length"] = str(len(body))
    s = connect()
    s.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
    s.sendall(head_of(method, target, signed(method, target, headers, body)) + body)
    s.shutdown(socket.SHUT_WR)
    with s:
        if not s.recv(1, socket.MSG_PEEK):
            return False
        expect(Answer(response_of(s)), 400, "RequestTimeout")
    return True


def who_has_gone_changes_nothing():
    expect(ask("PUT", "/raw/stays", b"stays"), 200)
    answers = [
        leave("PUT", "/raw/stays", b"gone"),
        leave("PUT", "/raw/stays", b"gone" * 1000),
        leave("PUT", "/raw/stays", x_amz_copy_source="/raw/large"),
        leave("DELETE", "/raw/stays"),
        leave("POST", "/raw?delete", b"<Delete><Object><Key>stays</Key></Object></Delete>"),
        leave("PUT", "/raw-gone"),
    ]
    assert answers.count(True) > len(answers) / 2, answers
    assert ask("GET", "/raw/stays").body == b"stays"
    expect(ask("HEAD", "/raw-gone"), 404)


def who_went_away_gives_his_place_back():
    for n in range(1100):  # more than there are places
        s = begin_put("/raw/lost", 10 << 20)
        s.recv(65536)
        s.sendall(bytes(n % 7 * 100000))
        s.close()
    expect(ask("PUT", "/raw/found", b"x"), 200)


def unsigned(method, target, body=b"", **headers):
    connection = http.client.HTTPConnection(HOST, timeout=30)
    connection.request(method, target, body, {name.replace("_", "-"): value for name, value in headers.items()})
    return Answer(connection.getresponse())


def response_of(s):
    response = http.client.HTTPResponse(s)
    response.begin()
    return response


def claimed(names):
    return (f"AWS4-HMAC-SHA256 Credential={ACCESS}/99991231/us-east-1/s3/aws4_request, SignedHeaders={names}, "
            f"Signature={'0' * 64}")


def nobody_harms_anybody_without_a_key():
    for target in ('/' + '"' * 21850, "/" + "&" * 30000, "/?" + "a&" * 30000, "/?" + "a&" * 200, "/x?" + "a" * 40000):
        expect(unsigned("PUT", target, b"x" * 1000), 400, "InvalidURI")
    assert expect(unsigned("GET", '/a"?b'), 403, "AccessDenied").find("Resource") == ["/a&quot;"]
    s = connect()
    s.sendall(b"GET /" + b"\xff" * 20000 + b" HTTP/1.1\r\nhost: x\r\n\r\n")
    assert b"<Resource>/%FF%FF" in Answer(response_of(s)).body
    # The last second of the last year that has four digits, and a leap second.
    for second, code in (("59", "RequestTimeTooSkewed"), ("60", "AccessDenied")):
        date = f"Fri, 31 Dec 9999 23:59:{second} GMT"
        expect(unsigned("GET", "/", authorization=claimed("host"), date=date, x_amz_content_sha256="0" * 64), 403, code)
    begun = time.monotonic()
    for _ in range(50):
        expect(unsigned("GET", "/", authorization=claimed("host;" + "x;" * 120), x="a " * 30000), 400,
               "AuthorizationHeaderMalformed")
        expect(unsigned("GET", "/", authorization=claimed(";".join(f"{n:x}" for n in range(16000)))), 400,
               "AuthorizationHeaderMalformed")
        expect(unsigned("GET", "/", authorization=claimed(";" * 80000), **{f"x-amz-{n}": "" for n in range(60)}), 400,
               "AuthorizationHeaderMalformed")
    took = time.monotonic() - begun
    assert took < 10, f"150 long lists of headers took {took:.1f} s"


def what_is_too_long_is_refused():
    expect(ask("PUT", "/raw/c", b"c"), 200)
    for name, _ in OVERRIDES:
        expect(ask("GET", f"/raw/c?{name}=" + "x" * 9000), 400, "InvalidArgument")
        expect(ask("GET", f"/raw/c?{name}=" + "x" * 8192), 200)
    for target in ("continuation-token=61&encoding-type=url&list-type=2&start-after=", "marker=", "list-type=2&prefix=",
                   "delimiter=", "key-marker=", "key-marker=a&uploads=&prefix="):
        names = target.split("&")
        expect(ask("GET", "/raw?" + "&".join(names[:-1] + [names[-1] + "k" * 1025])), 400, "KeyTooLongError")
        expect(ask("GET", "/raw?" + "&".join(names[:-1] + [names[-1] + "k" * 1024])), 200)
    expect(ask("GET", "/raw?continuation-token=" + "61" * 1025 + "&list-type=2"), 400, "InvalidArgument")
    expect(ask("GET", "/raw?continuation-token=" + "61" * 1024 + "&list-type=2"), 200)


def the_longest_answer_fits():
    """Each byte of a name becomes six in XML."""
    names = [f"{n:04}" + '"' * 1020 for n in range(1000)]
    body = "<Delete>" + "".join(f"<Object><Key>{name}</Key></Object>" for name in names) + "</Delete>"
    assert len(expect(ask("POST", "/raw?delete=", body.encode()), 200).find("Key")) == 1000


def conditions_hold():
    etag = expect(ask("PUT", "/raw/c", b"one"), 200).headers["etag"]
    assert etag == '"' + hashlib.md5(b"one").hexdigest() + '"'
    future, past = "Fri, 01 Jan 2100 00:00:00 GMT", "Sat, 01 Jan 2000 00:00:00 GMT"
    same = expect(ask("GET", "/raw/c", if_none_match=etag), 304)
    assert same.headers["etag"] == etag and same.body == b""
    same = expect(ask("GET", "/raw/c", if_none_match=etag, x_amz_checksum_mode="ENABLED"), 304).headers
    assert same["content-length"] in (None, "3") and not [name for name in same if name.startswith("x-amz-checksum")], same
    expect(ask("GET", "/raw/c", if_match='"other"'), 412, "PreconditionFailed")
    expect(ask("GET", "/raw/c", if_unmodified_since=past), 412, "PreconditionFailed")
    expect(ask("GET", "/raw/c", if_modified_since=past), 200)
    expect(ask("PUT", "/raw/c", b"two", if_none_match="*"), 412, "PreconditionFailed")
    expect(ask("PUT", "/raw/c", b"two", if_match=etag), 200)
    expect(ask("PUT", "/raw/c", b"three", if_match=etag), 412, "PreconditionFailed")
    assert expect(ask("GET", "/raw/c", range="bytes=5-"), 416, "InvalidRange").headers["content-range"] == "bytes */3"
    expect(ask("PUT", "/raw/nothing", b"", if_match='"aa"'), 404, "NoSuchKey")
    expect(ask("PUT", "/raw/c", b"", if_match='"aa"'), 412, "PreconditionFailed")
    for condition in {"if_none_match": "*"}, {"if_match": etag}:  # where minio-go sends them
        expect(ask("POST", "/raw/c?uploads=", **condition), 412, "PreconditionFailed")
    for target, condition in ("/raw/nothing", {"if_none_match": "*"}), ("/raw/c", {"if_match": hashlib.md5(b"two").hexdigest()}):
        upload = expect(ask("POST", target + "?uploads=", **condition), 200).find("UploadId")[0]
        expect(ask("DELETE", f"{target}?uploadId={upload}"), 204)
    part = expect(ask("GET", "/raw/c", range="bytes=1-100"), 206)
    assert part.body == b"wo" and part.headers["content-range"] == "bytes 1-2/3"
    expect(ask("GET", "/raw/c", range="bytes=1-", if_range=etag), 200)
    expect(ask("HEAD", "/raw/c", if_unmodified_since=future), 200)


def what_a_client_insists_on_is_never_ignored():
    mine = ask("GET", "/").find("ID")[0]
    expect(ask("PUT", "/raw/g", b"stays"), 200)
    for method, target, headers in (
            ("PUT", "/raw/g", {}), ("GET", "/raw/g", {}), ("DELETE", "/raw/g", {}), ("GET", "/raw", {}), ("DELETE", "/raw", {}),
            ("GET", "/raw?location=", {}), ("POST", "/raw/g?uploads=", {}), ("POST", "/raw?delete=", {}),
            ("PUT", "/raw/g", {"x_amz_copy_source": "raw/c"})):
        expect(ask(method, target, x_amz_expected_bucket_owner="111122223333", **headers), 403, "AccessDenied")
    expect(ask("PUT", "/raw/g?x-amz-expected-bucket-owner=111122223333", b""), 403, "AccessDenied")  # as presigned URLs do
    expect(ask("PUT", "/raw/g", x_amz_copy_source="raw/c", x_amz_source_expected_bucket_owner="1"), 403, "AccessDenied")
    for target, status, code, headers in (
            ("/raw/g?partNumber=1", 400, "InvalidArgument", {}),
            ("/raw/g", 501, "NotImplemented", {"if_unmodified_since": "Sat, 01 Jan 2000 00:00:00 GMT"}),
            ("/raw/g", 501, "NotImplemented", {"content_range": "bytes 0-1/5"}),
            ("/raw/g", 400, "InvalidArgument", {"x_amz_copy_source_if_match": '"1"'}),
            ("/raw/g", 400, "InvalidArgument", {"x_amz_copy_source": "raw/c", "x_amz_copy_source_range": "bytes=0-0"}),
            ("/raw/g", 400, "InvalidArgument", {"x_amz_copy_source": "raw/c", "x_amz_metadata_directive": "replace"}),
            ("/raw/g", 400, "InvalidRequest", {"x_amz_checksum_xxhash3": "AAAA"}),
            ("/raw/g", 400, "InvalidStorageClass", {"x_amz_storage_class": "GLACIER"}),
            ("/raw/g", 400, "InvalidArgument", {"x_amz_object_lock_mode": "COMPLIANCE"}),
            ("/raw/g", 400, "InvalidArgument", {"x_amz_grant_full_control": "name=1"}),
            ("/raw/g", 501, "NotImplemented", {"x_amz_server_side_encryption": "aws:kms"}),
            ("/raw/g", 400, "InvalidArgument", {"x_amz_server_side_encryption_customer_key": "x"}),
            ("/raw/g", 400, "BadDigest", {"x_amz_checksum_sha256": "bad"}),
            ("/raw/g", 400, "InvalidTag", {"x_amz_tagging": "a=b&a=c"})):
        expect(ask("PUT", target, b"", **headers), status, code)
    expect(ask("DELETE", "/raw/g", x_amz_if_match_size="7"), 501, "NotImplemented")
    assert ask("GET", "/raw/g", x_amz_expected_bucket_owner=mine).body == b"stays"
    expect(ask("PUT", "/raw/g", b"", x_amz_expected_bucket_owner=mine, x_amz_acl="private", x_amz_storage_class="STANDARD",
               x_amz_request_payer="requester", x_amz_tagging="", x_amz_server_side_encryption_bucket_key_enabled="false"), 200)


def a_header_is_judged_only_where_it_belongs():
    """mc sends the first with a GET."""
    of_copies = {"x_amz_tagging_directive": "ACCESS", "x_amz_metadata_directive": "x", "x_amz_source_expected_bucket_owner": ""}
    of_buckets = {"x_amz_object_ownership": "x", "x_amz_bucket_object_lock_enabled": "x", "x_amz_bucket_namespace": "x"}
    of_new_objects = {"x_amz_server_side_encryption_aws_kms_key_id": "x", "x_amz_object_lock_x": "x", "x_amz_grant_x": "x",
                      "x_amz_server_side_encryption_bucket_key_enabled": "true"}
    of_writes = {"x_amz_write_offset_bytes": "1", "content_range": "bytes 0-1/5", "x_amz_copy_source_if_match": '"1"',
                 "x_amz_copy_source_range": "bytes=0-0", "x_amz_copy_source_x": "x"}
    of_bodies = {"content_md5": "A" * 22 + "==", "x_amz_checksum_crc32": "AAAAAQ==", "x_amz_checksum_xxhash3": "x"}
    of_others = of_copies | of_buckets | of_new_objects | of_writes | of_bodies
    expect(ask("PUT", "/raw/g", b"data", **of_copies, **of_buckets), 200)
    expect(ask("PUT", "/raw/g2", x_amz_copy_source="raw/g", **of_buckets, **of_bodies), 200)
    assert expect(ask("GET", "/raw/g2", x_amz_if_match_size="7", **of_others), 200).body == b"data"
    for method, target in ("HEAD", "/raw/g"), ("GET", "/raw"), ("GET", "/"), ("GET", "/raw/g?tagging="):
        expect(ask(method, target, **of_others), 200)
    upload = expect(ask("POST", "/raw/g2?uploads=", **of_copies, **of_buckets, **of_writes, **of_bodies), 200).find("UploadId")[0]
    expect(ask("PUT", f"/raw/g2?partNumber=1&uploadId={upload}", b"x", **of_copies, **of_buckets, **of_new_objects), 200)
    expect(ask("DELETE", f"/raw/g2?uploadId={upload}", **of_others), 204)
    for headers, method, target, more in ((of_copies, "PUT", "/raw/g2", {"x_amz_copy_source": "raw/g"}),
                                          (of_buckets, "PUT", "/raw-refused", {}), (of_new_objects, "POST", "/raw/g2?uploads=", {}),
                                          (of_writes, "PUT", "/raw/g2", {}), (of_bodies, "PUT", "/raw/g2", {})):
        for name, value in headers.items():
            assert ask(method, target, **{name: value}, **more).status in (400, 403, 501), name
    expect(ask("DELETE", "/raw/g2", **of_others), 204)


def headers_come_back():
    expect(ask("PUT", "/raw/h", b"x", content_type="text/html", x_amz_meta_One="1", cache_control="no-cache",
               content_encoding="gzip"), 200)
    got = expect(ask("HEAD", "/raw/h"), 200).headers
    assert (got["content-type"], got["x-amz-meta-one"], got["cache-control"], got["content-encoding"]) == \
        ("text/html", "1", "no-cache", "gzip"), got
    expect(ask("PUT", "/raw/h3", b"x", x_amz_meta_empty="", x_amz_meta_tab="a \t b"), 200)
    got = ask("GET", "/raw/h3").headers
    assert got["x-amz-meta-empty"] == "" and got["x-amz-meta-tab"].split() == ["a", "b"], got
    for value in "\x04a", "a\x01", "a\x7fb":
        expect(ask("PUT", "/raw/h3", b"x", x_amz_meta_a=value), 400, "InvalidArgument")
    for sent, kept in (("aws-chunked", None), ("aws-chunked, aws-chunked", None), ("aws-chunked,gzip, aws-chunked", "gzip"),
                       ("aws-chunked, gzip", "gzip"), ("gzip,aws-chunked", "gzip"), ("a, b", "a, b")):
        expect(ask("PUT", "/raw/h3", b"x", content_encoding=sent), 200)
        assert ask("HEAD", "/raw/h3").headers["content-encoding"] == kept, sent
    got = ask("GET", "/raw/h?response-content-type=a%2Fb").headers
    assert got["content-type"] == "a/b"
    expect(ask("PUT", "/raw/h2", x_amz_copy_source="/raw/h"), 200)
    assert ask("HEAD", "/raw/h2").headers["x-amz-meta-one"] == "1"
    expect(ask("PUT", "/raw/h2", x_amz_copy_source="/raw/h", x_amz_metadata_directive="REPLACE", x_amz_meta_two="2"), 200)
    got = ask("HEAD", "/raw/h2").headers
    assert got["x-amz-meta-one"] is None and got["x-amz-meta-two"] == "2"
    expect(ask("PUT", "/raw/h", x_amz_copy_source="/raw/h"), 400, "InvalidRequest")
    expect(ask("PUT", "/raw/h2", x_amz_copy_source="/raw/h", x_amz_copy_source_if_match='"other"'), 412,
           "PreconditionFailed")
    expect(ask("PUT", "/raw/big-meta", b"", x_amz_meta_long="m" * 2049), 400, "MetadataTooLarge")


def complete(key, upload, parts, **headers):
    body = "<CompleteMultipartUpload>" + "".join(
        f"<Part><PartNumber>{n}</PartNumber><ETag>{etag}</ETag></Part>" for n, etag in parts) + "</CompleteMultipartUpload>"
    return ask("POST", f"/raw/{key}?uploadId={upload}", body.encode(), **headers)


def an_upload_is_what_its_parts_are():
    upload = expect(ask("POST", "/raw/parts?uploads="), 200).find("UploadId")[0]
    data = [bytes([n]) * PART for n in range(2)] + [b"end"]
    etags = [expect(ask("PUT", f"/raw/parts?partNumber={n * 3 + 1}&uploadId={upload}", d), 200).headers["etag"]
             for n, d in enumerate(data)]
    named = [(n * 3 + 1, etag) for n, etag in enumerate(etags)]
    assert ask("GET", f"/raw/parts?uploadId={upload}").find("PartNumber") == ["1", "4", "7"]
    assert upload in ask("GET", "/raw?uploads=").find("UploadId")
    expect(complete("parts", upload, named[:2] + [(9, etags[0])]), 400, "InvalidPart")
    expect(complete("parts", upload, [(1, etags[1])]), 400, "InvalidPart")
    expect(complete("parts", upload, named[::-1]), 400, "InvalidPartOrder")
    expect(ask("GET", "/raw/parts"), 404, "NoSuchKey")
    expect(ask("PUT", f"/raw/parts?partNumber=2&uploadId={upload}", b"small"), 200)
    expect(complete("parts", upload, named[:1] + [(2, hashlib.md5(b"small").hexdigest())] + named[1:]), 400,
           "EntityTooSmall")
    expect(ask("PUT", f"/raw/parts?partNumber=0&uploadId={upload}", b""), 400, "InvalidArgument")
    done = expect(complete("parts", upload, named), 200)
    md5s = b"".join(bytes.fromhex(etag.strip('"')) for etag in etags)
    assert done.find("ETag")[0].replace("&quot;", '"') == f'"{hashlib.md5(md5s).hexdigest()}-3"', done.body
    assert ask("GET", "/raw/parts").body == b"".join(data)
    assert expect(ask("GET", "/raw/parts?partNumber=1"), 206).body == data[0]
    expect(ask("GET", "/raw/parts?partNumber=9"), 400, "InvalidPart")
    expect(complete("parts", upload, named), 200)  # the answer may have been lost
    expect(complete("parts", upload, named[:1]), 404, "NoSuchUpload")

    upload = expect(ask("POST", "/raw/copied?uploads="), 200).find("UploadId")[0]
    first = expect(ask("PUT", f"/raw/copied?partNumber=1&uploadId={upload}", x_amz_copy_source="raw/parts",
                       x_amz_copy_source_range=f"bytes=100-{PART + 100}"), 200).find("ETag")[0].replace("&quot;", "")
    expect(complete("copied", upload, [(1, first)]), 200)
    assert ask("GET", "/raw/copied").body == b"".join(data)[100:PART + 101]
    upload = ask("POST", "/raw/none?uploads=").find("UploadId")[0]
    expect(ask("DELETE", f"/raw/none?uploadId={upload}"), 204)
    expect(ask("GET", f"/raw/none?uploadId={upload}"), 404, "NoSuchUpload")


def an_object_that_is_replaced_is_there_all_the_time():
    """One of so many parts that its end is asked for on its own."""
    expect(ask("PUT", "/raw/part", bytes(PART)), 200)
    etag = hashlib.md5(bytes(PART)).hexdigest()
    upload = expect(ask("POST", "/raw/replaced?uploads="), 200).find("UploadId")[0]
    numbers = range(1, 501)
    for number in numbers:
        expect(ask("PUT", f"/raw/replaced?partNumber={number}&uploadId={upload}", x_amz_copy_source="raw/part"), 200)
    expect(complete("replaced", upload, [(number, etag) for number in numbers]), 200)
    expect(ask("PUT", "/raw/other", x_amz_copy_source="raw/replaced"), 200)
    stop = threading.Event()

    def replace():
        while not stop.is_set():
            expect(ask("PUT", "/raw/replaced", x_amz_copy_source="raw/other"), 200)

    thread = threading.Thread(target=replace)
    thread.start()
    try:
        for _ in range(150):
            expect(ask("GET", "/raw/replaced", range="bytes=-10"), 206)
    finally:
        stop.set()
        thread.join()


def lists_go_on_where_they_ended():
    keys = sorted(["a", "a/b", "a//c", "a/./d", "b/1", "b/2", "c&<", "ü"], key=str.encode)
    for key in keys:
        expect(ask("PUT", "/raw-list/" + urllib.parse.quote(key), b"x"), 200)
    for first, marker in (("", "marker"), ("list-type=2&", "start-after")):
        found, after = [], ""
        while True:
            page = expect(ask("GET", f"/raw-list?encoding-type=url&{first}max-keys=3&{marker}={after}"), 200)
            found += [urllib.parse.unquote(key) for key in page.find("Key")]
            after = urllib.parse.quote(found[-1], "")
            if page.find("IsTruncated") == ["false"]:
                break
        assert found == keys, found
    page = ask("GET", "/raw-list?delimiter=%2F&prefix=")
    assert page.find("Prefix") == ["", "a/", "b/"] and len(page.find("Key")) == 3, page.body
    assert ask("GET", "/raw-list?list-type=2&max-keys=0").find("KeyCount") == ["0"]
    assert ask("GET", "/raw-list?versions=").find("VersionId") == ["null"] * len(keys)
    expect(ask("GET", "/raw-list?max-keys=x"), 400, "InvalidArgument")
    body = "<Delete>" + "".join(f"<Object><Key>{k.replace('&', '&amp;').replace('<', '&lt;')}</Key></Object>"
                                for k in keys) + "</Delete>"
    assert len(expect(ask("POST", "/raw-list?delete=", body.encode()), 200).find("Key")) == len(keys)
    expect(ask("DELETE", "/raw-list"), 204)


def settings_that_are_not_there_have_their_answers():
    for name, status, code in (
            ("versioning", 200, None), ("acl", 200, None), ("location", 200, None), ("logging", 200, None),
            ("requestPayment", 200, None), ("policy", 404, "NoSuchBucketPolicy"), ("cors", 404, "NoSuchCORSConfiguration"),
            ("lifecycle", 404, "NoSuchLifecycleConfiguration"), ("tagging", 404, "NoSuchTagSet"),
            ("object-lock", 404, "ObjectLockConfigurationNotFoundError"), ("torrent", 501, "NotImplemented")):
        expect(ask("GET", f"/raw?{name}="), status, code)
        expect(ask("GET", f"/not-there?{name}="), 501 if status == 501 else 404, code if status == 501 else "NoSuchBucket")
    for name in "notification", "logging":
        none = expect(ask("GET", f"/raw?{name}="), 200).body
        expect(ask("PUT", f"/raw?{name}=", none), 200)
        expect(ask("PUT", f"/not-there?{name}=", none), 404, "NoSuchBucket")
        expect(ask("PUT", f"/raw?{name}=", b"<Other/>"), 400, "MalformedXML")
    queue = b"<QueueConfiguration><Queue>q</Queue><Event>a</Event><Event>b</Event></QueueConfiguration>"
    expect(ask("PUT", "/raw?notification=", b"<NotificationConfiguration>%s</NotificationConfiguration>" % (queue * 2)), 501,
           "NotImplemented")
    expect(ask("PUT", "/raw?versioning=", b"<VersioningConfiguration/>"), 400, "MalformedXML")
    expect(ask("GET", "/raw?events=b&events=a"), 501, "NotImplemented")
    expect(ask("PUT", "/raw", b"<CreateBucketConfiguration><Tags/></CreateBucketConfiguration>"), 200)
    expect(ask("PUT", "/raw/x?x-amz-acl=public-read", b"", x_amz_acl="private"), 400, "InvalidArgument")
    expect(ask("PUT", "/Raw"), 400, "InvalidBucketName")
    expect(ask("PATCH", "/raw"), 405, "MethodNotAllowed")


def many_who_are_idle_or_slow_harm_nobody():
    idle = [connect() for _ in range(1000)]
    slow = [begin_put(f"/raw/slow-{n}", 10 << 20) for n in range(100)]
    for s in slow:
        assert b"100" in s.recv(65536)
    stop = threading.Event()

    def trickle():
        while not stop.wait(0.05):
            for s in slow:
                s.sendall(b"drop")

    thread = threading.Thread(target=trickle)
    thread.start()
    begun = time.monotonic()
    for n in range(20):
        body = bytes([n]) * (1 << 20)
        expect(ask("PUT", "/raw/quick", body), 200)
        assert ask("GET", "/raw/quick").body == body
    took = time.monotonic() - begun
    stop.set()
    thread.join()
    for s in idle + slow:
        s.close()
    assert took < 20, f"40 requests took {took:.1f} s"


def holes():
    """8 MiB + 1, of which two blocks hold something; the server tells what it has stored."""
    body = bytearray((8 << 20) + 1)
    body[5 << 20] = body[-1] = 1
    expect(ask("PUT", "/raw"), 200)
    expect(ask("PUT", "/raw/holes", bytes(body)), 200)
    assert ask("GET", "/raw/holes").body == body


def waiting():
    """Requests of all kinds, whose server ends."""
    sockets = []
    for method, target in (("GET", "/"), ("PUT", "/raw"), ("GET", "/raw/x")) * 10:
        s = connect()
        s.sendall(head_of(method, target, signed(method, target, {})))
        sockets.append(s)
    sockets += [begin_put("/raw/x", 1 << 20) for _ in range(10)]
    print("waiting", flush=True)
    for s in sockets:
        try:
            while s.recv(65536):
                pass
        except ConnectionResetError:
            pass


def slow():
    """Bytes that come by fits and starts, through all the memory that an upload may have."""
    expect(ask("PUT", "/raw"), 200)
    body = pattern()[:5 << 20]
    s = begin_put("/raw/slow", len(body))
    assert b"100" in s.recv(65536)
    sent = 0
    for size in (300001, 20003, 1 << 20, 70001, 1, 2 << 20, len(body)):
        s.sendall(body[sent:sent + size])
        sent += size
        time.sleep(0.6)
    assert s.recv(65536).startswith(b"HTTP/1.1 200")
    assert expect(ask("GET", "/raw/slow"), 200).body == body, "other bytes came back"


def begin_get(target):
    """Without a key, and takes no more than the beginning."""
    s = connect()
    s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    s.sendall(head_of("GET", target, {"host": HOST}))
    return s


def stuck():
    """A stranger who asks and asks, and takes no answer."""
    host, port = HOST.rsplit(":", 1)
    while True:
        s = socket.socket()
        s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        s.connect((host, int(port)))
        s.settimeout(0.3)
        try:
            while True:
                s.sendall(b"GET /" + b'"' * 4000 + b" HTTP/1.1\r\nhost: x\r\n\r\n")  # and gets 24 KB
        except TimeoutError:
            return s
        except OSError:  # he was told to slow down
            pass


def unread():
    """Of the 64 requests that there may be here, those whose answer nobody takes are none."""
    strangers = [stuck() for _ in range(10)]
    expect(ask("PUT", "/raw"), 200)
    slow = [begin_put("/raw/slow", 10 << 20) for _ in range(60)]
    for s in slow:
        assert b"100 Continue" in s.recv(65536)
    expect(ask("GET", "/raw/nothing"), 404, "NoSuchKey")
    for s in strangers + slow:
        s.close()
    expect(ask("PUT", "/raw/public", bytes(20 << 20), x_amz_acl="public-read"), 200)
    strangers = [begin_get("/raw/public") for _ in range(64)]  # of something that they may have
    started = [s.recv(12)[9:] for s in strangers]
    assert set(started) == {b"200", b"503"} and 20 < started.count(b"200") < 40, started
    for n in range(10):
        expect(ask("PUT", "/raw/quick", bytes(1 << 20)), 200)
    for s in strangers:
        s.close()


def pattern():
    return b"".join(hashlib.sha256(n.to_bytes(4, "big")).digest() * 32768 for n in range(100))  # 100 MiB


def upload():
    """Says when half of it is sent."""
    body = pattern()
    s = begin_put("/raw/survives", len(body))
    s.settimeout(120)
    assert b"100" in s.recv(65536)
    s.sendall(body[:len(body) // 2])
    print("half", flush=True)
    time.sleep(0.5)
    s.sendall(body[len(body) // 2:])
    assert s.recv(65536).startswith(b"HTTP/1.1 200")


def download():
    assert expect(ask("GET", "/raw/survives"), 200).body == pattern()


def slow_downloads():
    """Of what upload() has stored, at 200 kB a second. Says when they have gone on for a while."""
    readers = [connect() for _ in range(20)]
    for s in readers:
        s.sendall(head_of("GET", "/raw/survives", signed("GET", "/raw/survives", {})))
    for turn in range(600):
        for s in readers:
            assert s.recv(20000)
        if turn == 20:
            print("reading", flush=True)
        time.sleep(0.1)


def full():
    """Uploads until there is no room; the answer is none after which clients try again."""
    expect(ask("PUT", "/raw"), 200)
    body = pattern()[:8 << 20]
    count = 0
    while (answer := ask("PUT", f"/raw/{count}", body)).status == 200 and count < 100:
        count += 1
    expect(answer, 507, "XMinioStorageFull")
    assert count > 0 and expect(ask("GET", f"/raw/{count - 1}"), 200).body == body
    for i in range(count):
        expect(ask("DELETE", f"/raw/{i}"), 204)


def first_dropped():
    """The server cannot keep its first connection, and serves the next ones."""
    assert connect().recv(1) == b""
    for _ in range(3):
        time.sleep(0.1)  # it counts a connection off after closing it
        expect(ask("GET", "/"), 200)


def main():
    if ONLY:
        return {"holes": holes, "waiting": waiting, "slow": slow, "unread": unread, "upload": upload, "download": download,
                "slow_downloads": slow_downloads, "full": full, "first_dropped": first_dropped}[ONLY[0]]()
    expect(ask("PUT", "/raw"), 200)
    expect(ask("PUT", "/raw-list"), 200)
    for test in (nobody_is_served_without_a_signature, what_is_refused_is_refused_before_its_body,
                 who_sends_before_asking_hears_why_he_is_refused, a_refusal_leaves_the_connection_open,
                 what_a_client_says_of_a_body_is_compared, the_hashes_of_a_large_body_cover_every_piece,
                 a_trailer_is_a_checksum, every_object_has_a_checksum, an_upload_has_the_checksum_that_was_asked_for,
                 digests_are_checksums_wherever_crcs_are, an_unknown_checksum_is_told_the_known_ones, a_body_has_one_end,
                 a_client_that_goes_away_leaves_nothing, who_has_gone_changes_nothing, who_went_away_gives_his_place_back,
                 nobody_harms_anybody_without_a_key, what_is_too_long_is_refused, the_longest_answer_fits,
                 conditions_hold, what_a_client_insists_on_is_never_ignored, a_header_is_judged_only_where_it_belongs,
                 headers_come_back,
                 an_upload_is_what_its_parts_are, an_object_that_is_replaced_is_there_all_the_time, lists_go_on_where_they_ended,
                 settings_that_are_not_there_have_their_answers, many_who_are_idle_or_slow_harm_nobody):
        begun = time.monotonic()
        test()
        print(f"  {test.__name__} ({time.monotonic() - begun:.1f} s)", flush=True)


main()
