// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../../client/routes.ts";
import { given } from "../../../std/given.ts";
import { type Fields, isAwaited, type Kind, requireNone, type Site } from "../../../cli/apply/kind.ts";
import { clusterObject, type ObjectApi } from "../../../cli/apply/objects.ts";
import { inListsOf, readRules } from "./apply_rules.ts";
import type { Positioned } from "../../../std/inserted.ts";
import { checkState, tagsKept } from "./apply_checks.ts";
import { namedVms, uuidOfVm } from "../../../cli/apply/vm_names.ts";

/** Objects may name each other, so no order suits the server's check. apply_references.ts checks them. */
const DEFERRING = { defer_references: true } as const;

const NETWORK: Partial<ObjectApi> = {
  write: (name, body, site) =>
    requestFor("PUT /networks/{name}", {
      name,
      body,
      query: { ...DEFERRING, replaces: site.replaced?.name },
    }),
  complete: ({ driver = "overlay", ...fields }, _, { mtu, subnet, subnet6 } = {}) => ({
    driver,
    nat: driver === "overlay",
    guard: true,
    ...given({ mtu, subnet, subnet6 }), // what the cluster has chosen
    ...fields,
  }),
};

const FIREWALL: Partial<ObjectApi> = {
  write: (name, body) => requestFor("PUT /firewalls/{name}", { name, body, query: DEFERRING }),
  remove: (name) => requestFor("DELETE /firewalls/{name}", { name, query: DEFERRING }),
  complete(fields, _site, now): Fields {
    const rules = readRules(fields).map(({ rule }) => rule);
    const isDescribed = [rules, now?.rules, now?.deny].flat().some((rule) => Object(rule).description);
    // The API keeps a description that a request leaves out.
    const sent = rules.map(({ description = "", ...rule }): Fields =>
      isDescribed ? { ...rule, description } : rule
    );
    const deny = sent.filter(isDenying);
    return {
      ...given({ tags: fields.tags }),
      rules: sent.filter((rule) => !isDenying(rule)),
      ...deny.length > 0 && { deny },
    };
  },
  shown: ({ rules, deny = [], ...fields }) => ({
    ...fields,
    rules: shownRules(rules),
    deny: shownRules(deny),
  }),
  inFile: (field, written) =>
    field.replace(
      /^(rules|deny)\[(\d+)\]/,
      (same, list, at) =>
        readRules(written).filter(({ rule }) => isDenying(rule) === (list === "deny"))[Number(at)]?.field ??
          same,
    ),
  // A group cannot be deleted while it has the tag of a VM, even if another group has taken that over.
  release(name, now, site) {
    const kept = tagsKept(site);
    const had = [now.tags ?? []].flat().map(String);
    const tags = had.filter((tag) => !kept.has(tag));
    return tags.length < had.length
      ? requestFor("PUT /firewalls/{name}", { name, body: { tags } })
      : undefined;
  },
};

const FORWARD: Partial<ObjectApi> = {
  list: async (site) =>
    (await site.cluster.call("GET /port-forwards")).items.map((one) => ({
      ...one,
      vm: vmName(one.vm, site),
    })),
  async complete({ ports, vm, ...fields }, site, now): Promise<Fields> {
    requireNone(
      Object.entries({ network: fields.network, ports, vm }).flatMap(([field, value]) =>
        value === undefined ? [{ field, message: "is required" }] : []
      ),
    );
    const target = vmName(await vmUuid(String(vm), site), site);
    // The cluster records the NIC by itself. That stays, unless the VM's file no longer has it.
    const nets = site.planned.get(`vm/${target}`)?.vm?.def?.nets;
    const keepsNic = now?.vm === target && now.network === fields.network &&
      (nets?.some(({ mac }) => mac === now.mac) ?? true);
    return {
      protocol: "tcp",
      ...now?.mac !== undefined && { mac: keepsNic ? now.mac : undefined },
      ...fields,
      ports: String(ports),
      vm: target,
    };
  },
  // Without fields, because the dry run needs both, and can do without the objects.
  needs: ({ network, vm }) => [{ id: `network/${network}`, field: "" }, { id: `vm/${vm}`, field: "" }],
  async write(name, fields, site) {
    const isEarly = [`network/${fields.network}`, `vm/${fields.vm}`].some((id) => isAwaited(site, id)) ||
      fields.mac !== undefined && site.planned.get(`vm/${fields.vm}`)?.action === "update";
    const body = { ...Object(fields), vm: await vmUuid(String(fields.vm), site) };
    return requestFor("PUT /port-forwards/{name}", {
      name,
      body,
      query: { defer_references: isEarly, replaces: site.replaced?.name },
    });
  },
};

async function vmUuid(name: string, site: Site): Promise<string> {
  const uuid = await uuidOfVm(name, site);
  requireNone(uuid ? [] : [{ field: "vm", message: `must be a VM, and "${name}" is none` }]);
  return uuid;
}

/** Its name if that is unique, and else its UUID. */
function vmName(uuid: string, site: Site): string {
  const vms = namedVms(site);
  const { name = uuid } = vms.find((vm) => vm.uuid === uuid) ?? {};
  return vms.some((vm) => vm.name === name && vm.uuid !== uuid) ? uuid : name;
}

function isDenying(rule: Fields): boolean {
  return "action" in rule;
}

function shownRules(rules: unknown): readonly Fields[] {
  return [rules].flat().map((rule) =>
    given({ ...Object(rule), description: Object(rule).description || undefined })
  );
}

export const KINDS: readonly Positioned<Kind>[] = [
  { ...clusterObject("network", "/networks", NETWORK), checkState, before: "preset" },
  { ...clusterObject("address-set", "/address-sets"), before: "preset" },
  { ...clusterObject("firewall", "/firewalls", FIREWALL), reshape: inListsOf, before: "preset" },
  clusterObject("port-forward", "/port-forwards", FORWARD),
];
