// SPDX-License-Identifier: GPL-2.0-or-later
/** Debian's units with virtxd's drop-in files, under a real systemd and with the kernel's own watchdog. */
import assert from "node:assert/strict";
import {
  SANLOCK_DROP_IN,
  sanlockDropIn,
  sanlockOptions,
  WDMD_DROP_IN,
  WDMD_DROP_IN_TEXT,
} from "../../lib/setup/sanlock_units.ts";
import { KernelGuest } from "../../scripts/kernel_guest/guest.ts";
import { until } from "../../scripts/lab/until.ts";

const UUID = "5f1e7c1a-0000-4000-8000-000000000001";
const SPACE = "test:1:/dev/loop0:0";
/** systemd needs to be the first process, and gets a PID namespace for that. It starts nothing unasked. */
const BOOT =
  `rm -rf /lib/systemd/system/*.target.wants /etc/systemd/system/*.wants /lib/systemd/system-generators
mountpoint -q /sys/fs/cgroup || mount -t cgroup2 none /sys/fs/cgroup
setsid unshare --pid --mount-proc --fork env container=test /lib/systemd/systemd --unit=basic.target >/dev/null 2>&1 &
until pgrep -x systemd >/run/first; do sleep 1; done`;
const INSIDE = "nsenter --all --root --wd --target=$(head -n 1 /run/first)";
const WATCHDOG = "cat /sys/class/watchdog/watchdog0/identity /sys/class/watchdog/watchdog0/state";

Deno.test("sanlock's service arms softdog, and a shutdown leaves the lockspace and disarms it", async () => {
  await using guest = await KernelGuest.boot({ name: "one" });
  const files = {
    [SANLOCK_DROP_IN]: sanlockDropIn(sanlockOptions(UUID, true)),
    [WDMD_DROP_IN]: WDMD_DROP_IN_TEXT,
  };
  for (const [path, stdin] of Object.entries(files)) {
    await guest.must(`mkdir -p $(dirname ${path}); cat >${path}`, { stdin });
  }
  await guest.must("modprobe loop; truncate --size=1M /run/space; losetup /dev/loop0 /run/space");
  await guest.must(BOOT);
  const isStarted = async () =>
    (await guest.run(`${INSIDE} systemctl start sanlock`)).code === 0 || undefined;
  await until("sanlock to start", isStarted, 300_000, 5_000);
  const status = await guest.must(`${INSIDE} sanlock client status -D`);
  for (const setting of ["use_watchdog=1", "uid=0", `our_host_name=${UUID}`]) {
    assert.match(status, new RegExp(`^ *${setting}$`, "m"));
  }
  await guest.must(
    `${INSIDE} sanlock client init -s ${SPACE}; ${INSIDE} sanlock client add_lockspace -s ${SPACE}`,
  );
  assert.equal(await guest.must(WATCHDOG), "Software Watchdog\nactive\n");

  await guest.must(`${INSIDE} systemctl --no-block poweroff; while pgrep -x systemd; do sleep 1; done`);
  assert.equal(await guest.must(WATCHDOG), "Software Watchdog\ninactive\n");
  assert.match(await guest.must(`sanlock direct read_leader -s ${SPACE}`), /^timestamp 0$/m);
});
