// SPDX-License-Identifier: GPL-2.0-or-later
import { readPassword } from "../../../cli/changes/password_input.ts";
import { confirm } from "../../../cli/changes/prompt.ts";
import { parseSelector } from "../../../cli/changes/selector.ts";
import { storedSelector } from "../../../cli/changes/stored_selector.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { instant, instantOrNull } from "../../../cli/output/human.ts";
import { daysOf, formatSize, sizeOf } from "../../../cli/output/units.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { findPool, poolsIfKnown } from "../../../client/pools.ts";
import type { BodyOf } from "../../../client/routes.ts";
import { VirtxError } from "../../../model/error.ts";
import { selectionText } from "../client/replicas.ts";
import { formatBitrate, parseBitrate } from "../model/bitrate.ts";

/** `remote invite`. */
export async function invite(
  { cluster: connect, printer, err, options }: Context,
  input: Input,
): Promise<ExitCode> {
  const name = input.required("name");
  const cluster = await connect();
  const body = { ...await settingsOf(cluster, input), address: input.string("address") };
  const { token, address, expires } = await cluster.call("POST /remotes/{name}/invitation", { name, body });
  const { host } = Object((await cluster.call("GET /objects/remotes/{name}", { name })).spec);
  const own = (await cluster.hosts()).find(({ uuid }) => uuid === host)?.name ?? "site";
  const command = `virtx remote add ${own} ${token} ${address}`;
  if (isForPeople(options.format) && !options.quiet) {
    err.line(`Run this in the other cluster within an hour. "${own}" is what it will call this one:\n`);
  }
  const record = { name, command, token, address, expires: instant(expires) };
  await printer.one({ name: () => token, record: () => record }, record, () => `${command}\n`);
  return ExitCode.ok;
}

/** `remote add`. */
export async function add(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const cluster = await context.cluster();
  const body = {
    ...await settingsOf(cluster, input),
    token: input.required("token"),
    address: input.required("address"),
    ownaddress: input.string("own-address"),
  };
  await cluster.call("POST /remotes/{name}", { name, body });
  context.printer.done({ name }, `${name}: added; virtx vm replicate VM --to ${name} replicates a VM there`);
  return ExitCode.ok;
}

/** `remote list`. */
export async function list({ cluster: connect, printer }: Context): Promise<ExitCode> {
  const cluster = await connect();
  const [{ items }, hosts] = await Promise.all([cluster.call("GET /remotes"), cluster.hosts()]);
  const hostName = (uuid: string): string => hosts.find((host) => host.uuid === uuid)?.name ?? uuid;
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "STATE", text: ({ state, downuntil }) => downuntil ? "confirmed down" : state },
      { heading: "ADDRESS", text: ({ address }) => address },
      { heading: "SENDING", text: ({ sending }) => String(sending), right: true },
      { heading: "RECEIVING", text: ({ receiving }) => String(receiving), right: true },
      {
        heading: "SELECTORS",
        text: ({ selections }) => selections.map((one) => selectionText(one, hostName)).join("; "),
        minWidth: 10,
        wraps: true,
      },
      { heading: "QUOTA", text: ({ quota }) => quota ? formatSize(quota) : "", right: true, spare: 1 },
      { heading: "HOST", text: ({ host }) => hostName(host), spare: 2 },
      { heading: "POOL", text: ({ pool }) => pool, wide: true },
      {
        heading: "FENCED",
        text: ({ hosts }) => hosts.filter(({ fenced }) => fenced).map(({ name }) => name).join(", "),
        wide: true,
      },
      { heading: "ERROR", text: ({ error }) => error, minWidth: 10, wraps: true },
      {
        heading: "BANDWIDTH",
        text: ({ bitrate }) => bitrate ? formatBitrate(bitrate) : "",
        wide: true,
      },
      { heading: "SHARE", text: ({ share = "" }) => share, wide: true },
      {
        heading: "TRASH",
        text: ({ trashdays }) => trashdays ? `${trashdays}d` : "",
        wide: true,
      },
    ],
    record: (remote) => ({
      ...remote,
      host: hostName(remote.host),
      share: remote.share ?? null,
      peershare: remote.peershare ?? null,
      acceptsmemory: remote.acceptsmemory ?? false,
      trashdays: remote.trashdays ?? 0,
      peertrashdays: remote.peertrashdays ?? null,
      downuntil: instantOrNull(remote.downuntil),
    }),
  }, items);
  return ExitCode.ok;
}

/** `remote update`. */
export async function update(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const cluster = await context.cluster();
  const removed = input.string("remove-selector");
  const hosts = removed === undefined ? [] : await cluster.hosts();
  // A selector may name a host that has left the cluster, by its UUID.
  const hostOf = (ref: string): string => hosts.find((host) => host.name === ref)?.uuid ?? ref;
  const body = {
    ...await settingsOf(cluster, input),
    address: input.string("address"),
    share: input.string("share") as BodyOf<"PUT /remotes/{name}">["share"],
    deselect: removed === undefined
      ? undefined
      : storedSelector(parseSelector(removed, hostOf, "--remove-selector")),
  };
  await cluster.call("PUT /remotes/{name}", { name, body });
  context.printer.done({ name }, `${name}: updated`);
  return ExitCode.ok;
}

/** `remote fence`. */
export async function fence(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const address = input.required("address").replace(/^none$/, "");
  const user = input.string("user");
  if (address !== "" && user === undefined) throw new VirtxError("invalid", "A fence device needs --user");
  const body = {
    address,
    user,
    host: input.string("host"),
    system: input.string("system"),
    fingerprint: input.string("fingerprint"),
    password: address === "" ? undefined : await readPassword(context, input.string("file")),
  };
  await (await context.cluster()).call("PUT /remotes/{name}/fence-device", { name, body });
  context.printer.done({ name }, `${name}: fence device ${address === "" ? "removed" : "set"}`);
  return ExitCode.ok;
}

/** `remote confirm-down`. */
export async function confirmDown(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const question =
    `A VM whose replica was promoted at "${name}" would run twice. Are you sure that none was?`;
  if (!await confirm(context, question, input.flag("yes"))) {
    throw new VirtxError("cancelled", "Nothing was changed");
  }
  await (await context.cluster()).call("POST /remotes/{name}/confirm-down", { name });
  context.printer.done({ name }, `${name}: for an hour, VMs start without its answer`);
  return ExitCode.ok;
}

/** `remote delete`. */
export async function remove({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const query = { force: input.flag("force") };
  await (await cluster()).call("DELETE /remotes/{name}", { name, query });
  printer.done({ name }, `${name}: deleted`);
  return ExitCode.ok;
}

async function settingsOf(cluster: Cluster, input: Input): Promise<BodyOf<"PUT /remotes/{name}">> {
  const pool = input.string("pool");
  const ref = input.string("host");
  const bandwidth = input.string("bandwidth");
  const host = ref && (await cluster.findHost(ref)).uuid;
  return {
    quota: sizeOf(input.string("quota"), "--quota"),
    bitrate: bandwidth === undefined ? undefined : parseBitrate(bandwidth),
    trashdays: daysOf(input.string("trash"), "--trash"),
    acceptsmemory: input.flag("accept-memory") ? input.string("accept-memory") === "yes" : undefined,
    pool: pool && (await findPool(cluster, pool, await poolsIfKnown(cluster, undefined, host))).name,
    host,
  };
}
