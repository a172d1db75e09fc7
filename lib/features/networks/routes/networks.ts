// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { invalidRequest } from "../../../http/body.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { addWarning } from "../../../http/warning.ts";
import { orRefusal, VirtxError } from "../../../model/error.ts";
import { bridgeOf } from "../../../model/network.ts";
import { NetworkName } from "../../../wire/nics.ts";
import type { Administration, AskHosts, Change } from "../server/administration.ts";
import type { Networks } from "../server/networks.ts";
import { tagOf } from "../../../registry/cluster_objects.ts";
import { byName } from "../../../std/by_name.ts";
import { flag, int32, text, Uuid } from "../../../wire/fields.ts";
import {
  DescribedRuleSchema,
  FirewallSchema,
  GroupName,
  type Network,
  NetworkSchema,
  NetworkSettingsSchema,
  NetworkStepSchema,
} from "../schema/networks.ts";
import * as z from "../../../wire/zod.ts";
import { askHosts } from "../../../api/pipeline/ask_hosts.ts";
import type { Endpoints } from "../../../api/pipeline/endpoints.ts";
import type { Forwarder } from "../../../api/pipeline/forwarder.ts";
import { entityTag, readIfMatch } from "../../../api/pipeline/if_match.ts";
import type { Input, Operation } from "../../../api/pipeline/operation.ts";

const STEP_PATH = "/cluster/networks";
/** The first network starts a service on each host. */
const STEP_MS = 20_000;

const Shown = NetworkSchema.extend({ bridge: text("A NIC joins the network as a NIC on this bridge") })
  .openapi("ManagedNetwork");
const Group = FirewallSchema.openapi("FirewallGroup");
const Holders = z.object({
  items: z.array(
    z.object({ vm: Uuid, name: text("The VM's name"), mac: z.string(), addresses: z.array(z.string()) }),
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
/** Strict, because a misspelt key would allow more. */
const NewRule = DescribedRuleSchema.strict().refine(
  ({ protocol, ports }) => !ports || ports.length > 0 && (protocol === "tcp" || protocol === "udp"),
  { path: ["ports"], message: "must not be empty, and need the protocol tcp or udp" },
);
const GroupOptions = z.strictObject({ rules: z.array(NewRule).max(500), tags: FirewallSchema.shape.tags })
  .partial().openapi("FirewallOptions");

interface NetworkRoutesOptions {
  readonly networks: Networks;
  readonly inventory: Inventory;
  readonly hostUuid: string;
  readonly forwarder: Forwarder;
}

/** Operations on managed networks and firewall groups. Any host answers. */
export function addNetworkOperations(endpoints: Endpoints, o: NetworkRoutesOptions): void {
  const { networks } = o, failures = ["not_found", "conflict", "storage", "unavailable", "timeout"] as const;
  const reading = { tag: "Networks", access: "viewer", method: "get", failures } as const;
  const stored = <T>(work: () => Promise<T>): Promise<T> => endpoints.onStorage("reach the networks", work);
  const administer = <T>(work: (all: Administration) => Promise<T>): Promise<T> =>
    stored(() => networks.administration(asking(o)).then(work));
  const shown = (network: Network): object => ({ ...network, bridge: bridgeOf(network.name) });
  const tagged = (spec: object, body: object): Response => {
    const response = respondJson(200, body);
    response.headers.set("etag", entityTag(tagOf(spec)));
    return response;
  };
  const headers = { ETag: "For If-Match" };

  function addChange<Body extends z.ZodType>(
    operation: Pick<Operation<z.ZodObject, Body>, "id" | "method" | "path" | "summary" | "body">,
    work: (all: Administration, input: Input<z.ZodObject, Body>, how: Change) => Promise<string | undefined>,
  ): void {
    const change = (input: Input<z.ZodObject, Body>, isDryRun: boolean): Promise<string | undefined> => {
      const precondition = readIfMatch(input.request.headers), mustBeNew = operation.method === "post";
      return administer((all) => work(all, input, { isDryRun, precondition, mustBeNew }));
    };
    endpoints.add({
      ...operation,
      tag: "Networks",
      access: "admin",
      headers: {
        "If-Match": { description: "The ETag that was read. A mismatch answers 412", example: "*" },
      },
      answers: {
        204: { description: "Done", headers: { Warning: "The hosts where it is not in force yet" } },
      },
      failures: [...failures, "duplicate", "stale"],
      dryRun: (input) => change(input, true),
    }, async (input) => addWarning(respondEmpty(204), await change(input, false)));
  }

  endpoints.add({
    ...reading,
    id: "NetworkList",
    path: "/networks",
    summary: "List the managed networks",
    answers: { 200: { description: "Sorted by name", schema: z.object({ items: z.array(Shown) }) } },
  }, async () => {
    const all = await stored(() => networks.objects.networks.all());
    return respondJson(200, { items: [...all.values()].sort(byName).map(shown) });
  });

  endpoints.add({
    ...reading,
    id: "NetworkGet",
    path: "/networks/{name}",
    summary: "Get a managed network",
    answers: { 200: { description: "The network", schema: Shown, headers } },
  }, async ({ name }) => {
    const network = await administer((all) => all.network(name));
    return tagged(network, shown(network));
  });

  endpoints.add(
    {
      ...reading,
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
    ...reading,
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
    ...reading,
    id: "FirewallList",
    path: "/firewalls",
    summary: "List the firewall groups",
    answers: { 200: { description: "Sorted by name", schema: z.object({ items: z.array(Group) }) } },
  }, async () => {
    const all = await stored(() => networks.objects.firewalls.all());
    return respondJson(200, { items: [...all.values()].sort(byName) });
  });

  endpoints.add({
    ...reading,
    id: "FirewallGet",
    path: "/firewalls/{name}",
    summary: "Get a firewall group",
    answers: { 200: { description: "The group", schema: Group, headers } },
  }, async ({ name }) => {
    const group = await administer((all) => all.firewall(name));
    return tagged(group, group);
  });

  const using = { ...reading, answers: { 200: { description: "Sorted by name", schema: Users } } };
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
    const [method, id, rest] of [["post", "Create", ""], [
      "put",
      "Set",
      ", or change the given fields",
    ]] as const
  ) {
    addChange({
      id: `Network${id}`,
      method,
      path: "/networks/{name}",
      summary: `Create a managed network${rest}`,
      body: { schema: NetworkOptions, example: { subnet: "10.77.0.0/24" } },
    }, (all, { name, body }, how) => all.setNetwork(valid(NetworkName, name), body, how));
    addChange({
      id: `Firewall${id}`,
      method,
      path: "/firewalls/{name}",
      summary: `Create a firewall group${rest}`,
      body: {
        schema: GroupOptions,
        example: { rules: [{ direction: "in", protocol: "tcp", ports: ["22"] }] },
      },
    }, (all, { name, body }, how) => all.setFirewall(valid(GroupName, name), body, how));
  }
  addChange(
    { id: "NetworkDelete", method: "delete", path: "/networks/{name}", summary: "Delete an unused network" },
    (all, { name }, how) => all.deleteNetwork(name, how),
  );
  addChange(
    {
      id: "FirewallDelete",
      method: "delete",
      path: "/firewalls/{name}",
      summary: "Delete an unused firewall group",
    },
    (all, { name }, how) => all.deleteFirewall(name, how),
  );

  endpoints.add(
    {
      id: "NetworkStep",
      access: "peer",
      method: "post",
      path: STEP_PATH,
      tag: "Between hosts",
      summary: "Report devices, apply the networks, or take part in a check",
      readsOnly: true,
      body: { schema: NetworkStepSchema, example: { step: "facts" } },
      answers: { 200: { description: "Depends on the step", schema: z.record(z.string(), z.unknown()) } },
      failures,
    },
    async ({ body }) => respondJson(200, await stored(async () => await (await networks.host()).step(body))),
  );
}

function valid(schema: z.ZodString, name: string): string {
  for (const { message } of schema.safeParse(name).error?.issues ?? []) {
    throw invalidRequest([{ field: "name", message }]);
  }
  return name;
}

function asking({ networks, inventory, hostUuid, forwarder }: NetworkRoutesOptions): AskHosts {
  return async (step, schema, hosts = Array.from(inventory.hosts(), ({ uuid }) => uuid)) => {
    const answers = new Map<string, z.output<typeof schema>>();
    const take = (answer: unknown, host: string): void => {
      const { success, data } = schema.safeParse(answer);
      if (!success) throw new VirtxError("unreachable", "its answer is invalid");
      answers.set(host, data);
    };
    const here = async (): Promise<void> => take(await (await networks.host()).step(step), hostUuid);
    const [own, missing] = await Promise.all([
      hosts.includes(hostUuid) && orRefusal(here()),
      askHosts(hosts.flatMap((host) => host !== hostUuid && inventory.host(host) || []), {
        forwarder,
        take,
        path: () => STEP_PATH,
        body: JSON.stringify(step),
        timeoutMs: STEP_MS,
        concurrency: 64,
        signal: new AbortController().signal, // a change spreads even if its client has gone
      }),
    ]);
    const failures = new Map(missing.map(({ host, reason }) => [host, reason]));
    return { answers, failures: own ? failures.set(hostUuid, own.message) : failures };
  };
}
