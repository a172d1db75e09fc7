// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../../client/routes.ts";
import { VirtxError } from "../../../model/error.ts";
import { given } from "../../../std/given.ts";
import type { Fields, Kind, Site } from "../../../cli/apply/kind.ts";
import { clusterObject, type ObjectApi } from "../../../cli/apply/objects.ts";
import { readRules } from "./apply_rules.ts";
import type { Positioned } from "../../../std/inserted.ts";
import { checkState, tagsKept } from "./apply_checks.ts";

const NETWORK: Partial<ObjectApi> = {
  complete: ({ driver = "overlay", ...fields }, _, { mtu, subnet, subnet6 } = {}) => ({
    driver,
    nat: driver === "overlay",
    guard: true,
    ...given({ mtu, subnet, subnet6 }), // what the cluster has chosen
    ...fields,
  }),
};

const FIREWALL: Partial<ObjectApi> = {
  async complete(fields, site, now): Promise<Fields> {
    const rules = readRules(fields).map(({ rule }) => rule);
    const isDescribed = [rules, now?.rules].flat().some((rule) => Object(rule).description);
    const described = isDescribed && await storesDescriptions(site);
    if (isDescribed && !described) {
      site.warn("the host is too old to store the descriptions of firewall rules");
    }
    return {
      ...given({ tags: fields.tags }),
      // The API keeps a description that a request leaves out.
      rules: rules.map(({ description = "", ...rule }) => described ? { ...rule, description } : rule),
    };
  },
  shown: ({ rules, ...fields }) => ({
    ...fields,
    rules: [rules].flat().map((rule) =>
      given({ ...Object(rule), description: Object(rule).description || undefined })
    ),
  }),
  inFile: (field, written) =>
    field.replace(/^rules\[(\d+)\]/, (same, at) => readRules(written)[Number(at)]?.field ?? same),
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

/** Older hosts refuse the field. */
async function storesDescriptions({ cluster }: Site): Promise<boolean> {
  const rules = [{ direction: "in", protocol: "any", description: "" }];
  try {
    await cluster.dryRun(requestFor("PUT /firewalls/{name}", { name: "probe", body: { rules } }));
    return true;
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    return error.kind !== "invalid";
  }
}

export const KINDS: readonly Positioned<Kind>[] = [
  { ...clusterObject("network", "/networks", NETWORK), checkState, before: "preset" },
  { ...clusterObject("firewall", "/firewalls", FIREWALL), before: "preset" },
];
