"""An S3 gateway on the client's side of the link. It serves plain HTTP to curl, which runs beside it."""
# mypy: allow-untyped-calls

import contextlib
from collections.abc import Callable, Iterator

from remote_cairn import RemoteCairn
from systems import run, wait_for


@contextlib.contextmanager
def gateway(cairn: RemoteCairn) -> Iterator[Callable[..., str]]:
    """Yields request(path, *flags of curl). Each gateway starts with cold caches."""
    identity, address = cairn.work / "gateway", cairn.work / "gateway.address"
    if cairn.identity and not identity.exists():
        cairn.join_as("gateway", identity, "--all-volumes")
    key = cairn.ask("s3", "key", "create", f"bench{len(cairn.daemons)}", "--uid=0")
    address.unlink(missing_ok=True)
    cairn.spawn(*cairn.on_client, cairn.programs / "cairn-s3", "--master", cairn.master,
                *(["--identity", identity] if cairn.identity else []),
                "--listen=127.0.0.1:0", "--address-file", address, log="gateway.log")
    process = cairn.daemons[-1]

    def request(path: str, *flags: object) -> str:
        return str(run(*cairn.on_client, "curl", "-sSf", "--noproxy", "*", "-o/dev/null", *flags,
                       "--aws-sigv4", "aws:amz:us-east-1:s3", "-Hx-amz-content-sha256: UNSIGNED-PAYLOAD",
                       "--user", f"{key['access_key_id']}:{key['secret_access_key']}",
                       f"http://{address.read_text().strip()}/{path}"))

    try:
        wait_for("the gateway listens", address.exists)
        yield request
    finally:
        process.terminate()
        process.wait(60)
