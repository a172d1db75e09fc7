// SPDX-License-Identifier: GPL-2.0-or-later
/** VMs of other tools that keep their state in a varstore, nowhere, or in an unknown file. */
import assert from "node:assert/strict";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { FAST_POLLING, TestLab } from "./support/test_lab.ts";

const ROM = "<loader type='rom'>/usr/share/ovmf/OVMF.fd</loader>";
const LOCAL_VARSTORE = "/var/lib/libvirt/qemu/varstore/store.json";
const SCHEMA = "/usr/share/libvirt/schemas/domaincommon.rng";

/** A varstore with one variable of this name. */
function varstoreWith(name: string): string {
  const variable = { name, guid: "12345678-1234-1234-1234-123456789abc", attr: 7, data: "01" };
  return JSON.stringify({ version: 2, variables: [variable] });
}

Deno.test("the firmware state of other tools' VMs is carried, or its loss is prevented", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];

  const define = async (name: string, os: string, more = "") => {
    const xml = `<domain type='qemu' xmlns:qemu='http://libvirt.org/schemas/domain/qemu/1.0'>
      <name>${name}</name><memory unit='MiB'>128</memory><features><acpi/></features>
      <os><type arch='x86_64' machine='q35'>hvm</type>${os}</os>
      <devices><disk type='file' device='disk'><driver name='qemu' type='qcow2' cache='none'/>
        <source file='/vms/ds/${name}.qcow2'/><target dev='vda' bus='virtio'/></disk></devices>${more}</domain>`;
    await one.must(`qemu-img create -q -f qcow2 /vms/ds/${name}.qcow2 2M`);
    await one.host.exec(["virsh", "define", "/dev/stdin"], { stdin: xml });
    await one.shows(`virtx vm get ${name} -o json`, /poweroff/);
  };
  /** Runs commands that must succeed. Returns all that they print. */
  const say = (lines: string) => one.must(`exec 2>&1; set -e\n${lines}`);
  const osOf = (desk: CliHost, name: string) =>
    desk.must(`virsh dumpxml $(virtx vm get ${name} -o 'template={uuid}') | sed -n '/<os/,/<\\/os>/p'`);

  await t.step("a ROM has no variables, and its VM is cloned, restored and moved", async () => {
    await define("rom", ROM);
    const said = await say(`virtx vm backup rom
      virtx vm clone rom rom-copy
      virtx backup restore rom --name rom-restored --host virt1
      virtx vm migrate rom --host virt2`);
    assert.doesNotMatch(said, /VARS|variables|not restored/);
    for (const [desk, name] of [[two, "rom"], [one, "rom-copy"], [one, "rom-restored"]] as const) {
      const os = await osOf(desk, name);
      assert.match(os, /type='rom'.*OVMF\.fd/);
      assert.doesNotMatch(os, /nvram/);
    }
    assert.match(await one.must("virtx vm get rom-restored"), /Firmware +uefi/);
  });

  await t.step("an unknown file stops a move, and makes a backup partial", async () => {
    const drive = "<qemu:arg value='-drive'/><qemu:arg value='if=none,format=raw,file=/var/tmp/state.img'/>";
    await define("odd", "", `<qemu:commandline>${drive}</qemu:commandline>`);
    const named = /\/var\/tmp\/state\.img.*<qemu:commandline\/qemu:arg>/;
    for (const flag of ["--dry-run", ""]) {
      const { code, stdout, stderr } = await one.sh(`virtx vm migrate odd --host virt2 ${flag}`);
      assert.notEqual(code, 0);
      assert.match(stdout + stderr, named);
    }
    assert.match(await say("virtx vm backup odd"), named);
    const [{ partial, omitted_files }] = JSON.parse(await two.must("virtx backup list odd -o json"));
    assert.equal(partial, true);
    assert.deepEqual(omitted_files, [{ element: "qemu:commandline/qemu:arg", path: "/var/tmp/state.img" }]);
    assert.match(await two.must("virtx backup list odd"), / partial /);
    await two.shows("virtx problem list -o json", /backup_partial/);
    await one.must(
      "virsh dumpxml odd | sed '/<qemu:commandline>/,/<\\/qemu:commandline>/d' | virsh define /dev/stdin",
    );
    await two.shows("virtx problem list -o json", /^(?![^]*backup_partial)\[/);
  });

  const ignore = !(await one.must(`cat ${SCHEMA}`)).includes("varstore");
  await t.step({ name: "a varstore goes wherever its VM goes", ignore, fn: checkVarstore });

  async function checkVarstore(): Promise<void> {
    const fileOf = async (desk: CliHost, name: string) =>
      /<varstore .*path='([^']+)'/.exec(await osOf(desk, name))?.[1] ?? "no varstore";
    const requireMark = async (desk: CliHost, name: string, mark: string) => {
      const file = await fileOf(desk, name);
      assert.match(file, /^\/vms\/ds\/nvram\//, name);
      assert.match(await desk.must(`cat ${file}`), new RegExp(`"${mark}"`), name);
    };
    await one.must(
      `mkdir -p $(dirname ${LOCAL_VARSTORE}) && echo '${varstoreWith("First")}' > ${LOCAL_VARSTORE}`,
    );
    await define("store", `${ROM}<varstore path='${LOCAL_VARSTORE}'/>`);
    assert.match(await one.must("virtx vm get store"), /Firmware +uefi/);
    assert.match((await one.sh("virtx vm modernize store --dry-run 2>&1")).stdout, /store\.json/);

    const said = await say(`virtx vm backup store
      virtx vm clone store store-copy
      virtx backup restore store --name store-restored --host virt1
      virtx vm migrate store --host virt2`);
    assert.doesNotMatch(said, /variables|not restored/);
    await requireMark(one, "store-copy", "First");
    await requireMark(one, "store-restored", "First");
    await requireMark(two, "store", "First");

    await say("virtx snapshot create store one");
    await two.must(`echo '${varstoreWith("Second")}' > ${await fileOf(two, "store")}`);
    await say(`virtx snapshot revert store one --yes
      virtx vm delete store-copy --storage --yes
      virtx trash restore store-copy`);
    await requireMark(two, "store", "First");
    await requireMark(one, "store-copy", "First");

    await say(`virtx vm start store --host virt2
      virtx vm migrate store --host virt1
      virtx vm kill store --yes`);
    await requireMark(one, "store", "First");

    // An import gets flash firmware, which would not start with the JSON as its variables.
    await say(`virtx vm export-ova store /vms/ds/store.ova
      virtx vm import-ova /vms/ds/store.ova --name imported --host virt1
      virtx vm start imported
      virtx vm kill imported --yes`);
    assert.match(await one.must("tar -xOf /vms/ds/store.ova virtxd.nvram"), /"First"/);
  }
});
