"""Browsers, forms, public objects and bucket policies."""

import contextlib
import http.server
import json
import os
import queue
import signal
import subprocess
import threading

import pytest
import urllib3
from harness import attempt, wait_until
from harness.s3 import Gateway, outcome

PAGE = """<script type="module">
const [put, get, post, closed, framed] = %s;
const form = new FormData();
for (const field of Object.entries(post.fields)) form.append(...field);
form.append("file", new Blob(["posted"]), "é; a.txt");
const seen = [];
for (const [url, options] of [[get], [put, {method: "PUT", body: "put"}], [get], [get + "0"],
                              [post.url, {method: "POST", body: form}], [closed, {method: "PUT"}]])
  seen.push(await fetch(url, options).then(
    async (r) => [r.status, r.ok ? await r.text() : "", r.headers.has("ETag")], () => "blocked"));
onmessage = (event) => fetch("/", {method: "POST", body: JSON.stringify([...seen, event.data])});
document.body.append(Object.assign(document.createElement("iframe"), {src: framed}));
</script>"""
PUBLIC_PAGE = """<script>
fetch("%s/api/status").then(() => "read", () => "blocked").then((console) => {
  try { sessionStorage.length; } catch { console += ", no storage"; }
  parent.postMessage([origin, console], "*");
});
</script>"""


@contextlib.contextmanager
def application():
    """Serves its `page`, and collects what is posted in `results`."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/html;charset=utf-8\r\n\r\n")
            self.wfile.write(server.page.encode())

        def do_POST(self):
            server.results.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.results, server.origin = queue.Queue(), f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def statement(effect, action, resource, principal="*"):
    return {"Effect": effect, "Principal": {"AWS": principal}, "Action": "s3:" + action,
            "Resource": "arn:aws:s3:::" + resource}


def test_a_page_of_another_origin_uploads_and_downloads_in_chromium(site, bucket, tmp_path):
    def like_javascript(request, **_):
        request.url += "?x-amz-checksum-crc32=AAAAAA%3D%3D&x-amz-sdk-checksum-algorithm=CRC32"

    site.allow_public()
    signer, closed = site.gateway.client(signature_version="s3v4"), site.bucket()
    post = signer.generate_presigned_post(bucket.name, "up/${filename}")
    signer.meta.events.register("before-sign.s3.PutObject", like_javascript)
    put, get, refused = (signer.generate_presigned_url(call + "_object", {"Bucket": each.name, "Key": "f"})
                         for call, each in (("put", bucket), ("get", bucket), ("put", closed)))
    assert "AAAAAA" in put
    console = (site.directory / "run/console-url").read_text().strip().rstrip("/")
    (bucket.path / "page.html").write_text(PUBLIC_PAGE % console)
    os.chown(bucket.path / "page.html", 1000, 1000)
    bucket.put_object_acl(Key="page.html", ACL="public-read")
    with application() as app:
        rule = {"AllowedOrigins": [app.origin], "AllowedMethods": ["GET", "PUT", "POST"]}
        bucket.put_bucket_cors(CORSConfiguration={"CORSRules": [rule]})
        app.page = PAGE % json.dumps([put, get, post, refused, f"{site.gateway.url}/{bucket.name}/page.html"])
        flags = "--headless --no-sandbox --disable-gpu --disable-background-networking"
        with subprocess.Popen(["chromium", *flags.split(), "--remote-debugging-port=0",
                               f"--user-data-dir={tmp_path}", app.origin], start_new_session=True) as browser:
            try:
                seen = app.results.get(timeout=200)
            finally:
                os.killpg(browser.pid, signal.SIGKILL)
    assert seen == [[404, "", False], [200, "", True], [200, "put", True], [403, "", False], [204, "", True],
                    "blocked", ["null", "blocked, no storage"]]
    assert (bucket.get("up/é; a.txt"), closed.keys()) == (b"posted", [])


@pytest.mark.parametrize("version", ["s3", "s3v4"])
def test_a_form_can_do_only_what_its_policy_says(site, bucket, version):
    form = site.gateway.client(signature_version=version).generate_presigned_post(
        bucket.name, "up/${filename}", Conditions=[["content-length-range", 2, 100_000]])

    def post(size=5, fields=None, cut=None, to=bucket):
        body, kind = urllib3.encode_multipart_formdata(
            form["fields"] | (fields or {}) | {"file": ("f", b"\r" * size), "button": "Send"})
        return site.gateway.unsigned("POST", "/" + to.name, body[:cut], content_type=kind, x_amz_meta_a="")[0]

    assert {post(1), post(100_001), post(cut=-9), post(fields={"x-ignore-a": "x" * 70_000})} == {400}
    for fields in ({"key": "f"}, {"acl": "private"}, {"policy": "e30="}):
        assert post(fields=fields) == 403
    assert (post(to=site.bucket()), bucket.keys(), post(100_000)) == (403, [], 204)
    assert (bucket.get("up/f"), bucket.head_object(Key="up/f")["Metadata"]) == (b"\r" * 100_000, {})


def test_the_gateways_origins_cover_buckets_without_rules(site, bucket):
    gateway = Gateway(site, "--cors-origin=https://*.test")
    got = [gateway.unsigned("OPTIONS", "/" + bucket.name, origin=page, access_control_request_method="PUT")
           for page in ("https://a.test", "https://a.test.example")]
    assert [each[1]["Access-Control-Allow-Origin"] for each in got] == ["https://a.test", None]


def test_only_an_administrator_and_an_owner_together_publish(site, bucket):
    def status(target="/f", method="GET", **headers):
        return site.gateway.unsigned(method, f"/{bucket.name}{target}", **headers)[0]

    site.allow_public()
    bucket.put("f", b"x", ACL="public-read")
    bucket.put("g")
    assert (status("/f?v=2"), status(""), status("/none"), status("/f?acl")) == (200, 403, 403, 403)
    bucket.put_bucket_acl(ACL="public-read")
    assert (status(""), status("/none"), status("/g"), status("?uploads")) == (200, 404, 403, 403)
    assert {status(method="PUT"), status(method="DELETE"), status("?delete", "POST")} == {403}
    (bucket.path / "g").chmod(0o666)
    colleague = bucket.through(site.user("--uid=2000", "--gid=1000"))
    assert outcome(colleague.put_object_acl, Key="g", ACL="public-read") == "AccessDenied"
    elsewhere = site.bucket()
    assert attempt("cp", "-a", bucket.path / "f", elsewhere.path).returncode == 0
    assert site.gateway.unsigned("GET", f"/{elsewhere.name}/f")[0] == 403

    site.require_refusal("--host", "s3", "public", "allow", "/")
    site.cairn("s3", "public", "allow", "v", "--host", "Files.test")
    assert wait_until(lambda: status() == 403) and status(host="files.test:80") == 200
    assert "volume v at files.test" in site.cairn("status")
    site.cairn("s3", "public", "deny", "v")
    assert wait_until(lambda: status(host="files.test") == 403)


def test_an_acl_does_not_outlive_the_next_or_follow_a_copy_into_a_closed_bucket(site, bucket):
    site.allow_public()
    bucket.path.chmod(0o755)
    bucket.put("f", ACL="public-read")
    bucket.put_object_acl(Key="f", ACL="bucket-owner-full-control")
    assert site.gateway.unsigned("GET", f"/{bucket.name}/f")[0] == 403
    vault, shown = site.bucket(), bucket.get_object_acl(Key="f")
    vault.put("f")
    outcome(vault.put_object_acl, Key="f", AccessControlPolicy={"Grants": shown["Grants"]})
    assert outcome(vault.through(site.user("--uid=3000")).get, "f") == "AccessDenied"


def test_a_deny_holds_on_every_way_to_an_object(site, bucket):
    site.allow_public()
    bucket.put("kept/f", b"x")
    policy = json.dumps({"Statement": [statement("Deny", "*", f"{bucket.name}/kept/*", "1000"),
                                       statement("Deny", "*Policy", bucket.name)]})
    bucket.put_bucket_policy(Policy=policy)
    batch = bucket.delete_objects(Delete={"Objects": [{"Key": "kept/f"}]})
    assert {outcome(bucket.get, "kept/f"), outcome(bucket.upload, "kept/f"), batch["Errors"][0]["Code"],
            outcome(bucket.copy_object, Key="g", CopySource=f"{bucket.name}/kept/f")} == {"AccessDenied"}
    url = site.gateway.client(signature_version="s3").generate_presigned_url(
        "delete_bucket", {"Bucket": bucket.name})
    assert site.gateway.unsigned("DELETE", url + "&policy")[0] == 403
    assert bucket.get_bucket_policy()["Policy"] == policy
    bucket.delete_bucket_policy()
    assert bucket.get("kept/f") == b"x"
