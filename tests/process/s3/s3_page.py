#!/usr/bin/env python3
"""What browsers do for a page of another origin, message by message, and whether the answers let them.

    tests/process/s3/s3_page.py ADDR:PORT ACCESS_KEY SECRET

s3_browser.sh has the same with a real browser.
"""

import hashlib
import http.client
import re
import sys
import time

import s3_sign

HOST, ACCESS, SECRET = sys.argv[1:]
PAGE, OTHER = "https://page.example:8443", "https://other.example"
RULES = f"""<CORSConfiguration>
  <CORSRule>
    <ID>uploads</ID>
    <AllowedOrigin>{PAGE}</AllowedOrigin>
    <AllowedMethod>PUT</AllowedMethod><AllowedMethod>GET</AllowedMethod>
    <AllowedHeader>content-*</AllowedHeader>
    <ExposeHeader>ETag</ExposeHeader><ExposeHeader>x-amz-request-id</ExposeHeader>
    <MaxAgeSeconds>600</MaxAgeSeconds>
  </CORSRule>
  <CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>HEAD</AllowedMethod></CORSRule>
</CORSConfiguration>""".encode()


class Answer:
    def __init__(self, response):
        self.status, self.headers, self.body = response.status, response.headers, response.read()
        code = re.search(rb"<Code>(\w+)</Code>", self.body)
        self.code = code.group(1).decode() if code else None

    def allows(self):
        return {name[len("access-control-"):].lower(): value for name, value in self.headers.items()
                if name.lower().startswith("access-control-")}


def send(method, target, body=None, **headers):
    connection = http.client.HTTPConnection(HOST, timeout=30)
    connection.request(method, target, body, {name.replace("_", "-"): value for name, value in headers.items()})
    return Answer(connection.getresponse())


def as_owner(method, target, body=b""):
    signed = s3_sign.signed(HOST, ACCESS, SECRET, method, target, {}, hashlib.sha256(body).hexdigest())
    return send(method, target, body, **signed)


def preflight(target, method, headers=None, origin=PAGE):
    more = {"Access-Control-Request-Headers": headers} if headers else {}
    return send("OPTIONS", target, Origin=origin, Access_Control_Request_Method=method, **more)


def expect(answer, status, code=None):
    assert (answer.status, answer.code) == (status, code), (answer.status, answer.code, answer.body[:500], status, code)
    return answer


def url(method, key="/page/object", **more):
    return s3_sign.presigned(ACCESS, SECRET, method, key, **more)


# ---- The tests ----


def a_bucket_has_no_rules_at_first():
    expect(as_owner("GET", "/page?cors"), 404, "NoSuchCORSConfiguration")
    expect(as_owner("DELETE", "/page?cors"), 204)
    expect(preflight("/page/object", "PUT"), 403, "AccessForbidden")
    expect(preflight("/not-there/object", "PUT"), 403, "AccessForbidden")
    expect(preflight("/Not-A-Name/object", "PUT"), 403, "AccessForbidden")
    expect(preflight("/", "GET"), 403, "AccessForbidden")
    expect(send("OPTIONS", "/page/object"), 400, "BadRequest")
    expect(send("OPTIONS", "/page/object", Origin=PAGE), 400, "BadRequest")
    assert expect(send("PUT", url("PUT"), b"first", Origin=PAGE), 200).allows() == {}


def rules_come_back_as_they_were_set():
    expect(as_owner("PUT", "/page?cors", RULES), 200)
    answer = expect(as_owner("GET", "/page?cors"), 200)
    assert re.sub(rb"\s", b"", RULES[19:]) in answer.body, answer.body
    for wrong, code in ((b"<CORSConfiguration/>", "MalformedXML"), (b"", "MalformedXML"), (RULES[:-1], "MalformedXML"),
                        (RULES.replace(b">PUT<", b">PATCH<"), "InvalidRequest"), (RULES.replace(b">*<", b">*.*<"), "InvalidRequest"),
                        (RULES.replace(b">ETag<", b">*<"), "InvalidRequest"), (RULES.replace(b">600<", b">soon<"), "MalformedXML")):
        expect(as_owner("PUT", "/page?cors", wrong), 400, code)
    assert as_owner("GET", "/page?cors").body == answer.body, "a refused change"
    expect(send("GET", "/page?cors"), 403, "AccessDenied")
    expect(send("PUT", "/page?cors", RULES), 403, "AccessDenied")


def a_page_uploads_with_a_presigned_url():
    put = url("PUT", content_type="text/plain")
    asked = expect(preflight(put, "PUT", "content-type"), 200)
    assert asked.body == b"" and asked.headers["Vary"].startswith("Origin")
    assert asked.allows() == {
        "allow-origin": PAGE, "allow-credentials": "true", "allow-methods": "PUT, GET", "allow-headers": "content-type",
        "expose-headers": "ETag, x-amz-request-id", "max-age": "600"}, asked.allows()
    done = expect(send("PUT", put, b"of a page", Origin=PAGE, Content_Type="text/plain"), 200)
    assert done.allows()["allow-origin"] == PAGE and done.headers["ETag"]
    got = expect(send("GET", url("GET"), Origin=PAGE), 200)
    assert got.body == b"of a page" and got.allows()["expose-headers"] == "ETag, x-amz-request-id"


def other_pages_are_not_let_in():
    for method, headers, origin in (("PUT", None, OTHER), ("DELETE", None, PAGE), ("PUT", "x-amz-acl", PAGE), ("PUT", None, "null")):
        assert expect(preflight("/page/object", method, headers, origin), 403, "AccessForbidden").allows() == {}
    assert send("GET", url("GET"), Origin=OTHER).allows() == {}
    assert send("HEAD", url("HEAD"), Origin=OTHER).allows() == {"allow-origin": "*", "allow-methods": "HEAD"}
    assert send("GET", url("GET")).headers["Vary"].startswith("Origin"), "a cache may give this to a page"


def a_page_sees_what_was_refused():
    for answer, status, code in (
            (send("GET", url("GET", "/page/nothing"), Origin=PAGE), 404, "NoSuchKey"),
            (send("GET", url("GET", seconds=-1), Origin=PAGE), 403, "AccessDenied"),
            (send("GET", "/page/object", Origin=PAGE), 403, "AccessDenied"),
            (send("PUT", "/page/object", b"no signature", Origin=PAGE), 403, "AccessDenied"),
            (send("PUT", url("GET"), b"another method", Origin=PAGE), 403, "SignatureDoesNotMatch"),
            (send("GET", url("GET").replace(ACCESS, "NOBODY"), Origin=PAGE), 403, "InvalidAccessKeyId"),
            (send("GET", url("GET"), Origin=PAGE, Range="bytes=1000-"), 416, "InvalidRange"),
            (send("GET", url("GET"), Origin=PAGE, If_None_Match="*"), 304, None)):
        assert expect(answer, status, code).allows()["allow-origin"] == PAGE, code


def a_preflight_needs_no_key_and_does_nothing_else():
    expect(send("OPTIONS", "/page/object", b"body", Origin=PAGE, Access_Control_Request_Method="PUT"), 403, "AccessDenied")
    signed = s3_sign.signed(HOST, ACCESS, "wrong", "OPTIONS", "/page/object", {}, hashlib.sha256(b"").hexdigest())
    expect(send("OPTIONS", "/page/object", Origin=PAGE, Access_Control_Request_Method="PUT", **signed), 200)
    expect(preflight("/page/object?partNumber=1&uploadId=1&versionId=1&acl", "PUT"), 200)
    expect(preflight("/page/object", "PUT", ",".join(["content-type"] * 1000)), 403, "AccessForbidden")


def the_longest_rules_cost_little():
    """Many answers with all that there can be in one take no longer than others."""
    names = [f"x-amz-meta-{n:03}" for n in range(128)]
    rule = "<AllowedOrigin>*.example</AllowedOrigin><AllowedMethod>PUT</AllowedMethod>"
    rules = [f"<CORSRule>{rule}{''.join(f'<AllowedHeader>{name[:-1]}</AllowedHeader>' for name in names)}</CORSRule>"] * 2
    rules.append(f"<CORSRule>{rule}<AllowedHeader>*</AllowedHeader>" +
                 "".join(f"<ExposeHeader>{name}</ExposeHeader>" for name in names * 2) + "</CORSRule>")
    expect(as_owner("PUT", "/page?cors", f"<CORSConfiguration>{''.join(rules)}</CORSConfiguration>".encode()), 200)
    wish = ",".join(names[:-1] + ["x" * 6000])
    begun = time.monotonic()
    for _ in range(200):
        answer = expect(preflight("/page/object", "PUT", wish, "https://" + "x" * 100 + ".example"), 200)
    assert answer.allows()["expose-headers"].count(",") == 255 and answer.allows()["allow-headers"] == wish
    assert time.monotonic() - begun < 20
    expect(preflight("/page/object", "PUT", "x" * 8192), 403, "AccessForbidden")
    rules.append(rules[0])
    expect(as_owner("PUT", "/page?cors", f"<CORSConfiguration>{''.join(rules)}</CORSConfiguration>".encode()), 400, "InvalidRequest")


def rules_go_with_their_bucket():
    expect(as_owner("DELETE", "/page?cors"), 204)
    expect(as_owner("GET", "/page?cors"), 404, "NoSuchCORSConfiguration")
    expect(as_owner("PUT", "/page?cors", RULES), 200)
    expect(as_owner("DELETE", "/page/object"), 204)
    expect(as_owner("DELETE", "/page"), 204)
    expect(preflight("/page/object", "PUT"), 403, "AccessForbidden")
    expect(as_owner("PUT", "/page"), 200)
    expect(preflight("/page/object", "PUT"), 403, "AccessForbidden")
    expect(as_owner("DELETE", "/page"), 204)


def main():
    expect(as_owner("PUT", "/page"), 200)
    for test in (a_bucket_has_no_rules_at_first, rules_come_back_as_they_were_set, a_page_uploads_with_a_presigned_url,
                 other_pages_are_not_let_in, a_page_sees_what_was_refused, a_preflight_needs_no_key_and_does_nothing_else,
                 the_longest_rules_cost_little, rules_go_with_their_bucket):
        begun = time.monotonic()
        test()
        print(f"  {test.__name__} ({time.monotonic() - begun:.1f} s)")


main()
