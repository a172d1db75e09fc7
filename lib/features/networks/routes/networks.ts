// SPDX-License-Identifier: GPL-2.0-or-later
import { ETAG, tagged } from "../../../api/pipeline/object_change.ts";
import type { Protection } from "../../../api/pipeline/object_losses.ts";
import { respondJson } from "../../../http/respond.ts";
import { type Effect, widening } from "../../../model/effect.ts";
import { allWarnings } from "../../../model/message.ts";
import { bridgeOf } from "../../../model/network.ts";
import { NetworkName } from "../../../wire/nics.ts";
import { byName } from "../../../std/by_name.ts";
import { flag, int32, text, Uuid } from "../../../wire/fields.ts";
import {
  DenyRuleSchema,
  DescribedRuleSchema,
  type Firewall,
  FirewallSchema,
  GroupName,
  type Network,
  NetworkSchema,
  NetworkSettingsSchema,
  NetworkStepSchema,
  RULES_MAX,
  RuleSchema,
} from "../schema/networks.ts";
import * as z from "../../../wire/zod.ts";
import type { Rule } from "../model/rules.ts";
import { FIREWALLS, NETWORKS } from "../server/objects.ts";
import { Deferring, type NetworkRoutes, READING, Replacing, STEP_PATH, valid } from "./common.ts";
import type { NetworkGrants } from "../../../api/pipeline/network_grants.ts";

const Shown = NetworkSchema.extend({ bridge: text("A NIC joins the network as a NIC on this bridge") })
  .openapi("ManagedNetwork");
const HiddenRule = RuleSchema.omit({ remote: true }).extend({
  action: DenyRuleSchema.shape.action.optional(),
});
const Group = FirewallSchema.extend({
  hidden_rules: z.array(HiddenRule).optional().describe(
    "For a private scope, the rules whose peer belongs to another team, without that peer. They are in force, " +
      "but not in rules or deny. One without an action allows",
  ),
}).openapi("FirewallGroup");
const Holders = z.object({
  items: z.array(
    z.object({
      vm: Uuid,
      name: text("The VM's name"),
      mac: z.string(),
      addresses: z.array(z.string()),
      extra: flag("Whether the NIC has these beside its first addresses").optional(),
    }),
  ),
}).openapi("NetworkAddresses");
const Users = z.object({
  items: z.array(z.object({
    vm: Uuid,
    name: text("The VM's name"),
    named: flag("Whether one of its NICs names the network or group"),
    tags: z.array(z.string()).describe("The group's tags that the VM has"),
  })),
}).openapi("NetworkUsers");
const Checked = z.object({
  hosts: int32("How many hosts have the network"),
  findings: z.array(z.object({
    from: text("The name of a host"),
    to: text("The host that its frames do not reach; empty if it could not take part"),
    cause: z.enum(["host", "blocked", "vlan", "link", "mtu"]),
    message: z.string(),
  })),
}).openapi("NetworkCheck");

const NetworkOptions = NetworkSettingsSchema.partial().strict().openapi("NetworkOptions");
const hasValidPorts = ({ protocol, ports }: Rule): boolean =>
  !ports || ports.length > 0 && (protocol === "tcp" || protocol === "udp");
const INVALID_PORTS = { path: ["ports"], error: "must not be empty, and need the protocol tcp or udp" };
/** Strict, because a misspelt key would allow more. */
const GroupOptions = z.strictObject({
  rules: z.array(DescribedRuleSchema.strict().refine(hasValidPorts, INVALID_PORTS)).max(RULES_MAX),
  deny: z.array(DenyRuleSchema.strict().refine(hasValidPorts, INVALID_PORTS)).max(RULES_MAX),
  tags: FirewallSchema.shape.tags,
})
  .partial().openapi("FirewallOptions");

/** A user of a network without a prefix is a token or an account. */
function newUsers(before: unknown, after: unknown): readonly Effect[] {
  const had = (before as Network | undefined)?.users ?? [];
  const { name = "", users = [] } = after as Network | undefined ?? {};
  return users.filter((user) => !had.includes(user))
    .map((user) => widening(/^(team|group):/.test(user) ? user : `user:${user}`, "network", name));
}

/** Another group takes the place of the former. Even one that is missing does, since it closes the NICs. */
const NETWORK_GROUP: Protection<Network> = {
  noun: "network",
  baseline: (before, after) => before.firewall && !after.firewall ? before : undefined,
};

const GROUP_TAGS: Protection<Pick<Firewall, "tags">> = {
  noun: "firewall group",
  baseline: (before, after) => before.tags.some((tag) => !after.tags.includes(tag)) ? before : undefined,
};

/** Operations on managed networks and firewall groups. Any host answers. */
export function addNetworkOperations(routes: NetworkRoutes, grants: NetworkGrants): void {
  const { endpoints, stored, administer, o: { networks } } = routes;
  const shown = (network: Network): object => ({ ...network, bridge: bridgeOf(network.name) });

  endpoints.add({
    ...READING,
    id: "NetworkList",
    path: "/networks",
    summary: "List the managed networks",
    answers: { 200: { description: "Sorted by name", schema: z.object({ items: z.array(Shown) }) } },
  }, async () => {
    const all = await stored(() => networks.objects.networks.all());
    return respondJson(200, { items: [...all.values()].sort(byName).map(shown) });
  });

  endpoints.add({
    ...READING,
    id: "NetworkGet",
    path: "/networks/{name}",
    summary: "Get a managed network",
    answers: { 200: { description: "The network", schema: Shown, headers: ETAG } },
  }, async ({ name }) => {
    const network = await administer((all) => all.network(name));
    return tagged(network, shown(network));
  });

  endpoints.add(
    {
      ...READING,
      id: "NetworkAddresses",
      path: "/networks/{name}/addresses",
      summary: "List the assigned addresses of a network",
      answers: { 200: { description: "Sorted by address", schema: Holders } },
    },
    async ({ name }) =>
      respondJson(200, {
        items: await administer(async (all) => await all.holders(await all.network(name))),
      }),
  );

  endpoints.add({
    ...READING,
    id: "NetworkCheck",
    access: "admin",
    method: "post",
    path: "/networks/{name}/check",
    summary: "Send test frames between the hosts of a network",
    description: "No VM is placed on a host that reaches no other, until it passes a later check.",
    answers: { 200: { description: "Up to 2,000 findings; none if it works", schema: Checked } },
    dryRun: ({ name }) => administer((all) => all.network(name)),
  }, async ({ name }) => respondJson(200, await administer((all) => all.check(name))));

  endpoints.add({
    ...READING,
    id: "FirewallList",
    path: "/firewalls",
    summary: "List the firewall groups",
    answers: { 200: { description: "Sorted by name", schema: z.object({ items: z.array(Group) }) } },
  }, async () => {
    const all = await stored(() => networks.objects.firewalls.all());
    return respondJson(200, { items: [...all.values()].sort(byName) });
  });

  endpoints.add({
    ...READING,
    id: "FirewallGet",
    path: "/firewalls/{name}",
    summary: "Get a firewall group",
    answers: { 200: { description: "The group", schema: Group, headers: ETAG } },
  }, async ({ name }) => {
    const found = await administer((all) => all.storedFirewall(name));
    return tagged(found.stored, found.group);
  });

  const using = { ...READING, answers: { 200: { description: "Sorted by name", schema: Users } } };
  endpoints.add({
    ...using,
    id: "NetworkUsers",
    path: "/networks/{name}/vms",
    summary: "List the VMs that use a network",
  }, async ({ name }) => {
    const items = await administer(async (all) =>
      await all.users(`network ${(await all.network(name)).name}`)
    );
    return respondJson(200, { items });
  });

  endpoints.add({
    ...using,
    id: "FirewallUsers",
    path: "/firewalls/{name}/vms",
    summary: "List the VMs that use a firewall group",
  }, async ({ name }) => {
    const items = await administer(async (all) =>
      await all.users(`firewall ${name}`, (await all.firewall(name)).tags)
    );
    return respondJson(200, { items });
  });

  for (
    const [method, id, rest] of [
      ["post", "Create", ""],
      ["put", "Set", ", or change the given fields"],
    ] as const
  ) {
    routes.addChange({
      id: `Network${id}`,
      kind: { ...NETWORKS, widenings: newUsers },
      protection: method === "put" ? NETWORK_GROUP : undefined,
      method,
      path: "/networks/{name}",
      summary: `Create a managed network${rest}`,
      query: Replacing,
      body: { schema: NetworkOptions, example: { subnet: "10.77.0.0/24" } },
    }, async (all, { name, body }, how) =>
      allWarnings([
        await all.setNetwork(valid(NetworkName, name), body, how),
        how.defersReferences ? undefined : grants.missingTeams(body.users),
      ]));
    routes.addChange({
      id: `Firewall${id}`,
      kind: FIREWALLS,
      protection: method === "put" ? GROUP_TAGS : undefined,
      method,
      path: "/firewalls/{name}",
      summary: `Create a firewall group${rest}`,
      query: Deferring,
      body: {
        schema: GroupOptions,
        example: { rules: [{ direction: "in", protocol: "tcp", ports: ["22"] }] },
      },
    }, (all, { name, body }, how) => all.setFirewall(valid(GroupName, name), body, how));
  }
  routes.addChange(
    {
      id: "NetworkDelete",
      method: "delete",
      path: "/networks/{name}",
      summary: "Delete an unused network",
      kind: NETWORKS,
    },
    (all, { name }, how) => {
      grants.requireUngranted("networks", name);
      return all.deleteNetwork(name, how);
    },
  );
  routes.addChange(
    {
      id: "FirewallDelete",
      kind: FIREWALLS,
      method: "delete",
      path: "/firewalls/{name}",
      summary: "Delete an unused firewall group",
      query: Deferring,
    },
    (all, { name }, how) => {
      grants.requireUngranted("firewalls", name);
      return all.deleteFirewall(name, how);
    },
  );

  endpoints.add(
    {
      id: "NetworkStep",
      access: "peer",
      method: "post",
      path: STEP_PATH,
      tag: "Between hosts",
      summary: "Report devices or rules, apply the networks, or take part in a check",
      readsOnly: true,
      body: { schema: NetworkStepSchema, example: { step: "facts" } },
      answers: { 200: { description: "Depends on the step", schema: z.record(z.string(), z.unknown()) } },
      failures: READING.failures,
    },
    async ({ body }) => respondJson(200, await stored(async () => await (await networks.host()).step(body))),
  );
}
