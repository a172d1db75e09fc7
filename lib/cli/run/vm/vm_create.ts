// SPDX-License-Identifier: GPL-2.0-or-later
import { presetFlags } from "../../../client/defaults.ts";
import { VirtxError } from "../../../model/error.ts";
import { allDisks, type Vmdef } from "../../../model/vm.ts";
import { asSuccessor, createVm, placed, requireNewName } from "../../changes/creation.ts";
import { definitionFlags, definitionReader, hasAny } from "../../changes/definition_input.ts";
import { pathOfPool } from "../../changes/disk_pools.ts";
import type { Context } from "../../core/command.ts";
import type { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { definitionFromFlags } from "../../definition/flags.ts";
import { templateDefinition, withLinkedDisks } from "../../definition/template.ts";

/** The definition that --template stands for. */
async function fromTemplate(context: Context, input: Input): Promise<Vmdef | undefined> {
  const [template, name] = [input.string("template"), input.string("name")];
  const pool = input.string("pool");
  if (template === undefined && pool !== undefined) {
    throw new VirtxError("invalid", "--pool needs --template; otherwise use --disk pool=");
  }
  if (template === undefined) return undefined;
  if (name === undefined || (input.string("file") ?? input.string("image"))) {
    throw new VirtxError("invalid", "--template needs a name, and cannot be combined with a file or --image");
  }
  const { items } = await (await context.cluster()).call("GET /images");
  const image = items.find((one) => one.name === template);
  if (image !== undefined) {
    return templateDefinition(image, name, pool && await pathOfPool(pool, await context.cluster(), "--pool"));
  }
  throw new VirtxError(
    "no_such_image",
    `There is no template ${JSON.stringify(template)}; see virtx image list`,
  );
}

/** Turns the argument into --name or --file. A mistyped path must not become the name of a VM. */
async function withArgumentAsFlag(input: Input): Promise<Input> {
  const word = input.argument("name");
  if (word === undefined) return input;
  const isFile = input.flag("name") || /^-$|\/|\.(json|ya?ml|toml|xml|gz)$/i.test(word) ||
    await Deno.stat(word).then(({ isDirectory }) => !isDirectory, () => false);
  if (isFile && input.flag("file")) {
    throw new VirtxError("invalid", "Specify the file as an argument or with --file, not both");
  }
  return input.withDefaults(new Map([[isFile ? "file" : "name", [word]]]));
}

/** `vm create`. */
export async function run(context: Context, commandLine: Input): Promise<ExitCode> {
  const input = await withArgumentAsFlag(commandLine);
  // The file can be a template or the definition of another VM. Then new disks are named after the new VM.
  const name = input.string("name");
  const copied = (from: string) => {
    const what = "with empty disks, MAC addresses and a generation id of its own";
    if (!context.options.quiet) context.err.line(`${name} is based on ${from}, ${what}.`);
  };
  const template = await fromTemplate(context, input);
  const read = await definitionReader(input, context);
  const file = template ?? await read?.({ name, copied });
  const preset = input.string("preset");
  if (preset !== undefined && file !== undefined) {
    throw new VirtxError("invalid", "Use only one of a file, --template and --preset");
  }
  const defaults = preset === undefined ? new Map() : await presetFlags(await context.cluster(), preset);
  const flags = await definitionFlags(input.withDefaults(defaults), context);
  if (file === undefined && !hasAny(flags)) {
    throw new VirtxError("invalid", "Specify --file, or at least a name, --memory and --disk");
  }
  const described = definitionFromFlags(flags, file);
  const vmdef = input.flag("linked") ? withLinkedDisks(described) : described;
  if (name !== undefined || !vmdef.relaxed_limits) requireNewName(vmdef.name);
  const cluster = await context.cluster();
  // Only the paths that the file spells out survive being taken.
  const written = await read?.({ name, taken: allDisks(vmdef).map(({ path }) => path) });
  const typed = [...flags.disk ?? [], ...(written ? allDisks(written) : []).map(({ path }) => path)];
  const { def, host: withDisks } = await asSuccessor(vmdef, context, typed);
  const { host, chosen } = await placed(def, cluster, input, withDisks);
  return await createVm({ vmdef: def, host }, { context, cluster, input, chosen, typed });
}
