// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DEB_NAME } from "../../scripts/distribution/deb.ts";
import { awaitedLater } from "../../lib/std/background.ts";
import { installButtonGuest } from "../lab/support/button_guest.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { TempDir } from "../support/temp_dir.ts";
import { installPackage, packageIn } from "./support/setup.ts";
import { StockHost } from "./support/stock_host.ts";

/** In their start order. stubborn has nothing to boot, and so ignores the power button. */
const VMS = { stubborn: "--autostart yes", db: "--autostart yes", web: "" };

/** What must not be stopped while a guest is left, as systemd names it in the journal. */
const NEEDED = ["virtxd", "libvirtd", "virtlogd", "sanlock", "serf", "systemd-machined", "systemd-networkd"]
  .map((name) => `${name}.service`).concat("virt-guest-shutdown.target", "remote-fs.target");

/** Waits until all guests run, and those with a boot sector listen to the power button. */
async function untilUp(host: StockHost): Promise<void> {
  await host.shows("pgrep -c qemu-system", /^3$/m);
  const button = "virsh qemu-monitor-command $vm --hmp 'i/h 0x602'";
  await host.shows(`for vm in $(virsh list --uuid); do ${button}; done | grep -c 0x0100`, /^2$/m);
}

/** Checks in the journal what has happened before the last boot. */
async function assertOrderlyShutdown(host: StockHost, alsoNeeded: readonly string[]): Promise<void> {
  const journal = await host.must(
    "journalctl --boot -1 --identifier systemd --identifier virtxd --no-hostname",
  );
  const shutdown = journal.slice(journal.lastIndexOf("Stopping virtxd-guests.service"));
  assert.doesNotMatch(journal, /ordering cycle/);
  const events = shutdown.matchAll(/(guest has ended|powering a guest off).* name=(\w+)/g);
  assert.deepEqual(Array.from(events, ([, what, name]) => `${name}: ${what}`), [
    "web: guest has ended",
    "db: guest has ended",
    "stubborn: powering a guest off",
  ], shutdown);
  const [during = "", after = ""] = shutdown.split("Stopped virtxd-guests.service");
  for (const unit of [...NEEDED, ...alsoNeeded]) {
    const stop = RegExp(`Stopp(ing|ed target) ${unit}`);
    assert.ok(stop.test(after) && !stop.test(during), `${unit} must stop after the guests:\n${shutdown}`);
  }
  assert.doesNotMatch(shutdown, /Stopping machine-qemu/);
  assert.match(during, /high availability.*released/);
  assert.equal(await host.must("ls /var/lib/libvirt/qemu/save"), "");
}

Deno.test("a host with systemd and leases shuts its guests down first", async (t) => {
  await using dir = await TempDir.create();
  const deb = awaitedLater(packageIn(dir.path));
  await using lab = await TestLab.up({ hosts: 1, real: true, sanlock: true, certified: false });
  await using host = await StockHost.connect(lab.host());
  const steps = dependentSteps(t);
  const step = (name: string, run: () => Promise<void>) => steps(name, () => host.explaining(run));

  await step("the package's unit starts with virtxd", async () => {
    await installPackage(host, await deb);
    await host.must(`echo 'guest-shutdown-timeout = "90s"' >>/etc/virtxd/virtxd.toml
      printf 'ON_SHUTDOWN=suspend\\nON_BOOT=start\\n' >/etc/default/libvirt-guests # libvirt's own defaults
      mkdir -p /vms/ds
      virtxd init --leases --force`);
    await host.shows("systemctl is-active virtxd-guests", /^active$/m);
    for (const [order, [name, flags]] of Object.entries(VMS).entries()) {
      const path = `/vms/ds/${name}.qcow2`;
      if (name !== "stubborn") await installButtonGuest(host.host, path);
      const disk = name === "stubborn" ? "size=8MiB" : `path=${path},man=managed`;
      const hardware = `--memory 64MiB --cpu-model qemu64 --disk ${disk}`;
      await host.virtx(`vm create ${name} ${hardware} --start-order ${order} ${flags}`.trim());
    }
    await host.shows("sanlock client gets", /^s \S+ *$/m); // "ADD" follows while it joins
    await host.shows("virtx ha enable web --class home --accept-no-watchdog && echo enabled", /^enabled$/m);
    for (const name of Object.keys(VMS)) await host.virtx(`vm start ${name}`);
    await untilUp(host);
  });

  await step(
    "a stop of the unit leaves the guests running, and so does an upgrade, which starts it",
    async () => {
      const guests = await host.guests();
      await host.must(`systemctl stop virtxd-guests
      rm /usr/lib/systemd/system/{,virtxd.service.wants/}virtxd-guests.service # as in an earlier version
      systemctl daemon-reload
      dpkg --install /root/${DEB_NAME}`);
      await host.shows("systemctl is-active virtxd-guests", /^active$/m);
      assert.equal(await host.guests(), guests);
    },
  );

  await step("the host reboots with libvirt-guests", async () => {
    await host.must("systemctl is-active libvirt-guests && systemctl disable libvirt-guests");
    await host.reboot();
  });
  await t.step(
    "its guests have ended first and in order, and none was saved",
    () => assertOrderlyShutdown(host, ["libvirt-guests.service"]),
  );
  await step("autostart and HA bring them back", () => untilUp(host));

  await step("the host reboots without libvirt-guests", async () => {
    await host.must("! systemctl is-active libvirt-guests");
    await host.shows("systemctl is-active virtxd-guests", /^active$/m);
    await host.reboot();
  });
  await t.step("its guests have again ended first and in order", () => assertOrderlyShutdown(host, []));

  await step("a removal of the package takes the unit back", async () => {
    await host.shows("systemctl is-active virtxd-guests", /^active$/m);
    await host.must("dpkg --remove virtxd");
    assert.equal(await host.must("find /etc/systemd /usr/lib/systemd -name '*virtxd-guests*'"), "");
    await host.must("! systemctl is-active virtxd-guests");
  });
});
