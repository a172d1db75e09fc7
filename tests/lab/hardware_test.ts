// SPDX-License-Identifier: GPL-2.0-or-later
/** A real guest gets the finer settings of its machine, and a directory of whichever host it is on. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { type MappedSource, withMappedDevices } from "../../lib/domain_xml/mappings.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { ServingGuest } from "./support/serving_guest.ts";
import { TestLab } from "./support/test_lab.ts";

const share = (host: string) =>
  `mkdir -p /srv/data && echo ${host} > /srv/data/host && virtx host mapping set ${host} data directory /srv/data`;

/** Asserts that a line fails, and says why. */
async function refuses(cli: CliHost, line: string, why: RegExp): Promise<void> {
  const { code, stdout, stderr } = await cli.sh(line);
  assert.match((stdout + stderr).replace(/\s+/g, " "), why);
  assert.notEqual(code, 0, line);
}

/** QEMU 8 has dropped virtiofsd, and Debian 12's backports lack the package that replaces it. */
const ignore = !["/usr/lib/qemu/virtiofsd", "/usr/libexec/virtiofsd"].some((path) => existsSync(path));

Deno.test(
  "a guest has its hardware and its mappings, and only goes where they are",
  { ignore },
  async (t) => {
    const step = dependentSteps(t);
    await using lab = await TestLab.up({ hosts: 2 });
    await using cluster = await LabCluster.start(lab);
    const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
    await one.must(share("virt1"));
    await using guest = await ServingGuest.start(
      one,
      "--cpu-pin 0 --cpu-features +aes,-rdrand --video vga --serial-ports 2 --smbios serial=S,1 --smbios oem=x " +
        "--disk path=/vms/ds/data.raw,man=managed,size=8MiB,cache=writethrough,detect_zeroes=yes,discard=yes,iothread=no --map data",
    );
    const mount = "mkdir -p /data; mount -t virtiofs data /data 2> /dev/null; cat /data/host";

    await step("the guest sees them", async () => {
      assert.equal(await guest.run("cat /sys/class/dmi/id/product_serial"), "S,1");
      assert.equal(await guest.run("sed 'y, ,\\n,' /proc/cpuinfo | grep -xE 'aes|rdrand'"), "aes");
      assert.equal(await guest.run("grep -c 16550A /proc/tty/driver/serial"), "2");
      assert.equal(await guest.run("cat /sys/bus/pci/devices/*/vendor | grep -c 0x1234"), "1");
      assert.equal(await guest.run(`${mount}; echo back > /data/reply`), "virt1");
      assert.equal(await one.must("cat /srv/data/reply"), "back\n");
      const qemu = `/proc/$(cat /run/libvirt/qemu/${guest.uuid}.pid)`;
      assert.match(await one.must(`cat ${qemu}/status`), /^Cpus_allowed_list:\s+0$/m);
      assert.match(await one.must(`cat ${qemu}/cmdline`), /"detect-zeroes":"unmap".*"write-cache":"off"/);
      assert.deepEqual(await guest.pending(), []);
    });

    await step("its memory is dumped for root alone, and it goes on", async () => {
      assert.match(await two.must("virtx vm dump web1"), /on its host in \/var\/lib\/virtxd\/dumps\/.*core/);
      const facts = "stat -c %a . *; head -c 4 * | tail -c 3; grep -a -q 'Linux version' *; rm *.core";
      assert.equal(await one.must(`set -e; cd /var/lib/virtxd/dumps; ${facts}`), "700\n600\nELF");
      assert.equal(await guest.run("cat /data/host"), "virt1");
    });

    await step("it moves only while it is off, and to a host with the mapping", async () => {
      await refuses(one, "virtx vm migrate web1 --host virt2 --dry-run", /mapping "data"; stop the VM/);
      await one.must("virtx vm kill web1 --yes");
      await refuses(one, `virsh start ${guest.uuid}`, /00000000-0000-4000|VFIO|passthrough/);
      await refuses(
        one,
        "virtx vm migrate web1 --host virt2",
        /needs the mapping "data", but this host has none/,
      );
      assert.match(
        (await one.sh("virtx placement explain web1")).stdout,
        /cannot provide the mapping "data"/,
      );
      await two.must(share("virt2"));
      await one.must("virtx vm migrate web1 --host virt2 && virtx vm start web1");
      await guest.follow(two.host);
      assert.equal(await guest.run(mount), "virt2");
      await one.must("virtx vm kill web1 --yes");
    });

    await step("it does not start with something else in the place of its directory", async () => {
      await two.must("mv /srv/data /srv/old && ln -s /etc /srv/data");
      await refuses(one, "virtx vm start web1", /symbolic link/);
      await two.must("rm /srv/data && mkdir /srv/data");
      assert.match(
        await one.must("virtx host mapping list"),
        /virt1 +data .* ready\n.*virt2 +data .* is inode/,
      );
      await refuses(
        one,
        "virtx host mapping set virt2 inner directory /srv/data/a",
        /the mapping "data" has/,
      );
      await one.must("virtx host mapping delete virt2 data");
      await refuses(one, "virtx vm start web1", /none of that name/);
    });

    await step("a dry run names all that a host lacks", async () => {
      await one.must(
        "virtx vm update web1 --map none --cpu-pin 4000 --cpu-features +avx512f,+nonsense --memory 512GiB " +
          "--hugepage-size 1GiB --cpu-shares 50 --cpu-quota 150",
      );
      assert.match(
        await one.must("virtx vm export web1"),
        /cpu_shares: 50\ncpu_quota: 150\n.*hugepage_size: 1GiB/s,
      );
      const lacks =
        /CPUs 4000, but.*avx512f, but this host cannot.*nonsense, but libvirt.*512 free hugepages/;
      await refuses(one, "virtx vm migrate web1 --host virt1 --dry-run", lacks);
      await refuses(one, "virtx vm start web1", lacks);
    });

    await step("libvirt accepts the XML for devices, which this machine cannot give away", async () => {
      const devices = new Map<string, MappedSource>([
        ["gpu", { kind: "pci", source: "0000:03:00.0" }],
        ["key", { kind: "usb", bus: 1, device: 9 }],
        ["slice", { kind: "mdev", source: guest.uuid }],
      ]);
      const stdin = withMappedDevices(await two.must(`virsh dumpxml ${guest.uuid}`), devices);
      await two.host.exec(["virsh", "define", "--validate", "/dev/stdin"], { stdin });
      assert.equal(await two.must(`virsh dumpxml ${guest.uuid} | grep -c ua-mapping-`), "3\n");
    });
  },
);
