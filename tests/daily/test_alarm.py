"""`cairn alarm` runs the administrator's program."""

import http.server
import json
import os
import subprocess
import threading
from pathlib import Path

from harness import wait_until

EXAMPLES = Path(__file__).resolve().parents[2] / "scripts/monitoring"


def configure(folder, script):
    (program := folder / "on alarm").write_text(script)
    program.chmod(0o755)
    (settings := folder / "alarm.conf").write_text(f'program = "{program}"\n')
    return settings


def test_a_pulled_disk_a_dead_server_and_a_dead_master_are_each_told(start, tmp_path):
    site = start(5)
    site.wait_healthy()
    (told := tmp_path / "told").touch()
    settings = configure(tmp_path, f"#!/bin/sh\n{{ tr -d '\\n'; echo; }} >> {told}\n")

    def heard(state, words):
        def arrived():
            facts = [json.loads(line) for line in told.read_text().split("\n")[:-1]]
            return any((each["event"], each["state"]) == ("worse", state) and words in str(each)
                       for each in facts)

        assert wait_until(arrived, 120), told.read_text()

    with subprocess.Popen(site.command("alarm", "--settings", settings)) as alarm:
        try:
            disk = Path(site.json("disk", "list")[0]["path"])
            disk.rename(tmp_path / "pulled")
            heard("warning", f"{disk} failed")
            site.kill("cs4")
            heard("degraded", "cs4")
            site.kill("master")
            heard("unreachable", "")
            settings.unlink()
            assert alarm.wait(60) == 0
        finally:
            alarm.kill()


def test_mistakes_are_named_and_the_webhook_gets_the_facts(start, tmp_path):
    site = start(1)
    settings = configure(tmp_path, "#!/bin/sh\necho no relay >&2; exit 75\n")
    test = ("alarm", "--test", "--settings", settings)
    site.require_refusal("exited with 75: no relay", *test)
    for path in settings, tmp_path / "on alarm":
        os.chown(path, 5, 0)
        site.require_refusal("must belong to root", *test)
        os.chown(path, 0, 0)
    for text, reason in [("", "write program"), ("\nprogram = mail", "alarm.conf:2"),
                         ("progam = /bin/true", "alarm.conf:1"), ('program = "/bin/true x"', "cannot run")]:
        settings.write_text(text)
        site.require_refusal(reason, *test)

    posted = []

    class Hook(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            posted.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(204)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Hook) as hook:
        threading.Thread(target=hook.handle_request, daemon=True).start()
        example = (EXAMPLES / "alarm-webhook").read_text()
        assert "https://hooks.example" in example
        configure(tmp_path, example.replace("https://hooks.example", f"http://127.0.0.1:{hook.server_port}"))
        assert site.cairn(*test).strip() == posted[0]["text"]
    assert (posted[0]["event"], posted[0]["cluster_id"]) == ("test", site.json("status")["cluster_id"])
