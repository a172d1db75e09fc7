// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { IS_WINDOWS } from "../../posix/platform.ts";
import { UserFiles } from "../../posix/user_files.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { listed } from "../../std/listed.ts";
import { type Fields, type Kind, openSite, READS_AT_ONCE, type Site } from "../apply/kind.ts";
import { kindsOf } from "../apply/kinds.ts";
import { selectorQuery } from "../changes/select.ts";
import type { Context } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { printYaml } from "../definition/print_yaml.ts";
import { isForPeople } from "../output/format.ts";
import { sanitize, sanitizeLines } from "../output/sanitize.ts";
import type { CliFeature } from "../extension/feature.ts";

type Exported = Fields & { readonly kind: string; readonly name: string };

/** What a file name cannot have. That includes a leading dot, because apply skips hidden files. */
const ESCAPED = IS_WINDOWS
  ? /^\.|[/%\\:*?"<>|]|^(?=(?:con|prn|aux|nul|com\d|lpt\d)(?:\.|$))./gi
  : /^\.|[/%]/g;

/** `export`. */
export async function run(
  context: Context,
  input: Input,
  features: readonly CliFeature[],
): Promise<ExitCode> {
  const { printer, err } = context;
  const target = input.argument("directory");
  let code: ExitCode = ExitCode.ok;
  const warn = (text: string): void => {
    err.line(sanitize(text));
    code = ExitCode.refused;
  };
  const objects = await exported(await openSite(context, input, warn), await kindsOf(features));
  if (target !== undefined) {
    using files = UserFiles.open();
    files.createDirectory(target);
    for (const kind of new Set(objects.map(({ kind }) => kind))) files.createDirectory(`${target}/${kind}`);
    for (const object of objects) {
      const file = object.name.replace(ESCAPED, (char) => `%${char.charCodeAt(0).toString(16)}`);
      const name = `${target}/${object.kind}/${file}.yaml`;
      files.create(name, printYaml(object, false));
      printer.done({ name }, `${name}: written`);
    }
  } else if (isForPeople(context.options.format)) {
    const out = printer.raw(), text = objects.map((object) => printYaml(object, false)).join("---\n");
    out.write(out.isTerminal ? sanitizeLines(text) : text);
  } else {
    printer.collect({
      name: ({ kind, name }) => `${kind}/${name}`,
      record: (object) => object,
    }, objects);
  }
  return code;
}

async function exported(site: Site, allKinds: readonly Kind[]): Promise<Exported[]> {
  const { cluster, input, warn } = site, known = allKinds.map(({ name }) => name);
  const usual = allKinds.filter((kind) => !kind.isExportedOnRequest).map(({ name }) => name);
  const kinds = input.flag("kind") ? input.strings("kind") : input.flag("selector") ? ["vm"] : usual;
  if (kinds.some((kind) => !known.includes(kind))) {
    throw new VirtxError("invalid", `--kind must be one of ${known.join(", ")}`);
  }
  const { items, incomplete } = await cluster.vmList(await selectorQuery(cluster, input));
  if (incomplete !== undefined && kinds.includes("vm")) warn(`VMs may be missing: ${incomplete}`);
  const selected = new Set(items.map(({ name }) => name)), found: Exported[][] = [];
  const hidden: string[] = [];
  for (const { name: kind, open } of allKinds.filter(({ name }) => kinds.includes(name))) {
    const objects = open(site), first = found.length;
    const all = await objects.names().catch((error) => {
      // A viewer's export of everything succeeds, as it did before there were kinds for administrators.
      if (input.flag("kind") || !(error instanceof VirtxError) || error.code !== "role_required") throw error;
      hidden.push(kind);
      return [];
    });
    const names = all.filter((name) => kind !== "vm" || selected.has(name));
    await forEachConcurrently(READS_AT_ONCE, names.entries(), async ([at, name]) => {
      try {
        found[first + at] = [{ kind, name, ...await objects.read(name) }];
      } catch (error) {
        if (!(error instanceof VirtxError) || error.kind === "timeout") throw error;
        warn(`${kind}/${name} is left out: ${error.message}`);
      }
    });
  }
  if (hidden.length > 0) site.err.line(`Not exported, since only administrators see them: ${listed(hidden)}`);
  return found.flat();
}
