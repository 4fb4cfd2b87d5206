#!/usr/bin/env python3
"""A page of another origin in a headless Chromium uses a bucket: with URLs that boto3 has presigned, and without.

    tests/process/s3/s3_browser.py URL ACCESS_KEY SECRET FOLDER        FOLDER: for the browser's profile
"""

import http.server
import json
import queue
import subprocess
import sys
import threading

import boto3

URL, ACCESS, SECRET, FOLDER = sys.argv[1:]
PAGE = """<!doctype html><title>A page</title><script>
const urls = URLS, text = "päge " + "x".repeat(300000);
const put = (url, type) => fetch(url, {method: "PUT", body: text, headers: {"Content-Type": type}});
const picture = url => new Promise(done => {
  const image = new Image();
  image.onload = () => done("shown");
  image.onerror = () => done("not shown");
  image.src = url;
});
const tests = {
  "a page uploads": async () => {
    const answer = await put(urls.put, "text/plain");
    return [answer.status, !!answer.headers.get("ETag"), answer.headers.get("Server")];
  },
  "and reads what it has uploaded": async () => (await (await fetch(urls.get)).text()) === text,
  "a page sees an error": async () => {
    const answer = await fetch(urls.missing);
    return [answer.status, (await answer.text()).includes("<Code>NoSuchKey</Code>")];
  },
  "another type than was signed": async () => (await put(urls.put, "text/html")).status,
  "a bucket without rules": () => put(urls.closed, "text/plain").then(a => a.status, e => e.name),
  "a form uploads a file": async () => {
    const form = new FormData();
    for (const name in urls.form.fields)
      form.append(name, urls.form.fields[name]);
    form.append("file", new File([text], "ü.txt"));
    const answer = await fetch(urls.form.url, {method: "POST", body: form});
    return [answer.status, (await (await fetch(urls.posted)).text()) === text];
  },
  "a public picture": () => picture(urls.picture),
  "a private picture": () => picture(urls.secret),
};
(async () => {
  const results = {};
  for (const name in tests)
    results[name] = await tests[name]().catch(String);
  await fetch("/results", {method: "POST", body: JSON.stringify(results)});
})();
</script>"""
EXPECTED = {
    "a page uploads": [200, True, None],
    "and reads what it has uploaded": True,
    "a page sees an error": [404, True],
    "another type than was signed": 403,
    "a bucket without rules": "TypeError",
    "a form uploads a file": [204, True],
    "a public picture": "shown",
    "a private picture": "not shown",
}
PICTURE = b"""<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"><rect width="9" height="9"/></svg>"""
# It talks to nobody but the two servers here.
CHROMIUM = ["chromium", "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
            "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-default-apps",
            "--disable-domain-reliability", "--disable-extensions", "--no-pings", "--no-proxy-server",
            "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", f"--user-data-dir={FOLDER}"]


def prepare(origin):
    """The buckets, and URLs for the page."""
    s3 = boto3.client("s3", endpoint_url=URL, aws_access_key_id=ACCESS, aws_secret_access_key=SECRET, region_name="us-east-1")
    for bucket in ("open", "closed"):
        s3.create_bucket(Bucket=bucket)
    s3.put_bucket_cors(Bucket="open", CORSConfiguration={"CORSRules": [{
        "AllowedOrigins": [origin], "AllowedMethods": ["GET", "PUT", "POST"], "AllowedHeaders": ["*"], "ExposeHeaders": ["ETag"]}]})
    for key, acl in (("picture", "public-read"), ("secret", "private")):
        s3.put_object(Bucket="closed", Key=key, Body=PICTURE, ContentType="image/svg+xml", ACL=acl)

    def sign(operation, bucket, key, **more):
        return s3.generate_presigned_url(operation, {"Bucket": bucket, "Key": key, **more})
    return {"put": sign("put_object", "open", "a folder/ü", ContentType="text/plain"), "get": sign("get_object", "open", "a folder/ü"),
            "missing": sign("get_object", "open", "missing"), "closed": sign("put_object", "closed", "x", ContentType="text/plain"),
            "form": s3.generate_presigned_post("open", "form/${filename}"), "posted": sign("get_object", "open", "form/ü.txt"),
            "picture": URL + "/closed/picture", "secret": URL + "/closed/secret"}


class Page(http.server.BaseHTTPRequestHandler):
    text, results = b"", queue.Queue()

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Type", "text/html; charset=utf-8")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        self.answer(*((200, self.text) if self.path == "/" else (404,)))

    def do_POST(self):
        self.results.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.answer(200)

    def log_message(self, *_):
        pass


def main():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Page) as server:
        origin = f"http://127.0.0.1:{server.server_port}"
        Page.text = PAGE.replace("URLS", json.dumps(prepare(origin))).encode()
        threading.Thread(target=server.serve_forever).start()
        with subprocess.Popen([*CHROMIUM, origin], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as browser:
            try:
                results = Page.results.get(timeout=90)
            except queue.Empty:
                sys.exit("the page has told nothing")
            finally:
                browser.terminate()
                server.shutdown()
    for name, expected in EXPECTED.items():
        print(f"  {name}: {results.get(name)}")
        if results.get(name) != expected:
            sys.exit(f"{name}: {results.get(name)}, not {expected}")


main()
