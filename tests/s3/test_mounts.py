"""What a mount does to objects and folders, and what S3 must then say."""

import contextlib
import hashlib
import http.client
import json
import os
import random
import subprocess

import pytest
from harness import MIB, run
from harness.s3 import outcome


def write_at(offset):
    def change(path):
        with open(path, "r+b", 0) as file:
            os.pwrite(file.fileno(), b"changed", offset)
    return change


def shell(line):
    return lambda path: run("sh", "-c", line, path)


@pytest.mark.parametrize("survives, change", [
    (True, shell("chmod 600 $0; touch $0; ln $0 $0.2; setfattr -n user.a $0; mv $0 $0.1; echo >> $0.1")),
    (True, write_at(0)), (True, write_at(15 * MIB)), (True, shell("truncate -s 15M $0")),
    (False, write_at(MIB - 1)), (False, write_at(15 * MIB - 1)), (False, shell("fallocate -p -o 9M -l 9 $0")),
    (False, shell("truncate -s 14M $0; truncate -s 16M $0")),
    (False, shell("truncate -s 16M $0.1; cp $0.1 $0"))])
def test_a_download_is_cut_only_if_its_bytes_change(site, bucket, survives, change):
    data = os.urandom(16 * MIB)
    (bucket.path / "f").write_bytes(data)
    wanted = {"range": f"bytes={MIB}-{15 * MIB - 1}"}
    response = http.client.HTTPResponse(site.gateway.begin("GET", f"/{bucket.name}/f", headers=wanted))
    response.begin()
    change(bucket.path / "f")
    with contextlib.nullcontext() if survives else pytest.raises(http.client.IncompleteRead):
        assert hashlib.md5(response.read()).digest() == hashlib.md5(data[MIB:15 * MIB]).digest()


def test_a_folder_stays_if_it_is_somebodys_own_or_in_use(bucket):
    kept = "acl attribute cwd group mode open renamed written".split()
    for name in ["listed", "old", *set(kept) - {"renamed"}]:
        bucket.put(f"{name}/f")
    shell("""set -e; cd $0; setfacl -m u:5:- acl; setfattr -n user.a attribute; chgrp 5 group; chmod 775 mode
             mv old renamed; touch written/g; rm written/g; stat listed/f; chmod 755 listed""")(bucket.path)
    with os.scandir(bucket.path / "open"), \
            subprocess.Popen("cat", stdin=subprocess.PIPE, cwd=bucket.path / "cwd"):
        bucket.put("cwd/g")
        for key in bucket.keys():
            bucket.delete_object(Key=key)
    assert sorted(os.listdir(bucket.path)) == kept


def test_a_bucket_goes_with_its_empty_folders_or_not_at_all(bucket):
    for number in range(70):
        (bucket.path / f"{number}/a").mkdir(parents=True)
    (bucket.path / "9/a/link").symlink_to("x")
    run("chown", "-R", "1000", bucket.path)
    assert outcome(bucket.delete_bucket) == "BucketNotEmpty"
    assert len(list(bucket.path.glob("*/a"))) == 70
    (bucket.path / "9/a/link").unlink()
    bucket.delete_bucket()
    assert not bucket.path.exists()


def test_an_acl_shows_the_permissions_and_can_be_written_back(bucket):
    def grants():
        shown = bucket.get_object_acl(Key="f")
        mode = (bucket.path / "f").stat().st_mode
        bucket.put_object_acl(Key="f", AccessControlPolicy={key: shown[key] for key in ("Owner", "Grants")})
        assert (bucket.path / "f").stat().st_mode == mode
        return [f"{each['Grantee']['ID']} {each['Permission']}" for each in shown["Grants"]]

    bucket.put("f", ACL="private")
    assert grants() == ["1000 FULL_CONTROL", "gid:1000 READ"]
    run("setfacl", "-m", "u:7:rw", bucket.path / "f")
    assert grants() == ["1000 FULL_CONTROL", "7 READ", "7 WRITE", "gid:1000 READ"]
    bucket.put_object_acl(Key="f", ACL="private")
    assert grants() == ["1000 FULL_CONTROL"]


class Model:
    """Of one bucket, whose folder `open` is public by its policy."""

    STEPS = "put copy delete acl edit chmod toggle_folder rename"

    def __init__(self, site, bucket, seed):
        self.site, self.bucket, self.rng = site, bucket, random.Random(seed)
        self.files, self.closed = {}, set()
        self.colleague = bucket.through(site.user("--uid=2000", "--gid=1000"))
        self.stranger = bucket.through(site.user("--uid=3000"))
        bucket.put_bucket_policy(Policy=json.dumps({"Statement": {
            "Effect": "Allow", "Principal": "*", "Action": "s3:GetObject",
            "Resource": f"arn:aws:s3:::{bucket.name}/open/*"}}))

    def store(self, key, data, described, public=False, mode=0o644):
        mode = self.files.get(key, {"mode": mode})["mode"]
        self.files[key] = {"data": data, "described": described, "public": public, "mode": mode}

    def put(self, key, _):
        data, acl = self.rng.randbytes(20), self.rng.choice(["private", "public-read"])
        self.bucket.put(key, data, ACL=acl, Metadata={"md5chksum": data.hex(), "colour": "red"})
        self.store(key, data, True, acl != "private")

    def copy(self, key, other):
        self.bucket.copy_object(Key=other, CopySource=f"{self.bucket.name}/{key}")
        source = self.files[key]
        self.store(other, source["data"], source["described"], mode=source["mode"])

    def delete(self, key, _):
        self.bucket.delete_object(Key=key)
        del self.files[key]

    def acl(self, key, _):
        public = self.rng.random() < 0.5
        self.bucket.put_object_acl(Key=key, ACL="public-read" if public else "private")
        self.files[key].update(public=public, mode=0o644 if public else 0o600)

    def edit(self, key, _):
        before, new = (self.bucket.path / key).stat(), self.rng.randbytes(5)
        self.site.write(f"{self.bucket.name}/{key}", 0, new)
        os.utime(self.bucket.path / key, ns=(before.st_atime_ns, before.st_mtime_ns))
        self.files[key].update(data=new + self.files[key]["data"][5:], described=False)

    def chmod(self, key, _):
        self.files[key]["mode"] = self.rng.choice([0o600, 0o640, 0o644])
        (self.bucket.path / key).chmod(self.files[key]["mode"])

    def toggle_folder(self, key, _):
        folder = os.path.dirname(key)
        self.closed ^= {folder}
        (self.bucket.path / folder).chmod(0o700 if folder in self.closed else 0o755)

    def rename(self, key, other):
        if (self.bucket.path / other).parent.exists():
            os.rename(self.bucket.path / key, self.bucket.path / other)
            self.files[other] = self.files.pop(key)

    def check(self, key):
        status, _, body = self.site.gateway.unsigned("GET", f"/{self.bucket.name}/{key}")
        if not (file := self.files.get(key)):
            assert (status, outcome(self.bucket.get, key)) == (403, "NoSuchKey")
            return
        got, data = self.bucket.get_object(Key=key), file["data"]
        assert got["Body"].read() == (self.bucket.path / key).read_bytes() == data
        assert got["Metadata"] == {"colour": "red"} | ({"md5chksum": data.hex()} if file["described"] else {})
        assert (hashlib.md5(data).hexdigest() in got["ETag"]) == file["described"]
        self.check_readers(key, file, status, body)

    def check_readers(self, key, file, status, body):
        mode = 0 if os.path.dirname(key) in self.closed else file["mode"]
        public = bool(mode & 0o004) and (file["public"] or key.startswith("open/"))
        assert (body == file["data"]) if public else (status == 403)
        for user, may in ((self.stranger, public), (self.colleague, mode & 0o040)):
            assert outcome(user.get, key) == ("ok" if may else "AccessDenied")


class GroupsModel(Model):
    """With groups, POSIX ACLs and denials. The kernel says who may read, of a twin of the file on tmpfs."""

    STEPS = "copy copy copy_in_parts copy_in_parts delete delete chmod chgrp setfacl share_folder deny"
    USERS = ((2000, [1000]), (2001, [500]), (2002, [500, 1000]), (2003, [600]), (2004, [600, 1000]), (7, [7]))

    def __init__(self, site, bucket, seed):
        super().__init__(site, bucket, seed)
        self.users = {uid: site.new_key("--volume=v", f"--uid={uid}", f"--gid={groups[0]}",
                                        f"--groups={groups[-1]}") for uid, groups in self.USERS}
        self.denied = []
        bucket.delete_bucket_policy()
        bucket.path.chmod(0o755)

    def readers(self, key):
        twin, readers = self.site.directory.parent / "twin", set()
        run("cp", "--remove-destination", "--preserve=mode,ownership", self.bucket.path / key, twin)
        folder, own_groups = os.open(twin.parent, os.O_PATH), os.getgroups()
        for uid, groups in self.USERS:
            os.setgroups(groups)
            os.seteuid(uid)
            if os.access(twin.name, os.R_OK, dir_fd=folder, effective_ids=True):
                readers.add(uid)
            os.seteuid(0)
        os.setgroups(own_groups)
        os.close(folder)
        return readers

    def put(self, key, _):
        self.bucket.put(key, b"a", Metadata={"md5chksum": "61", "colour": "red"})
        self.store(key, b"a", True)

    def copy(self, key, other):
        self.bucket.delete_object(Key=other)
        super().copy(key, other)
        self.check_copy(key, other)

    def copy_in_parts(self, key, other):
        self.bucket.delete_object(Key=other)
        made = self.bucket.create_multipart_upload(Key=other, ACL="private", Metadata={"colour": "red"})
        upload = {"Key": other, "UploadId": made["UploadId"]}
        part = self.bucket.upload_part_copy(**upload, PartNumber=1, CopySource=f"{self.bucket.name}/{key}")
        if (self.bucket.path / other).parent.exists():
            self.share_folder(other, None)
        parts = [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]
        self.bucket.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})
        self.store(other, self.files[key]["data"], False)
        self.check_copy(key, other)

    def check_copy(self, key, other):
        assert self.readers(other) <= self.readers(key)
        self.bucket.put(other + "-upload")
        source, copy, upload = (run("getfacl", "-np", self.bucket.path / name).partition("\n")[2]
                                for name in (key, other, other + "-upload"))
        self.bucket.delete_object(Key=other + "-upload")
        assert source != upload or self.readers(other) == self.readers(key), copy  # nobody loses needlessly

    def chmod(self, key, _):
        (self.bucket.path / key).chmod(self.rng.choice([0o604, 0o640, 0o644]))

    def chgrp(self, key, _):
        os.chown(self.bucket.path / key, -1, self.rng.choice([500, 1000]))

    def acl_entry(self):
        return self.rng.choice(["u:2000:", "u:7:", "g:600:", "g:1000:", "g::"]) + self.rng.choice("r-")

    def setfacl(self, key, _):
        run("setfacl", "-m", self.acl_entry(), self.bucket.path / key)

    def share_folder(self, key, _):
        folder = (self.bucket.path / key).parent
        self.chgrp(folder, None)
        folder.chmod(self.rng.choice([0o755, 0o2755]))
        run("setfacl", *self.rng.choice([["-k"], ["-dm", self.acl_entry()]]), folder)

    def deny(self, key, _):
        new = self.rng.choice(self.USERS)[0], self.rng.choice(["GetObject", "GetObjectVersion"]), key
        self.denied = [*self.denied[-2:], new]
        members = ", ".join('"Statement": ' + json.dumps({
            "Effect": "Deny", "Principal": str(uid), "Action": "s3:" + action,
            "Resource": f"arn:aws:s3:::{self.bucket.name}/{name}"}) for uid, action, name in self.denied)
        self.bucket.put_bucket_policy(Policy="{" + members + "}")

    def check_readers(self, key, *_):
        readers = self.readers(key)
        for uid, access_key in self.users.items():
            may = uid in readers
            for action, query in (("GetObject", ""), ("GetObjectVersion", "?versionId=null")):
                may &= (uid, action, key) not in self.denied
                got = self.site.gateway.ask("GET", f"/{self.bucket.name}/{key}{query}", key=access_key)
                assert got == (200 if may else "AccessDenied"), (uid, action)


@pytest.mark.parametrize("kind, calls", [(Model, 120), (GroupsModel, 60)])
@pytest.mark.parametrize("seed", range(int(os.environ.get("CAIRN_MODEL_RUNS", 10))))
def test_random_calls_of_both_agree_with_a_model(site, bucket, kind, calls, seed):
    site.allow_public()
    model = kind(site, bucket, seed)
    for _ in range(calls):
        pair = model.rng.sample(["open/a", "open/b", "d/a", "d/b", "e/a"], 2)
        steps = model.STEPS if pair[0] in model.files else "put"
        step = model.rng.choice(steps.split())
        print(step, pair)
        getattr(model, step)(*pair)
        for key in pair:
            model.check(key)
