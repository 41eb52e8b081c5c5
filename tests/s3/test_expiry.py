"""Lifecycle rules delete what they name, and nothing else."""

import os

from harness import run, wait_until
from harness.s3 import Gateway, outcome


def rule(days, **where):
    return {"Status": "Enabled", "Expiration": {"Days": days}, "Filter": where}


def test_only_what_is_due_expires_and_the_trash_has_it(site, bucket):
    site.cairn("policy", "set", f"/v/{bucket.name}", "trash=1d")
    for key in ["later/f", "off/f", "logs/closed/f", "logs.txt", *(f"logs/d/{n}" for n in range(40))]:
        bucket.put(key, b"x", Metadata={"mtime": "1"}, Tagging="a=no")
    bucket.put("tagged", Tagging="a=b&c=d")
    os.utime(bucket.path / "later/f", (0, 0))
    os.chown(bucket.path / "logs/closed", 7, 7)
    (bucket.path / "logs/closed").chmod(0o700)
    bucket.upload("logs/upload", b"x")
    bucket.upload("kept", b"x")
    rules = {"Rules": [rule(1, Prefix="logs/"), rule(9000, Prefix="later/"),
                       rule(1, Tag={"Key": "a", "Value": "b"}), rule(1) | {"Status": "Disabled"}]}
    rules["Rules"][0]["AbortIncompleteMultipartUpload"] = {"DaysAfterInitiation": 1}
    bucket.path.chmod(0o770)
    colleague = bucket.through(site.user("--uid=2000", "--gid=1000"))
    for user, result in ((colleague, "AccessDenied"), (bucket, "ok")):
        assert outcome(user.put_bucket_lifecycle_configuration, LifecycleConfiguration=rules) == result
    assert 'rule-id="unnamed-2"' in bucket.head_object(Key="later/f")["Expiration"]
    run("cp", "-a", bucket.path, site.top / "backup")
    site.write(f"{bucket.name}/off/f", 0, b"y")
    site.cairn("volume", "create", "copy")
    assert site.mirror().returncode == 0
    mirrored = bucket.through(site.gateway.client(site.new_key("--volume=copy", "--uid=0")))
    assert [mirrored.head_object(Key=k)["Metadata"] for k in ("logs.txt", "off/f")] == [{"mtime": "1"}, {}]
    (bucket.path / "logs/mounted").write_text("x")

    with open(bucket.path / "logs/d/0", "rb"):
        for _ in range(2):
            Gateway(site, "--lifecycle-day-seconds=1")
        assert wait_until(lambda: len(bucket.list_multipart_uploads()["Uploads"]) == 1)
        assert wait_until(lambda: bucket.keys(Prefix="logs/d/") == ["logs/d/0"])
    root = bucket.through(site.user("--uid=0"))
    assert wait_until(lambda: os.listdir(bucket.path / "logs") == ["closed"])
    assert wait_until(lambda: root.keys() == ["later/f", "logs.txt", "logs/closed/f", "off/f"])
    assert len(mirrored.keys(Prefix="logs/d/")) == len(os.listdir(site.top / "backup/logs/d")) == 40
    assert "logs/d/39" in site.cairn("trash", "list")
