// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { renderDetails } from "../../../cli/output/details.ts";
import { Subnet } from "../../../model/definition/subnet.ts";
import { listed } from "../../../std/listed.ts";
import { deleteNamed, editedList, ifUnchanged, reportChange } from "./network_change.ts";

/** `firewall address-set create`. */
export async function create(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const body = { addresses: input.words("address") };
  return reportChange(
    context,
    name,
    "created",
    await (await context.cluster()).send("POST /address-sets/{name}", { name, body }),
  );
}

/** `firewall address-set update`. */
export async function update(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const cluster = await context.cluster();
  const old = await cluster.send("GET /address-sets/{name}", { name });
  const addresses = editedList(input, "address", old.body.addresses, {
    parse: String,
    keyOf: (text) => Subnet.parse(text)?.isExact ? `${new Subnet(text)}` : text,
    lacking: (quoted) => `the set has no ${quoted}`,
  });
  const reply = await cluster.send("PUT /address-sets/{name}", {
    name,
    body: { addresses },
    ...ifUnchanged(old),
  });
  return reportChange(context, name, "updated", reply);
}

/** `firewall address-set delete`. */
export function remove(context: Context, input: Input): Promise<ExitCode> {
  return deleteNamed(context, input, "DELETE /address-sets/{name}");
}

/** `firewall address-set list`. */
export async function list({ cluster, printer }: Context): Promise<ExitCode> {
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "ADDRESSES", text: ({ addresses }) => listed(addresses) || "-" },
    ],
    record: (set) => ({ ...set }),
  }, (await (await cluster()).call("GET /address-sets")).items);
  return ExitCode.ok;
}

/** `firewall address-set get`. */
export async function get({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const set = await (await cluster()).call("GET /address-sets/{name}", { name });
  const [first = "", ...more] = set.addresses;
  const lines = [
    ["Name", name],
    ["Addresses", first],
    ...more.map((address) => ["", address] as const),
  ] as const;
  await printer.one(
    { name: () => name, record: () => ({ ...set }) },
    set,
    () => renderDetails([{ lines }], printer.terminal.colours),
  );
  return ExitCode.ok;
}
