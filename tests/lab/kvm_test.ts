// SPDX-License-Identifier: GPL-2.0-or-later
/** Guests under KVM. Their disks are empty, because nested KVM may run nothing but firmware. */
import assert from "node:assert/strict";
import { type MappedSource, withMappedDevices } from "../../lib/domain_xml/mappings.ts";
import type { ClusterCpu } from "../../lib/model/api.gen.ts";
import { exists } from "../../scripts/files.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { SHORT_CPU_QUERY, startLibvirtd } from "../../scripts/lab/services.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

const SMALL = "--host virt1 --memory 128MiB --disk size=16MiB";

/** Makes libvirt on a host believe that its QEMU ends at the machine types 6.2. */
async function downgradeQemu(lab: TestLab, n: number): Promise<void> {
  const host = lab.host(n);
  await host.exec(["virsh", "capabilities"]);
  await host.stopDaemon("libvirtd");
  const edit = String.raw`/<machine /s/(pc-i440fx|pc-q35)-([7-9]|[1-9][0-9])\.[0-9]+/\1-6.2/g`;
  await host.exec(["sh", "-ec", `sed -Ei '${edit}' /var/cache/libvirt/qemu/capabilities/*.xml`]);
  await lab.lab.boot(host);
}

/** Lets libvirt on a host learn all features of a guest's CPU, as it does outside the lab. */
async function queryWholeCpu(host: LabHost): Promise<void> {
  await host.stopDaemon("libvirtd");
  const path = await host.path("/etc/libvirt/qemu.conf");
  await Deno.writeTextFile(path, (await Deno.readTextFile(path)).replace(SHORT_CPU_QUERY, ""));
  await startLibvirtd(host);
}

Deno.test("guests start, change and migrate under KVM (skipped without /dev/kvm)", {
  ignore: !await exists("/dev/kvm"),
}, async (t) => {
  await using lab = await TestLab.up({ hosts: 2 });
  await downgradeQemu(lab, 2);
  await Promise.all([queryWholeCpu(lab.host(1)), queryWholeCpu(lab.host(2))]);
  await using cluster = await LabCluster.start(lab, { domainType: "kvm" });
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const create = async (name: string, flags: string): Promise<string> =>
    (await one.must(`virtx vm create --name ${name} ${SMALL} ${flags} -q`)).trim();
  const refuses = async (line: string, why: RegExp): Promise<void> => {
    const { code, stdout, stderr } = await one.sh(line);
    assert.match((stdout + stderr).replace(/\s+/g, " "), why);
    assert.notEqual(code, 0, line);
  };
  await one.shows("virtx cluster cpu", /Machine types:? +pc-i440fx-6\.2, pc-q35-6\.2\n/);
  const cpu: ClusterCpu = JSON.parse(await one.must("virtx cluster cpu -o json"));

  await t.step("a VM keeps to its CPU model, and to hosts with its machine type", async () => {
    // No current CPU has its 3DNow!.
    const vm = await create("picky", "--cpu-model athlon --machine pc-i440fx-7.2");
    await refuses("virtx vm start picky", /CPU model athlon, but this host lacks .*3dnow/);
    await refuses("virtxd doctor", /will not start VM "picky".* CPU model athlon, but this host lacks/);
    assert.match(await one.must("virtx placement explain picky -o json"), /machine type pc-i440fx-7\.2/);
    await refuses("virtx vm update picky --machine q35 --dry-run", /another chipset/);
    await refuses("virtx vm update picky --max-cpus 256", /more than 255 vCPUs need the machine type q35/);
    const update = "virtx vm update picky --cpu-model cluster --machine pc 2>&1";
    assert.match(await one.must(`${update} && ${update}`), /Nothing changes|No changes/);
    await one.must("virtx vm migrate picky --host virt2");
    assert.match(await two.must(`virsh dumpxml ${vm}`), new RegExp(`'pc-i440fx-6.2'.*>${cpu.model}<`, "s"));
  });

  await t.step("a Windows guest with room for 256 vCPUs and 1 TiB starts", async () => {
    const bits = Number(/(\d+) bits physical/.exec(await one.must("cat /proc/cpuinfo"))?.[1]);
    const oneSocket = `virtx vm create --name wide ${SMALL} --cpus cores=256 --dry-run 2>&1`;
    assert.match(await one.must(oneSocket), /more than 254 vCPUs per socket/);
    const vm = await create("large", "--os windows --max-cpus 256 --max-memory 1TiB");
    if (bits < 42) return await refuses("virtx vm start large", /42 physical address bits/);
    await one.must("virtx vm start large");
    assert.match(await one.must(`virsh domstate ${vm} && virsh destroy ${vm}`), /running/);
  });

  await t.step("a mapped USB device gets a port that takes high speed", async () => {
    const vm = await create("usb", "");
    const mapped = new Map<string, MappedSource>([["key", { kind: "usb", bus: 1, device: 2 }]]);
    // An emulated disk takes the place of the device.
    const stdin = withMappedDevices(await one.must(`virsh dumpxml ${vm}`), mapped).replace(
      /<hostdev.*?<\/source>(.*?)<\/hostdev>/s,
      "<disk type='file'><source file='/tmp/key'/><target dev='sdz' bus='usb'/>$1</disk>",
    );
    await one.host.exec(["sh", "-c", "truncate -s 1M /tmp/key; virsh create --paused /dev/stdin"], { stdin });
    assert.match(
      await one.must(`virsh qemu-monitor-command --hmp ${vm} info usb; virsh destroy ${vm}`),
      /5000 Mb/,
    );
  });

  await t.step("a guest with the default CPU model continues from a memory snapshot", async () => {
    const vm = await create("saved", "--start");
    await one.must(`virtx snapshot create saved warm --memory && virtx vm kill saved --yes`);
    await one.must("virtx snapshot revert saved warm --yes");
    assert.match(await one.must(`virsh domstate --reason ${vm} && virsh destroy ${vm}`), /running/);
  });

  await t.step("a drain moves guests of each CPU mode live, after hotplug and a snapshot", async () => {
    const models = ["host-passthrough", "host-model", "maximum", "cluster"];
    const vms: string[] = [];
    for (const model of models) {
      vms.push(await create(model, `--cpu-model ${model} --max-cpus 2 --start`));
      // Nested KVM may emulate the firmware, which takes a whole CPU.
      await one.must(`virsh suspend ${vms.at(-1)}`);
    }
    await one.must("virtx vm resume host-passthrough && virtx snapshot create host-passthrough before");
    await one.must("virtx vm update host-passthrough --cpus 2");

    // The migration network is a second subnet on the lab's switch.
    const dryRun = "virtx vm migrate maximum --host virt2 --dry-run -o json";
    await one.must(
      "virtx host set virt2 --migration-address 192.0.2.2 && ip address add 192.0.2.1/24 dev br0",
    );
    await refuses(dryRun, /no interface here has the migration address/);
    await two.must("ip address add 192.0.2.2/24 dev br0");
    await two.must("iptables -I INPUT -d 192.0.2.2 -p tcp -j REJECT --reject-with icmp-host-prohibited");
    await refuses(dryRun, /migration address 192\.0\.2\.2 is unreachable/);
    await two.must("iptables -R INPUT 1 -d 192.0.2.2 -p tcp --syn --dport 49152:49214");
    await one.must("virtx host drain virt1 --connections 2 --yes");
    const connections = parseInt(await two.must("iptables -vxnL INPUT 1"));
    assert.ok(connections >= 3 * vms.length, `${connections} connections`);
    for (const vm of vms) {
      assert.match(await two.must(`virsh domstate ${vm}`), vm === vms[0] ? /running/ : /paused/);
      assert.match(await two.must(`virsh dumpxml ${vm}`), /<domain type='kvm'/);
    }
    assert.equal(Number(await two.must(`virsh vcpucount --live --active ${vms[0]}`)), 2);
    await two.must("virtx snapshot delete host-passthrough before --yes");
  });
});
