// SPDX-License-Identifier: GPL-2.0-or-later
/** One route changes a whole definition, so parity_test.ts cannot tell which settings the web UI has. */
import assert from "node:assert/strict";
import { VM_DEFINITION_COMMANDS } from "../../../lib/cli/commands/vm_definition.ts";
import { definitionFromFlags } from "../../../lib/cli/definition/flags.ts";
import { parse } from "../../../lib/cli/parse/parse.ts";
import { withKeptSettings } from "../../../lib/model/definition/settings.ts";
import { NetModel, NetType } from "../../../lib/model/enums.ts";
import type { Vmdef } from "../../../lib/model/vm.ts";
import { cloudInitGroups } from "../../../lib/page/settings/cloud_init.ts";
import { optionGroups } from "../../../lib/page/settings/options.ts";
import {
  commandWords,
  definitionFlagsOf,
  flagValuesOf,
  type Setting,
} from "../../../lib/page/settings/setting.ts";
import openapi from "../../fixtures/api/openapi.json" with { type: "json" };
import { CATALOGUE } from "../../support/cli_catalogue.ts";
import { publicKey } from "../../support/ssh_keys.ts";
import { SMALL_VMDEF } from "../../support/vmdef_examples.ts";

/** What other forms set, by their files: the API's fields, and after them the flags. */
const IN_OTHER_FORMS: Readonly<Record<string, string>> = {
  "screens/edit.tsx": "name description memory.total disk.path disk.size disk.device " +
    "--name --description --memory --cdrom --remove-disk --remove-net",
  "screens/nic_fields.tsx": "net.name net.nettype net.model net.vlan net.ip net.extra_ips net.firewall",
  "screens/new_vm_values.ts": "disk.image disk.linked",
  "screens/definition_form.tsx": "--force-eject --apply --restart",
  "settings/team_settings.ts": "--password-file",
  "screens/vm_disks.tsx": "--drop-snapshots",
  "actions/passthrough.tsx": "mappings --map",
};

/** Fields and flags without a control, by the reason. */
const NOT_IN_WEB_UI: Readonly<Record<string, string>> = {
  "only a host writes them": "disk.id disk.origin net.id",
  "clones and restores set them": "disk.source disk.backup",
  "the form's disks are managed and thin, and libvirt chooses MAC addresses": "disk.man disk.prov net.mac",
  "exports and restores set it": "relaxed_limits",
  "the boot order includes the NICs": "network_boot --network-boot",
  "they concern the command, not the VM":
    "--file --selector --storage --force-after --allow-duplicate-name --dry-run --yes --wait --no-wait",
};

/** A value for each setting that has no menu, by the end of its key. */
const SAMPLES: Readonly<Record<string, string>> = {
  "start-order": "3",
  "start-delay": "30s",
  "boot-order": "net0,disk0",
  "cpu-model": "qemu64",
  "cpu-features": "+aes, -hle",
  "cpu-quota": "150",
  "cpu-shares": "50",
  "cpu-pin": "0-1",
  "max-cpus": "4",
  "cpus": "nodes=2,sockets=2,cores=2,threads=2",
  "bandwidth": "10MiB",
  "iops": "500",
  "affinity": "web, db",
  "spread": "web",
  "host-tags": "ssd",
  "drain": "restart, postcopy",
  "unfiltered": "br0, br1",
  "max-memory": "4GiB",
  "machine": "q35",
  "vlan": "20",
  "name": "data",
  "serial": "s-1",
  "mtu": "9000",
  "queues": "2",
  "trunk": "10, 20",
  "backup-every": "24h",
  "backup-keep": "3",
  "backup-verify": "7d",
  "backup-test": "30d",
  "backup-pool": "/vms/ds/fast",
  "manufacturer": "A, B",
  "product": "p",
  "version": "1",
  "sku": "k",
  "family": "f",
  "oem": "a\nb",
  "user": "me",
  "ssh-key": `${publicKey()} me@desk`,
  "cloud-init-secret": "login",
  "user-data": "#cloud-config\nruncmd: [date]\n",
  "address": "192.0.2.9/24, 2001:db8::9/64",
  "gateway": "192.0.2.1, fe80::1",
  "dns": "192.0.2.53",
  "package": "vim, git",
};

const VM: Vmdef = {
  ...SMALL_VMDEF,
  memory: { total: 2_048, hp: false },
  nets: [{ name: "br0", nettype: NetType.bridge, model: NetModel.virtio, mac: "52:54:00:00:00:01" }],
  cloud_init: { address: "192.0.2.5/24", extra_addresses: ["2001:db8::5/64"] },
};

function settingsOf(def: Vmdef): readonly Setting[] {
  return [...optionGroups(def), ...cloudInitGroups(def)].flatMap(({ settings }) => settings);
}

function sampleFor({ key, value, control, options }: Setting): string {
  if (control === "switch") return value === "yes" ? "no" : "yes";
  const sample = options?.findLast(([choice]) => choice !== value)?.[0] ??
    Object.entries(SAMPLES).find(([end]) => new RegExp(`(^|[ .-])${end}$`).test(key))?.[1];
  assert.ok(sample !== undefined, `${key} needs a sample`);
  return sample;
}

/** Enters a value, and returns the definition as a host would store it, and the command's flags. */
function enter(def: Vmdef, key: string, value: string) {
  const values = flagValuesOf(settingsOf(def), { [key]: value });
  const words = commandWords(values);
  assert.equal(parse(["vm", "update", "web1", ...words], CATALOGUE).kind, "run", `${words}`);
  return { def: withKeptSettings(definitionFromFlags(definitionFlagsOf(values), def, def)), values };
}

/** Each setting is changed and changed back. */
const TRIALS = settingsOf(VM).map((setting) => {
  const sample = sampleFor(setting);
  const changed = enter(VM, setting.key, sample);
  return { setting, sample, changed, restored: enter(changed.def, setting.key, setting.value) };
});

/** The values of a definition by the names of their fields. All disks are `disk`, and all NICs `net`. */
function leavesOf({ osdisk, disks: _, nets, ...rest }: Vmdef): ReadonlyMap<string, string> {
  const parts = Object.entries({ ...rest, disk: osdisk, net: nets[0] });
  return new Map(
    parts.flatMap(([name, value]): [string, string][] =>
      typeof value === "object" && !Array.isArray(value)
        ? Object.entries(value).map(([key, leaf]) => [`${name}.${key}`, JSON.stringify(leaf)])
        : [[name, JSON.stringify(value)]]
    ),
  );
}

function fieldsInApi(): readonly string[] {
  const schemas = Object(openapi.components.schemas);
  const propertiesOf = (schema: object): Record<string, object> | undefined => {
    const { $ref, allOf, properties } = Object(schema);
    return properties ??
      ($ref ? propertiesOf(schemas[$ref.split("/").at(-1)]) : allOf && propertiesOf(allOf[0]));
  };
  const { osdisk: _os, disks: _disks, nets: _nets, ...rest } = propertiesOf(schemas.Vmdef) ?? {};
  return Object.entries({ ...rest, disk: schemas.Disk, net: schemas.Net }).flatMap(([name, schema]) =>
    Object.keys(propertiesOf(schema) ?? { "": true }).map((key) => key ? `${name}.${key}` : name)
  );
}

function assertCovered(all: readonly string[], reached: readonly string[]): void {
  const isFlag = (name: string) => name.startsWith("--");
  const listed = [...Object.values(IN_OTHER_FORMS), ...Object.values(NOT_IN_WEB_UI)].join(" ").split(" ")
    .filter((name) => isFlag(name) === isFlag(all[0] ?? ""));
  const absent = new Set(all).difference(new Set(reached));
  assert.ok(all.length > 60);
  assert.deepEqual(
    {
      missing: [...absent.difference(new Set(listed))],
      needlesslyListed: [...new Set(listed).difference(absent)],
    },
    { missing: [], needlesslyListed: [] },
  );
}

Deno.test("the web UI can change every field of a definition", () => {
  const before = leavesOf(VM);
  const reached = TRIALS.flatMap(({ changed }) =>
    [...leavesOf(changed.def)].filter(([name, value]) => before.get(name) !== value).map(([name]) => name)
  );
  assertCovered(fieldsInApi(), reached);
});

Deno.test("the web UI has a control for every flag of vm update", () => {
  const update = VM_DEFINITION_COMMANDS.find(({ path }) => path.join(" ") === "vm update");
  const reached = TRIALS.flatMap((
    { changed, restored },
  ) => [...changed.values.keys(), ...restored.values.keys()]);
  assertCovered(update?.flags?.map(({ name }) => `--${name}`) ?? [], reached.map((name) => `--${name}`));
});

Deno.test("the other forms still name their flags", async () => {
  for (const [file, names] of Object.entries(IN_OTHER_FORMS)) {
    const source = await Deno.readTextFile(new URL(`../../../lib/page/${file}`, import.meta.url));
    for (const [, flag = ""] of names.matchAll(/--(\S+)/g)) {
      assert.match(source, new RegExp(`\\b${flag.replaceAll("-", "-?")}\\b`, "i"), `${file} lacks --${flag}`);
    }
  }
});

Deno.test("each setting shows what was saved, and can be changed back", () => {
  const shown = (def: Vmdef, key: string) =>
    settingsOf(def).find((one) => one.key === key)?.value.replaceAll(", ", ",");
  for (const { setting: { key }, sample, changed, restored } of TRIALS) {
    assert.equal(shown(changed.def, key), sample.replaceAll(", ", ","), key);
    assert.equal(shown(restored.def, key), shown(VM, key), key);
  }
});

Deno.test("the settings of one device share a flag", () => {
  const disk = `path=${VM.osdisk.path}`;
  const entered = { [`${disk} iops`]: "500", [`${disk} discard`]: "yes", [`${disk} cache`]: "none" };
  assert.deepEqual(commandWords(flagValuesOf(settingsOf(VM), entered)), [
    "--disk",
    `${disk},iops=500,discard=yes`,
  ]);
});
