// SPDX-License-Identifier: GPL-2.0-or-later
import { requireNone } from "../../../cli/apply/kind.ts";
import { parseSelector } from "../../../cli/changes/selector.ts";
import type { HostItem } from "../../../client/hosts.ts";
import { hostStateText, runstateWord } from "../../../client/words.ts";
import { VirtxError } from "../../../model/error.ts";
import type { Values } from "./protocol/values.ts";
import { requireObject } from "./resources/read.ts";
import type { ResourceType } from "./resources/resource_type.ts";
import { type Attribute, type Block, output, typeOfBlock } from "./schema/block.ts";
import { fromFields } from "./schema/fields.ts";
import type { View } from "./resources/session.ts";

export interface DataSource {
  readonly name: string;
  readonly block: Block;
  /** @throws VirtxError */
  readonly read: (config: Values, view: View) => Promise<Values>;
}

const HOST_OUTPUTS: readonly Attribute[] = [
  output("uuid", "string", "The host's UUID"),
  output("state", "string", "As virtx host list shows it, such as active"),
  output("version", "string", "Its version of virtxd"),
  output("memory_mib", "number", "All of its memory"),
  output("available_memory_mib", "number", "The memory that further VMs can have"),
  output("vms", "number", "How many VMs it has"),
];

const VM_SUMMARY: readonly Attribute[] = [
  output("name", "string", ""),
  output("uuid", "string", ""),
  output("state", "string", ""),
  output("current_host", "string", ""),
  output("addresses", ["list", "string"], ""),
];

/** For each type of resource, one object by its name and a list. Hosts have the same two. */
export function dataSourcesFor(types: readonly ResourceType[]): readonly DataSource[] {
  return [
    ...types.map(oneObject),
    ...types.map((type) => type.kind.name === "vm" ? VMS : namesOf(type)),
    HOST,
    HOSTS,
  ];
}

function oneObject(type: ResourceType): DataSource {
  const { kind, driver, fieldsBlock } = type;
  const name: Attribute = {
    name: "name",
    type: "string",
    role: "required",
    description: kind.name === "vm" ? "Its name or UUID" : "Its name",
  };
  const attributes = [
    name,
    ...fieldsBlock.attributes.map((attribute): Attribute => ({ ...attribute, role: "output" })),
    ...fieldsBlock.blocks.map((block) => output(block.name, typeOfBlock(block), block.description)),
    ...driver.outputs,
  ];
  return {
    name: type.name,
    block: { description: `An existing ${kind.name}, as virtx export shows it`, attributes, blocks: [] },
    async read(config, view): Promise<Values> {
      const target = await requireObject(type, String(config.name), view);
      const fields = await view.open(kind, target.uuid).read(target.name);
      const outputs = await driver.readOutputs(target, view);
      return {
        ...fromFields(fieldsBlock, fields),
        ...Object.fromEntries(driver.outputs.map(({ name }) => [name, outputs[name] ?? null])),
        name: config.name ?? null,
      };
    },
  };
}

function namesOf({ name, kind }: ResourceType): DataSource {
  const attributes = [output("names", ["list", "string"], "Their names, sorted")];
  return {
    name: `${name}s`,
    block: { description: `All objects of the kind ${kind.name}`, attributes, blocks: [] },
    read: async (_config, view) => ({ names: (await view.open(kind).names()).toSorted() }),
  };
}

function listOf(name: string, attributes: readonly Attribute[], description: string): Attribute {
  const members = Object.fromEntries(attributes.map(({ name, type }) => [name, type]));
  return output(name, ["list", ["object", members]], `${description}: ${Object.keys(members).join(", ")}`);
}

function byName<T extends { readonly name: string }>(all: readonly T[]): readonly T[] {
  return all.toSorted((one, other) => one.name.localeCompare(other.name, "en"));
}

const VMS: DataSource = {
  name: "virtx_vms",
  block: {
    description: "The VMs that a selector matches",
    attributes: [
      {
        name: "selector",
        type: "string",
        description: "As on the command line, such as env=prod. Default: all",
      },
      listOf("vms", VM_SUMMARY, "Sorted by name"),
    ],
    blocks: [],
  },
  async read({ selector = null }, view): Promise<Values> {
    const { cluster, directory } = view.site;
    const query = selector === null
      ? {}
      : parseSelector(String(selector), (host) => hostOf(host, view).uuid, "selector");
    const { items, incomplete } = await cluster.vmList(query);
    // Resources that are made for each of them would be destroyed.
    if (incomplete !== undefined) throw new VirtxError("unavailable", `VMs may be missing: ${incomplete}`);
    const vms = await Promise.all(
      byName(items).map(async (vm) => ({
        name: vm.name,
        uuid: vm.uuid,
        state: runstateWord(vm.runstate),
        current_host: directory.hostName(vm.host),
        addresses: await view.addressesOf(vm) ?? null,
      })),
    );
    return { selector, vms };
  },
};

const HOST: DataSource = {
  name: "virtx_host",
  block: {
    description: "A host of the cluster",
    attributes: [
      { name: "name", type: "string", role: "required", description: "Its name or UUID" },
      ...HOST_OUTPUTS,
    ],
    blocks: [],
  },
  read: ({ name = null }, view) => Promise.try(() => ({ ...hostValues(hostOf(String(name), view)), name })),
};

const HOSTS: DataSource = {
  name: "virtx_hosts",
  block: {
    description: "All hosts of the cluster",
    attributes: [listOf("hosts", [output("name", "string", ""), ...HOST_OUTPUTS], "Sorted by name")],
    blocks: [],
  },
  read: (_config, { site }) => Promise.resolve({ hosts: byName(site.directory.hosts).map(hostValues) }),
};

function hostOf(reference: string, { site }: View): HostItem {
  const [host, namesake] = site.directory.hosts.filter(({ name, uuid }) =>
    name === reference || uuid === reference
  );
  if (host === undefined) throw new VirtxError("no_such_host", `There is no host "${reference}"`);
  requireNone(namesake ? [{ field: "name", message: "is that of several hosts; use a UUID" }] : []);
  return host;
}

function hostValues(host: HostItem): Values {
  return {
    name: host.name,
    uuid: host.uuid,
    state: hostStateText(host),
    version: host.version,
    memory_mib: host.memorytotal,
    available_memory_mib: host.memoryavailable,
    vms: host.vms,
  };
}
