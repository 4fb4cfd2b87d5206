"""Signatures of S3 requests: version 4, and URLs of version 2."""

import base64
import datetime
import hashlib
import hmac
import time
import urllib.parse


def digest(key, text):
    return hmac.new(key, text.encode(), hashlib.sha256).digest()


def signed(host, access, secret, method, target, headers, payload):
    """The headers of a request, with its signature; payload: the SHA-256 of its body, or what stands for it."""
    path, _, query = target.partition("?")
    now = datetime.datetime.now(datetime.timezone.utc).strftime("%Y%m%dT%H%M%SZ")
    headers = {"host": host, "x-amz-date": now, "x-amz-content-sha256": payload,
               **{name.lower(): value for name, value in headers.items()}}
    names = sorted(name for name in headers if name == "host" or name.startswith("x-amz-"))
    pairs = sorted(urllib.parse.parse_qsl(query, keep_blank_values=True))
    canonical = "\n".join([
        method, path,
        "&".join(urllib.parse.quote(k, "-_.~") + "=" + urllib.parse.quote(v, "-_.~") for k, v in pairs),
        *(name + ":" + " ".join(headers[name].split()) for name in names), "", ";".join(names), payload])
    scope = now[:8] + "/us-east-1/s3/aws4_request"
    text = "\n".join(["AWS4-HMAC-SHA256", now, scope, hashlib.sha256(canonical.encode()).hexdigest()])
    key = ("AWS4" + secret).encode()
    for part in scope.split("/"):
        key = digest(key, part)
    headers["authorization"] = (f"AWS4-HMAC-SHA256 Credential={access}/{scope}, SignedHeaders={';'.join(names)}, "
                                f"Signature={digest(key, text).hex()}")
    return headers


def presigned(access, secret, method, path, seconds=60, content_type="", **params):
    """The target of a URL that is signed with version 2, as boto3 does it by default."""
    expires = str(int(time.time()) + seconds)
    counts = "&".join(name + ("=" + value if value else "") for name, value in sorted(params.items()))
    text = "\n".join([method, "", content_type, expires, path + ("?" + counts if counts else "")])
    signature = base64.b64encode(hmac.new(secret.encode(), text.encode(), hashlib.sha1).digest()).decode()
    return path + "?" + urllib.parse.urlencode({**params, "AWSAccessKeyId": access, "Expires": expires, "Signature": signature})
