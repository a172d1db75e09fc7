// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { mountUnit } from "../../../../lib/features/adoption/server/mount_units.ts";
import { unitName } from "../../../../lib/setup/mount_unit.ts";
import { serviceUnit } from "../../../../lib/setup/service_unit.ts";
import { KernelGuest } from "../../../../scripts/kernel_guest/guest.ts";
import { until } from "../../../../scripts/lab/until.ts";

const ADOPTED = { directory: "/srv/old vms", pool: "/vms/ds/old-vms" };
const UNIT = unitName(ADOPTED.pool);
const UNITS = "/etc/systemd/system";
/** Each boot has mounts of its own. */
const BOOT = `setsid unshare --pid --mount-proc --fork sh -c 'mount -t tmpfs none /run; mount --make-rshared /
  container=test exec /lib/systemd/systemd --unit=multi-user.target' >/dev/null 2>&1 &
until pgrep -x systemd >/run/first; do sleep 1; done`;
const INSIDE = "nsenter --all --root --wd --target=$(head -n 1 /run/first)";

Deno.test("systemd mounts an adopted directory for virtxd's sandbox, and before libvirt at the next boot", async () => {
  await using guest = await KernelGuest.boot({ name: "one" });
  await guest.must(`rm -rf /lib/systemd/system/*.target.wants ${UNITS}/*.wants /lib/systemd/system-generators
    mountpoint -q /sys/fs/cgroup || mount -t cgroup2 none /sys/fs/cgroup
    mkdir -p '${ADOPTED.directory}' ${ADOPTED.pool}; echo data > '${ADOPTED.directory}/disk'`);
  const files = {
    "/srv/unit": mountUnit(ADOPTED),
    "/srv/adopt": `cp /srv/unit '${UNITS}/${UNIT}'; systemctl daemon-reload
      systemctl enable --now '${UNIT}'; cat ${ADOPTED.pool}/disk`,
    [`${UNITS}/sandboxed.service`]: serviceUnit("/bin/sh -e /srv/adopt").replace(
      "Type=notify",
      "Type=oneshot",
    )
      .replace(/^(Wants|Restart)=.*/gm, ""),
    [`${UNITS}/libvirtd.service`]:
      `[Service]\nExecStart=cp ${ADOPTED.pool}/disk /srv/seen\n[Install]\nWantedBy=multi-user.target`,
  };
  for (const [path, stdin] of Object.entries(files)) await guest.must(`cat >${path}`, { stdin });
  const succeeds = (line: string): Promise<unknown> =>
    until(line, async () => (await guest.run(line)).code === 0 || undefined, 300_000, 5_000);

  await guest.must(BOOT);
  await succeeds(`${INSIDE} systemctl is-active multi-user.target`);
  await guest.must(`${INSIDE} systemctl start sandboxed || ${INSIDE} systemctl status sandboxed >&2`);
  await guest.must(`${INSIDE} systemctl enable libvirtd; kill -9 $(head -n 1 /run/first)
    while pgrep -x systemd; do sleep 1; done; test ! -e ${ADOPTED.pool}/disk`);
  await guest.must(BOOT);
  await succeeds("test -s /srv/seen");
  await guest.must(`${INSIDE} systemctl stop '${UNIT}'; ${INSIDE} systemctl disable '${UNIT}'`);
  assert.equal(await guest.must(`${INSIDE} ls ${ADOPTED.pool}`), "");
  // The pool must not take the services with it.
  assert.equal(await guest.must(`${INSIDE} systemctl show -P RequiredBy '${UNIT}'`), "\n");
});
