"""Which Deny binds which request, by AWS's "Required permissions for Amazon S3 API operations"."""

import fnmatch
import json
import os

import pytest
import urllib3
from harness.s3 import Gateway, S3Cluster, outcome

TAGS = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"


def denial(bucket, action):
    return {"Effect": "Deny", "Principal": "*", "Action": "s3:" + action,
            "Resource": f"arn:aws:s3:::{bucket.name}*"}


def requests(site, bucket):
    """The actions that bind each, and the request. Beyond AWS, an object's action binds its version too."""
    def ask(method, target, body="", **headers):
        headers = {"x-amz-" + name.replace("_", "-"): value for name, value in headers.items()}
        return lambda: site.gateway.ask(method, f"/{bucket.name}{target}", body.encode(), headers)

    def post(**fields):
        form = site.s3.generate_presigned_post(bucket.name, "new", {**fields}, [fields] if fields else [])
        body, kind = urllib3.encode_multipart_formdata(form["fields"] | {"file": ("f", b"")})
        return lambda: site.gateway.unsigned("POST", "/" + bucket.name, body, content_type=kind)[0]

    bucket.put("f")
    bucket.put("tagged", Tagging="a=b")
    part = f"/new?partNumber=1&uploadId={bucket.upload('new')[0]['UploadId']}"
    yield from [("PutObject", ask("PUT", "/new", acl="private")), ("PutObject", post()),
                ("PutObject PutObjectAcl", ask("PUT", "/new", acl="public-read")),
                ("PutObject PutObjectTagging", ask("PUT", "/new", tagging="a=b")),
                ("PutObject PutObjectTagging", ask("POST", "/new?uploads", tagging="a=b")),
                ("PutObject PutObjectTagging", post(tagging=TAGS)),
                ("PutBucketAcl", ask("PUT", "", acl="public-read")),
                ("ListBucket", ask("GET", "")), ("ListBucket ListBucketVersions", ask("GET", "?versions")),
                ("GetObject ListBucket", ask("GET", "/missing"))]
    for v, query, element in (("", "", ""), ("Version", "versionId=null", "<VersionId>null</VersionId>")):
        plain, tagged = (f"{bucket.name}/{key}?{query}".rstrip("?") for key in ("f", "tagged"))
        copy, batch = f"PutObject GetObject{v}", f"<Delete><Object><Key>g</Key>{element}</Object></Delete>"
        for actions, request in [
                (f"GetObject{v}", ask("GET", "/f?" + query)),
                (f"GetObject{v} GetObject{v}Attributes", ask("GET", "/f?attributes&" + query)),
                (f"GetObject{v}Acl", ask("GET", "/f?acl&" + query)),
                (f"PutObject{v}Acl", ask("PUT", "/f?acl&" + query, acl="private")),
                (f"GetObject{v}Tagging", ask("GET", "/f?tagging&" + query)),
                (f"PutObject{v}Tagging", ask("PUT", "/tagged?tagging&" + query, TAGS)),
                (f"DeleteObject{v}Tagging", ask("DELETE", "/f?tagging&" + query)),
                (f"DeleteObject{v}", ask("DELETE", "/g?" + query)),
                (f"DeleteObject{v}", ask("POST", "?delete", batch)),
                (copy, ask("PUT", "/new", copy_source=plain, tagging="ignored=1")),
                (copy, ask("PUT", "/new", copy_source=tagged, tagging_directive="REPLACE")),
                (copy, ask("PUT", part, copy_source=tagged)),
                (f"{copy} GetObject{v}Tagging PutObjectTagging", ask("PUT", "/new", copy_source=tagged))]:
            yield f"{actions} {actions.replace('Version', '')}", request


@pytest.mark.parametrize("denied", """
    GetObject GetObjectVersion GetObjectAttributes GetObjectAcl GetObjectTagging PutObject PutObjectAcl
    PutObjectTagging DeleteObject DeleteObjectVersion DeleteObjectTagging ListBucket ListBucketVersions
    PutBucketAcl *Version*""".split())
def test_a_deny_binds_the_requests_that_need_its_action_and_no_others(site, bucket, denied):
    site.allow_public()
    table = list(requests(site, bucket))
    bucket.put_bucket_policy(Policy=json.dumps({"Statement": denial(bucket, denied)}))
    for number, (actions, request) in enumerate(table):
        bound = fnmatch.filter(actions.split(), denied)
        assert request() in ((403, "AccessDenied") if bound else (200, 204, "NoSuchKey")), (number, actions)


def test_only_the_owner_reads_a_policy_that_denies_it(site, bucket):
    site.allow_public()
    bucket.put_bucket_policy(Policy=json.dumps({"Statement": denial(bucket, "*")}))
    colleague = bucket.through(site.user("--uid=2000", "--gid=1000"))
    assert outcome(colleague.get_bucket_policy) == outcome(colleague.delete_bucket_policy) == "AccessDenied"
    assert outcome(bucket.get_bucket_policy) == outcome(bucket.delete_bucket_policy) == "ok"


def test_a_stored_policy_with_repeated_keys_stays_valid_and_denies(site, bucket):
    site.allow_public()
    parts = (json.dumps(denial(bucket, action)) for action in ("Unknown", "DeleteObject", "GetObjectAcl"))
    policy = "{" + ", ".join('"Statement": ' + each for each in parts) + "}"
    os.setxattr(bucket.path, "user.s3.policy", f"{bucket.name}/{policy}".encode())
    fresh = bucket.through(Gateway(site).client())
    assert (outcome(fresh.put, "f"), outcome(fresh.delete_object, Key="f")) == ("ok", "AccessDenied")
    assert outcome(fresh.put_bucket_policy, Policy=policy) == "MalformedPolicy"


def test_a_policy_that_cannot_be_read_is_not_taken_for_none(namespaces, binaries, tmp_path):
    with S3Cluster.serving(tmp_path, binaries) as site:
        bucket = site.bucket()
        bucket.put("f")
        policy = json.dumps({"Statement": denial(bucket, "GetObject")})
        os.setxattr(bucket.path, "user.s3.policy", f"{bucket.name}/{policy}".encode())
        os.chown(bucket.path, 0, 0)
        bucket.path.chmod(0o711)
        site.cairn("down")
        site.cairn("up", "--master-flag=--root-squash")
        assert outcome(bucket.through(Gateway(site).client()).get, "f") == "AccessDenied"
