"""Real clients over HTTP and HTTPS, compared through a mount. Those that come first in PATH are used."""

import os
import shutil
import subprocess

import pytest
from harness import MIB, run, wait_until
from harness.s3 import Gateway


@pytest.fixture(scope="module", params=["http", "https"])
def gateway(site, request):
    return Gateway(site, *site.new_certificate()) if request.param == "https" else site.gateway


@pytest.fixture
def shell(site, gateway, bucket, tmp_path):
    """Runs a script beside the tree `in`."""
    sizes = {"empty": 0, "a.txt": 5, "a/b c+d%41": 70_000, "a/é&<ü>/=": 1, "large": 17 * MIB + 3}
    for name, size in sizes.items():
        (tmp_path / "in" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "in" / name).write_bytes(os.urandom(size))
    environment = {name: value for name, value in os.environ.items() if name.startswith(("AWS_", "PATH"))}
    environment.update(
        HOME=tmp_path, LANG="C.UTF-8", URL=gateway.url, HOST=gateway.address, B=bucket.name, M=bucket.path,
        AWS_ACCESS_KEY_ID=site.key["access_key_id"], AWS_SECRET_ACCESS_KEY=site.key["secret_access_key"],
        CA=site.certificate if gateway.https else "")
    yield lambda script: subprocess.check_call(["bash", "-euxc", script], cwd=tmp_path, env=environment)
    shutil.rmtree(tmp_path)


def test_aws(shell):
    shell("""s3() { aws --endpoint-url $URL ${CA:+--ca-bundle $CA} s3 "$@"; }
        s3 sync in s3://$B/one; diff -r in $M/one
        s3 mv --recursive s3://$B/one s3://$B/two; diff -r in $M/two; test ! -e $M/one
        cp -r in $M/two/mounted; chown -R 1000 $M/two; s3 sync s3://$B/two out; diff -r out $M/two
        s3 rb --force s3://$B; test ! -e $M""")


def test_rclone(shell):
    shell("""export RCLONE_S3_ENDPOINT=$URL RCLONE_S3_PROVIDER=Other RCLONE_S3_ENV_AUTH=true
        r() { rclone --retries 1 --s3-upload-cutoff 6M ${CA:+--ca-cert $CA} "$@"; }
        r sync in :s3:$B/one; diff -r in $M/one; r check in :s3:$B/one
        touch -d 2001-01-01 in/a.txt; rm in/empty; r sync in :s3:$B/one; diff -r in $M/one
        r move :s3:$B/one :s3:$B/two; cp -r in $M/mounted
        for tree in two mounted; do r copy :s3:$B/$tree $tree; diff -r in $tree; done
        chown -R 1000 $M; r purge :s3:$B; test ! -e $M""")


def test_restic(shell):
    shell("""export RESTIC_PASSWORD=test
        r() { restic --no-cache -r s3:$URL/$B ${CA:+--cacert $CA} "$@"; }
        r init; r backup in; rm in/a.txt; r backup in; r forget --keep-last 1 --prune --max-unused 0
        r restore latest --target out; diff -r in out/in
        restic --no-cache --no-lock -r $M check --read-data""")


def test_s3cmd(shell):
    shell("""s() { s3cmd --host $HOST --host-bucket $HOST --no-ssl ${CA:+--ssl --ca-certs $CA} "$@"; }
        s sync in/ s3://$B/one/; diff -r in $M/one
        s mv --recursive s3://$B/one/ s3://$B/two/; s sync s3://$B/two/ out/; diff -r in out
        s info s3://$B/two/large; s rb --recursive --force s3://$B; test ! -e $M""")


@pytest.mark.parametrize("algorithm", ["CRC32", "SHA1", "SHA256"])
def test_boto3_with_checksums(gateway, bucket, algorithm, tmp_path):
    bucket, data = bucket.through(gateway.client()), os.urandom(9 * MIB)
    bucket.put("f", data, ChecksumAlgorithm=algorithm)
    reply = bucket.get_object(Key="f", ChecksumMode="ENABLED")
    assert reply["Checksum" + algorithm] and reply["Body"].read() == data
    bucket.upload_file(Filename=str(bucket.path / "f"), Key="g", ExtraArgs={"ChecksumAlgorithm": algorithm})
    assert bucket.head_object(Key="g", ChecksumMode="ENABLED")["Checksum" + algorithm].endswith("-2")
    run("cmp", bucket.path / "f", bucket.path / "g")


def test_https_refuses_plain_requests_and_follows_a_renewal(site):
    gateway = Gateway(site, *site.new_certificate())
    assert gateway.ask("GET", "/") == "InvalidRequest"
    site.new_certificate()
    check = ["openssl", "s_client", "-verify_return_error", "-CAfile", site.certificate, gateway.address]
    assert wait_until(lambda: subprocess.run(check, input=b"", capture_output=True).returncode == 0)
