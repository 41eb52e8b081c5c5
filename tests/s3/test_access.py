"""Keys, the gateway's role, and the limits of a volume."""

import os
import time

from harness import MIB, attempt, run, wait_until
from harness.s3 import Gateway, S3Cluster, outcome


def test_no_name_link_or_copy_source_reaches_another_tenant(site, bucket):
    site.cairn("volume", "create", "other")
    theirs = site.top.parent / "other/theirs"
    theirs.mkdir()
    (theirs / "f").write_text("secret")
    (site.top / "linked").symlink_to("/other/theirs")
    (bucket.path / "folder").symlink_to("../../other/theirs")
    (bucket.path / "file").symlink_to("/other/theirs/f")
    (site.top.parent / bucket.name).mkdir()
    paths = ["other/theirs/f", "../other/theirs/f", "%2E%2E%2Fother/theirs/f", "/other/theirs/f", "linked/f",
             *(f"{bucket.name}/{key}" for key in ("folder/f", "file", "../../other/theirs/f"))]
    for key in (site.new_key("--uid=0", "--volume=v"), site.new_key("--uid=0")):
        for path in paths:
            copy = "PUT", f"/{bucket.name}/copy", b"", {"x-amz-copy-source": path}
            for request in (("GET", "/" + path), copy):
                assert site.gateway.ask(*request, key=key) in ("NoSuchKey", "NoSuchBucket"), request
            for method in ("PUT", "DELETE"):
                site.gateway.ask(method, "/" + path, key=key)
        for name in ("other", "linked", "..", ".snapshots"):
            assert site.gateway.ask("GET", "/" + name, key=key) == "NoSuchBucket"
        listed = {each["Name"] for each in site.gateway.client(key).list_buckets()["Buckets"]}
        assert bucket.name in listed and not listed & {"v", "other", "linked"}
    assert (theirs / "f").read_text() == "secret" and (bucket.path / "file").is_symlink()


def test_file_permissions_decide(site, bucket):
    def user(*options):
        return bucket.through(site.gateway.client(site.new_key("--volume=v", *options)))

    bucket.put("d/f", b"x")
    upload, whole = bucket.upload("g", b"x")
    assert outcome(user("--uid=2000").get, "d/f") == "AccessDenied"
    colleague = user("--uid=2000", "--groups=1000")
    for reader in (colleague, user("--uid=1000", "--read-only")):
        assert reader.get("d/f") == b"x"
        assert {outcome(reader.put, "d/f"), outcome(reader.delete_object, Key="d/f"),
                outcome(reader.upload, "h"), outcome(reader.abort_multipart_upload, **upload),
                outcome(reader.complete_multipart_upload, **whole), outcome(reader.delete_bucket),
                outcome(reader.delete_object_tagging, Key="d/f")} == {"AccessDenied"}
    (bucket.path / "d/f").chmod(0o600)
    assert colleague.list_objects()["Contents"][0]["ETag"] != bucket.etag("d/f")
    (bucket.path / "d").chmod(0o700)
    assert (colleague.keys(Delimiter="/"), outcome(colleague.keys)) == (["d/"], "AccessDenied")


def test_only_a_gateway_of_the_volume_gets_a_secret_and_no_backup_has_one(site, bucket, tmp_path):
    def join(name, *options):
        site.cairn("join", site.cairn("token", "create", *options).strip(), "--identity", tmp_path / name)
        return "--identity", tmp_path / name

    gateway = Gateway(site, *join("right", "--role=gateway", "--volume=v"))
    assert f"S3 gateway: {gateway.url}" in site.cairn("status")
    key = site.new_key("--volume=v", "--uid=1000")
    mine = bucket.through(gateway.client(key))
    mine.complete_multipart_upload(**mine.upload("f", b"x" * MIB)[1])
    mine.copy_object(Key="g", CopySource=f"{bucket.name}/f")
    assert mine.get("g") == b"x" * MIB
    for name, volume in (("elsewhere", "/"), ("reader", "v:ro")):
        wrong = Gateway(site, *join(name, "--role=gateway", "--volume", volume))
        assert wrong.ask("GET", "/", key=key) == "InvalidAccessKeyId"
    viewer = attempt(site.binaries / "cairn-s3", *join("viewer", "--role=admin", "--level=view"))
    assert viewer.returncode == 1 and "--role gateway" in viewer.stderr
    site.back_up()
    assert attempt("grep", "-r", key["secret_access_key"], site.scratch / "backup").returncode == 1
    site.cairn("s3", "key", "revoke", key["name"])
    assert wait_until(lambda: outcome(mine.keys) == "InvalidAccessKeyId", 10)
    assert key["access_key_id"] not in site.cairn("s3", "key", "list")


def test_a_quota_refuses_an_upload_and_keeps_the_old_object(site, bucket):
    site.cairn("quota", "set", f"/v/{bucket.name}", "--bytes=10MiB")
    bucket.put("f", b"old")
    assert outcome(bucket.put, "f", os.urandom(11 * MIB)) == "QuotaExceeded"
    body = b"%x\r\n%b\r\n0\r\n\r\n" % (11 * MIB, os.urandom(11 * MIB))
    unannounced = {"content-length": None, "transfer-encoding": "chunked"}
    assert site.gateway.ask("PUT", f"/{bucket.name}/f", body, unannounced) == "QuotaExceeded"
    assert bucket.get("f") == b"old"
    assert wait_until(lambda: outcome(bucket.put, "f", os.urandom(6 * MIB)) == "ok")
    assert outcome(bucket.copy_object, Key="g", CopySource=f"{bucket.name}/f") == "QuotaExceeded"


def test_the_volumes_rate_limit_applies(site, bucket):
    site.cairn("volume", "set", "v", "--requests-per-second=20")
    began = time.monotonic()
    for _ in range(70):
        bucket.keys()
    took = time.monotonic() - began
    site.cairn("volume", "set", "v", "--requests-per-second=0")
    assert took > 2


def test_cairn_up_prints_a_command_that_works_until_an_open_cluster_is_secured(binaries, site, tmp_path):
    with S3Cluster.started(tmp_path, binaries, "--open", "--s3") as local:
        command = local.cairn("up").partition("Try: ")[2]
        run("sh", "-c", command)
        assert (local.top.parent / "demo").is_dir()
        local.cairn("security", "enable")
        assert wait_until(lambda: not local.json("security", "status")["without_identity"])
        local.require_refusal("S3 keys", "security", "enforce")
        local.cairn("security", "enforce", "--force")
        assert wait_until(lambda: "InvalidAccessKeyId" in attempt("sh", "-c", command).stderr)
        local.cairn("up", "--s3")
        run("sh", "-c", command)
        assert "S3" not in local.cairn("up", "--no-s3")
