// SPDX-License-Identifier: GPL-2.0-or-later
import { changeEach } from "../../../cli/changes/bulk.ts";
import { pathOfPool } from "../../../cli/changes/disk_pools.ts";
import { eitherFlag } from "../../../cli/changes/either_flag.ts";
import { confirm } from "../../../cli/changes/prompt.ts";
import { requireChange } from "../../../cli/changes/require_change.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { amount, counted, instant, instantOrNull, nameList } from "../../../cli/output/human.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { parseDuration, sizeOf } from "../../../cli/output/units.ts";
import { readAs } from "../../../client/read.ts";
import { exactMatch } from "../../../client/resolve.ts";
import { requestFor } from "../../../client/routes.ts";
import type { VaultUpdateOptions, VaultVm } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { keepText } from "../../../model/storage/retention.ts";
import {
  acceptable,
  addCommand,
  drillText,
  notesOf,
  pullText,
  selectionText,
  spaceText,
  vaultSelector,
} from "../client/vault_texts.ts";
import { sharedSettings } from "./backup_flags.ts";

/** `vault invite`. */
export async function invite(
  { cluster: connect, printer, err, options }: Context,
  input: Input,
): Promise<ExitCode> {
  const name = input.required("name");
  const cluster = await connect();
  const body = { address: input.string("address") };
  const { token, address, expires } = await cluster.call("POST /vaults/{name}/invitation", { name, body });
  const own = (await cluster.hosts())[0]?.name;
  const command = addCommand(own, token, address);
  if (isForPeople(options.format) && !options.quiet) {
    err.line("Run this on the vault within an hour. The word after add is what it will call this cluster:\n");
  }
  const record = { name, command, token, address, expires: instant(expires) };
  await printer.one({ name: () => token, record: () => record }, record, () => `${command}\n`);
  return ExitCode.ok;
}

/** `vault add`. */
export async function add(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const cluster = await context.cluster();
  const pool = input.string("pool");
  const body = {
    ...settingsOf(input),
    token: input.required("token"),
    address: input.required("address"),
    pool: pool && await pathOfPool(pool, cluster, "--pool"),
  };
  await cluster.call("POST /vaults/{name}", { name, body });
  const next = body.every === 0 ? `virtx vault pull ${name} pulls its backups` : "its first pull begins now";
  context.printer.done({ name }, `${name}: added; ${next}`);
  return ExitCode.ok;
}

/** `vault list`. */
export async function list({ cluster, printer }: Context): Promise<ExitCode> {
  await printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "ROLE", text: ({ role }) => role },
      { heading: "STATE", text: ({ state }) => state },
      { heading: "PULLED", text: ({ pulled }) => pulled ? instant(pulled) : "never" },
      { heading: "VMS", text: ({ vms }) => String(vms), right: true },
      { heading: "SPACE", text: ({ source }) => source ? spaceText(source) : "", spare: 2 },
      { heading: "KEEP", text: ({ source }) => source ? keepText(source) : "", spare: 1 },
      { heading: "ADDRESS", text: ({ source }) => source?.address ?? "", wide: true },
      { heading: "POOL", text: ({ source }) => source?.pool ?? "", wide: true },
      { heading: "ERROR", text: ({ error }) => error, minWidth: 10, wraps: true },
      {
        heading: "SELECTS",
        text: ({ source }) => source ? selectionText(source) : "",
        wide: true,
      },
    ],
    record: (vault) => ({
      ...vault,
      pulled: instantOrNull(vault.pulled),
      invited: instantOrNull(vault.invited ?? 0),
      source: vault.source ?? null,
    }),
  }, (await (await cluster()).call("GET /vaults")).items);
  return ExitCode.ok;
}

/** `vault vms`. */
export async function vms(
  { cluster: connect, printer, err, options }: Context,
  input: Input,
): Promise<ExitCode> {
  const cluster = await connect();
  const { items, more, time, expires = Infinity } = await cluster.call("GET /vaults/{name}/vms", {
    name: input.required("name"),
  });
  const known = items.every(({ name }) => name !== undefined) ? [] : (await cluster.vmList()).items;
  const names = new Map(known.map(({ uuid, name }) => [uuid, name]));
  const nameOf = ({ name, vm }: VaultVm): string => name ?? names.get(vm) ?? vm;
  await printer.list({
    name: nameOf,
    columns: [
      { heading: "VM", text: nameOf, minWidth: 8 },
      { heading: "LATEST GOOD", text: ({ taken }) => taken ? instant(taken) : "none" },
      { heading: "BACKUPS", text: ({ backups }) => String(backups ?? ""), right: true, spare: 2 },
      { heading: "SIZE", text: ({ size }) => size === undefined ? "" : amount(size), right: true, spare: 1 },
      { heading: "DRILL", text: (vm) => drillText(vm, instant) },
      { heading: "UUID", text: ({ vm }) => vm, wide: true },
      { heading: "ALERT", text: ({ alert = "" }) => alert, minWidth: 10, wraps: true },
    ],
    record: (vm) => ({
      ...vm,
      name: nameOf(vm),
      taken: instantOrNull(vm.taken),
      tested: instantOrNull(vm.tested),
      incomplete: vm.incomplete
        ? {
          ...vm.incomplete,
          taken: instant(vm.incomplete.taken),
          complete: instantOrNull(vm.incomplete.complete),
        }
        : null,
    }),
  }, items);
  for (const vm of isForPeople(options.format) && !options.quiet ? items.filter(notesOf) : []) {
    err.line(sanitize(`${nameOf(vm)}: ${notesOf(vm)}.`));
  }
  if (time > 0 && expires < Date.now()) {
    err.line(`The vault last reported at ${instant(time)}. What it holds now is unknown.`);
  }
  if (more) err.line("The vault has more VMs than it can report. Run this there to see all.");
  return ExitCode.ok;
}

/** `vault update`. */
export async function update({ cluster, printer }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const body = { ...settingsOf(input), address: input.string("address") };
  requireChange(body, "--keep-daily 30");
  await (await cluster()).call("PUT /vaults/{name}", { name, body });
  printer.done({ name }, `${name}: updated`);
  return ExitCode.ok;
}

/** `vault pull`. */
export async function pull(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const cluster = await context.cluster();
  const wanted = input.strings("vm");
  if (input.flag("before") && !input.flag("latest")) {
    throw new VirtxError("invalid", "--before needs --latest");
  }
  const body = {
    vms: wanted.length > 0 ? wanted : undefined,
    latest: input.flag("latest"),
    before: input.string("before"),
  };
  return await changeEach({ context, input, cluster, vms: [{ uuid: "", name }] }, (vm) => ({
    vm,
    title: `Pulling from ${name}`,
    ...requestFor("POST /vaults/{name}/pull", { name, body }),
    done: (result, warning) => pullText(readAs("VaultPullResult", result)) + (warning && `; ${warning}`),
    details: (result) =>
      result === undefined
        ? { pulled: null, bytes: null, pruned: null }
        : { ...readAs("VaultPullResult", result) },
    begun: "pulling",
  }));
}

/** `vault accept`. */
export async function accept(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const cluster = await context.cluster();
  const { items } = await cluster.call("GET /vaults/{name}/vms", { name });
  const held = items.map((item) => ({ ...item, uuid: item.vm, name: item.name ?? item.vm }));
  const named = input.words("vm").map((ref) => {
    const vm = exactMatch(ref, held, "VM");
    if (vm === undefined) {
      throw new VirtxError("no_such_backup", `There are no backups of VM "${ref}" from "${name}"`);
    }
    return vm;
  });
  const chosen = (named.length > 0 ? named : held).filter(acceptable);
  if (chosen.length > 0) {
    const question = `Accept the changes of ${
      nameList(chosen)
    }? Retention can then delete the backups from before them.`;
    if (!input.flag("yes")) {
      for (const vm of chosen) context.err.line(sanitize(`  ${vm.name}: ${acceptable(vm)}`));
    }
    if (!await confirm(context, sanitize(question), input.flag("yes"))) return ExitCode.refused;
    await cluster.call("POST /vaults/{name}/accept", { name, body: { vms: chosen.map(({ vm }) => vm) } });
  }
  context.printer.done(
    { name, accepted: chosen.length },
    `${name}: ${counted(chosen.length, "alert")} ended`,
  );
  return ExitCode.ok;
}

/** `vault delete`. */
export async function remove(context: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const cluster = await context.cluster();
  const question = sanitize(`Delete ${name}? The vault then gets no further backups.`);
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  await cluster.call("DELETE /vaults/{name}", { name });
  context.printer.done({ name }, `${name}: deleted; the backups in the vault stay`);
  return ExitCode.ok;
}

function settingsOf(input: Input): VaultUpdateOptions {
  const seconds = (flag: string): number | undefined => {
    const text = input.string(flag);
    if (text === undefined) return undefined;
    return text === "none" ? 0 : Math.ceil(parseDuration(text, `--${flag}`) / 1_000);
  };
  return {
    ...sharedSettings(input),
    selector: input.flag("selector")
      ? vaultSelector(input.strings("selector").join(","), "--selector")
      : undefined,
    exclude: input.flag("exclude") ? input.strings("exclude").filter((vm) => vm !== "none") : undefined,
    quota: sizeOf(input.string("quota"), "--quota"),
    every: seconds("every"),
    expect: seconds("expect"),
    test: seconds("test"),
    compress: eitherFlag(input, "compress", "no-compress"),
  };
}
