// SPDX-License-Identifier: GPL-2.0-or-later
import type { View } from "../../../cli/output/printer.ts";
import { problemsIfKnown, withProblems } from "../../../cli/views/object_problems.ts";
import type { BodyOf } from "../../../client/routes.ts";
import type { ManagedNetwork } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { ifUnchanged, reportChange } from "./network_change.ts";
import { sendConfirmingLosses } from "../../../cli/changes/losses.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { INDENT, renderDetails } from "../../../cli/output/details.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { counted } from "../../../cli/output/human.ts";
import { countOf } from "../../../cli/output/units.ts";
import { eitherFlag } from "../../../cli/changes/either_flag.ts";

/** `network create`. */
export async function create(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name"), cluster = await context.cluster();
  const body = {
    ...settings(input),
    driver: input.flag("vlan") || input.flag("uplink") ? "vlan" : input.flag("bridge") ? "bridge" : "overlay",
    vlan: countOf(input.string("vlan"), "--vlan"),
    subnet: orNone(input.string("subnet")),
    subnet6: orNone(input.string("subnet6")),
  };
  const reply = await cluster.send("POST /networks/{name}", { name, body });
  const subnets = subnetsText(await cluster.call("GET /networks/{name}", { name }));
  return reportChange(
    context,
    name,
    `created${subnets && ` with ${subnets}`}; join it with --net ${name}`,
    reply,
  );
}

/** `network update`. */
export async function update(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name"), cluster = await context.cluster();
  const old = await cluster.send("GET /networks/{name}", { name }), body = settings(input, old.body);
  const request = { name, body, ...ifUnchanged(old) };
  const reply = await sendConfirmingLosses(context, name, "PUT /networks/{name}", request);
  return reportChange(context, name, "updated", reply);
}

/** `network delete`. */
export async function remove(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name"), cluster = await context.cluster();
  return reportChange(context, name, "deleted", await cluster.send("DELETE /networks/{name}", { name }));
}

/** `network list`. */
export async function list({ cluster, printer }: Context): Promise<ExitCode> {
  const { items } = await (await cluster()).call("GET /networks");
  const view: View<(typeof items)[number]> = {
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "DRIVER", text: driverText },
      { heading: "UPLINK", text: (network) => uplinksText(network) || "-", spare: 1 },
      { heading: "SUBNETS", text: (network) => subnetsText(network) || "-" },
      { heading: "MTU", text: ({ mtu }) => `${mtu}`, right: true },
    ],
    record: (network) => ({ ...network }),
  };
  const problems = await problemsIfKnown(await cluster());
  await printer.list(withProblems(view, problems, ({ name }) => `networks/${name}`), items);
  return ExitCode.ok;
}

/** `network get`. */
export async function get(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name"), cluster = await context.cluster(), { printer } = context;
  const network = await cluster.call("GET /networks/{name}", { name });
  const { items } = await cluster.call("GET /networks/{name}/addresses", { name });
  await printer.one(
    { name: () => name, record: () => ({ ...network, addresses: items }) },
    network,
    async () => {
      const lines = Object.entries({
        "Name": name,
        "Driver": driverText(network),
        "Uplink": uplinksText(network),
        "Subnets": subnetsText(network),
        "Range": network.range,
        "Gateways": network.gateways.join(", "),
        "DNS": network.dns.join(", "),
        "NAT addresses": network.nat_addresses?.join(", ") ?? "",
        "Reaches": network.reach.join(", "),
        "Routed": network.routed?.join(", ") ?? "",
        "Firewall": network.firewall ?? "",
        "MTU": `${network.mtu}`,
        "Guard": network.guard ? "on" : "off",
        "Users": network.users.join(", "),
        "Forward ports": network.forward_ports?.join(", ") ?? "",
      }).filter(([, text]) => text !== "");
      const table = await printer.table(
        {
          columns: [
            { heading: "VM", text: ({ name }) => name },
            { heading: "MAC", text: ({ mac }) => mac },
            { heading: "ADDRESSES", text: ({ addresses }) => addresses.join(", ") },
          ],
        },
        items,
        INDENT,
      );
      return renderDetails(
        [{ lines }, items.length > 0 ? { heading: "NICs", table } : {}],
        printer.terminal.colours,
      );
    },
  );
  return ExitCode.ok;
}

/** `network check`. */
export async function check({ cluster, printer, options }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const { hosts, findings } = await (await cluster()).call("POST /networks/{name}/check", { name });
  if (findings.length === 0 && isForPeople(options.format)) {
    printer.done({ name }, `${name}: works on ${counted(hosts, "host")}`);
    return ExitCode.ok;
  }
  await printer.list({
    name: ({ from }) => from,
    columns: [
      { heading: "FROM", text: ({ from }) => from },
      { heading: "TO", text: ({ to }) => to || "-" },
      { heading: "PROBLEM", text: ({ message }) => message },
    ],
    record: (finding) => ({ ...finding }),
  }, findings);
  return findings.length === 0 ? ExitCode.ok : ExitCode.refused;
}

function settings(input: Input, old?: ManagedNetwork): BodyOf<"PUT /networks/{name}"> {
  const list = (flag: string): string[] | undefined =>
    input.flag(flag)
      ? input.strings(flag).flatMap((text) => text.split(",")).flatMap((one) => orNone(one.trim()) || [])
      : undefined;
  const flag = eitherFlag(input, "bridge", "uplink") ? "bridge" : "uplink",
    devices = new Map<string, string>();
  for (const text of input.strings(flag).flatMap((text) => text.split(","))) {
    const [, host = "", device] = /^(?:(.*)=)?(.*)$/s.exec(text.trim()) ?? [];
    if (devices.has(host)) {
      throw new VirtxError("invalid", `--${flag} names two devices for ${host || "all hosts"}`);
    }
    devices.set(host, orNone(device) ?? "");
  }
  const { "": uplink, ...uplinks } = Object.fromEntries(devices);
  return {
    uplink,
    uplinks: { ...old?.uplinks, ...uplinks },
    mtu: countOf(input.string("mtu"), "--mtu"),
    range: orNone(input.string("range")),
    gateways: list("gateway"),
    dns: list("dns"),
    nat: eitherFlag(input, "nat", "no-nat"),
    nat_addresses: list("nat-address"),
    reach: list("reach"),
    guard: eitherFlag(input, "guard", "no-guard"),
    users: list("user"),
    firewall: orNone(input.string("firewall")),
    routed: list("routed"),
    forward_ports: list("forward-ports"),
  };
}

function orNone(text: string | undefined): string | undefined {
  return text === "none" ? "" : text;
}

function driverText({ driver, vlan, nat }: ManagedNetwork): string {
  return driver + (vlan ? ` ${vlan}` : nat ? " with NAT" : "");
}

function subnetsText({ subnet, subnet6 }: ManagedNetwork): string {
  return [subnet, subnet6].filter(Boolean).join(", ");
}

function uplinksText({ uplink, uplinks }: ManagedNetwork): string {
  const exceptions = Object.entries(uplinks).map(([host, device]) => `${host}=${device || "none"}`);
  return [uplink, ...exceptions].filter(Boolean).join(", ");
}
