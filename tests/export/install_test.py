"""scripts/install-idle-servers, with a mock package manager and on empty system directories."""

import os
import subprocess

from harness import ROOT
from machine import MountTest, shell

SCRIPT = ROOT / "scripts/install-idle-servers"
MOCKS = {
    "apt-get": """
        echo installed new >>packages
        touch /etc/systemd/system/boot.wants/new.service init-script-enabled
        /usr/sbin/policy-rc.d new start; [ $? = 101 ] || touch started
        exit $APT_RESULT""",
    "dpkg-query": """
        if [ $1 = -W ]; then cat packages; exit; fi
        shift; for name; do echo /lib/systemd/system/$name.service; echo /etc/init.d/$name; done""",
    "update-rc.d": '[ "$*" = "new disable" ] && rm init-script-enabled',
}


class Install(MountTest):
    def check(self, apt_result, policy):
        shell("mkdir -p mocks sbin systemd/system/boot.wants; touch systemd/system/boot.wants/old.service;"
              "echo installed old >packages", self.local)
        programs = {f"mocks/{name}": f"#!/bin/sh\n{text}\n" for name, text in MOCKS.items()}
        for name, text in {**programs, **{f"sbin/{name}": text for name, text in policy.items()}}.items():
            (self.local / name).write_text(text)
            (self.local / name).chmod(0o755)
        script = 'mount --bind sbin /usr/sbin; mount --bind systemd /etc/systemd; exec "$0" new'
        result = subprocess.call(["unshare", "--mount", "sh", "-ec", script, SCRIPT], cwd=self.local,
                                 env={"PATH": f"{self.local}/mocks:/usr/bin", "APT_RESULT": str(apt_result)})
        self.assertEqual(result, apt_result)
        self.assertIn("new", (self.local / "packages").read_text())
        self.assertFalse({"started", "init-script-enabled"} & set(os.listdir(self.local)))
        self.assertEqual(os.listdir(self.local / "systemd/system/boot.wants"), ["old.service"])
        self.assertEqual({path.name: path.read_text() for path in (self.local / "sbin").iterdir()}, policy)

    def test_new_services_are_neither_started_nor_enabled(self):
        self.check(apt_result=0, policy={})

    def test_a_failure_disables_them_too_and_restores_the_policy(self):
        self.check(apt_result=100, policy={"policy-rc.d": "#!/bin/sh\nexit 0\n"})
