// Daemons that start before their disk is mounted wait for it, and write nothing into its mount point.
#include <gtest/gtest.h>
#include <unistd.h>

#include "tests/cluster/harness.h"

namespace cairn::cluster_test {
namespace {

constexpr const char* kScript = R"sh(
  set -eux
  d=$(mktemp -d); mkdir "$d/disk"
  stop() {
    for file in "$d"/*.pid; do if [ -f "$file" ]; then kill -9 "$(cat "$file")" || true; rm "$file"; fi; done
    while umount -l "$d/disk"; do :; done
  }
  trap 'stop; rm -rf "$d"' EXIT
  start() {
    name=$1; shift
    "$@" --data "$d/disk/$name" --mount-records "$d/records" --listen 127.0.0.1:0 --background \
      --address-file "$d/$name.address" --pid-file "$d/$name.pid" --log-file "$d/$name.log"
  }
  master() { start master "$MASTER" "$@"; }
  server() { start server "$SERVER" --master "$(cat "$d/master.address")" "$@"; }

  mount -t tmpfs none "$d/disk"; master; server; stop
  for daemon in master server; do
    code=0; $daemon --mount-wait-s 0 || code=$?
    test $code = 1
    grep -q 'disk is not mounted' "$d/$daemon.log"
  done
  rmdir "$d/disk"; mkdir -p "$d/disk/server"; touch "$d/disk/server/STATE"; rm "$d/server.log"
  server --mount-wait-s 0 || true
  grep -q 'disk is not mounted' "$d/server.log"

  master 2>"$d/waiting" &
  until grep -q 'waiting up to' "$d/waiting"; do kill -0 $!; sleep 0.1; done
  mount -t tmpfs none "$d/disk"
  wait $!
  server
  test -s "$d/disk/server/IDENTITY"

  mkdir -p "$d/other/master" "$d/other/server"; touch "$d/other/master/kept" "$d/other/server/kept"
  mount --bind "$d/other" "$d/disk"
  for daemon in master server; do
    timeout 20 sh -c "until grep -q 'another disk is now mounted' $d/$daemon.log; do sleep 0.1; done"
    test "$(ls "$d/other/$daemon")" = kept
  done
)sh";

TEST(LateMountTest, DaemonsRefuseTheEmptyMountPointAndWaitForTheDisk) {
  if (RunProgram({"/bin/sh", "-c", "unshare -m true"}).exit_code != 0)
    GTEST_SKIP() << "no permission to mount";
  const RunResult run =
      RunProgram({"/bin/bash", "-c", kScript},
                 {"MASTER=" + ProgramPath("cairn-master"), "SERVER=" + ProgramPath("cairn-chunkserver")});
  EXPECT_EQ(run.exit_code, 0) << run.Both();
}

}  // namespace
}  // namespace cairn::cluster_test
