// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { didYouMean } from "../../model/suggest.ts";
import type { Argument, Command, Context, DerivedVerbs } from "../core/command.ts";
import { ExitCode } from "../core/exit_code.ts";
import { Input } from "../core/input.ts";
import { renderDetails } from "../output/details.ts";
import { Printer, type View } from "../output/printer.ts";

interface Derivation {
  readonly base: Command;
  readonly kind: DerivedVerbs;
  /** The arguments that identify an object. The last one is its name. */
  readonly keys: readonly Argument[];
}

interface Row {
  readonly name: string;
  readonly record: Readonly<Record<string, unknown>>;
  readonly cells: ReadonlyMap<string, string>;
}

/** Keeps the rows of a list instead of printing them. */
class RowCollector extends Printer {
  readonly rows: Row[] = [];

  override list<T>(view: View<T>, items: readonly T[]): Promise<void> {
    for (const item of items) {
      const cells = new Map(view.columns.map(({ heading, text }) => [heading, text(item) || "-"]));
      this.rows.push({ name: view.name(item), record: view.record(item), cells });
    }
    return Promise.resolve();
  }
}

/** `<kind> list`. */
export async function list(context: Context, input: Input, { base, kind }: Derivation): Promise<ExitCode> {
  const name = base.path.with(-1, "list").join(" ");
  const load = kind.loadList ?? context.catalogue.all.find(({ path }) => path.join(" ") === name)?.load;
  if (!load) throw new TypeError(`there is no command ${name}`);
  return await (await load()).run(context, input);
}

/** `<kind> get`: the object's row of the list, with all columns. */
export async function get(context: Context, input: Input, derivation: Derivation): Promise<ExitCode> {
  const row = await requireRow(context, input, derivation);
  const details = (): string => renderDetails([{ lines: [...row.cells] }], context.out.colours);
  await context.printer.one({ name: () => row.name, record: () => row.record }, row, details);
  return ExitCode.ok;
}

/** `<kind> create`. The server decides. The look-up spares a password prompt. */
export async function create(context: Context, input: Input, derivation: Derivation): Promise<ExitCode> {
  const { base, kind } = derivation;
  const { name, row } = await findRow(context, input, derivation);
  const instead = `${context.program} ${base.path.with(-1, "update").join(" ")}`;
  const taken = new VirtxError(
    "already_exists",
    `The ${kind.what} ${JSON.stringify(name)} already exists; use ${instead}`,
  );
  if (row) throw taken;
  const cluster: Context["cluster"] = async () => (await context.cluster()).onlyCreating();
  return await (await base.load()).run({ ...context, cluster }, input).catch((error) => {
    throw error instanceof VirtxError && error.code === "already_exists" ? taken : error;
  });
}

/** `<kind> update`. */
export async function update(context: Context, input: Input, derivation: Derivation): Promise<ExitCode> {
  const { record } = await requireRow(context, input, derivation);
  const kept = derivation.kind.keptFlags?.(record);
  return await (await derivation.base.load()).run(context, kept ? input.withDefaults(kept) : input);
}

async function requireRow(context: Context, input: Input, derivation: Derivation): Promise<Row> {
  const { name, row, names } = await findRow(context, input, derivation);
  if (row) return row;
  const { missing, what } = derivation.kind;
  throw new VirtxError(missing, `There is no ${what} ${JSON.stringify(name)}${didYouMean(name, names)}`);
}

async function findRow(
  context: Context,
  input: Input,
  derivation: Derivation,
): Promise<{ readonly name: string; readonly row: Row | undefined; readonly names: readonly string[] }> {
  const { keys } = derivation;
  const typed = input.required(keys.at(-1)?.name ?? "");
  const name = keys.at(-1)?.kind === "host" ? (await (await context.cluster()).findHost(typed)).name : typed;
  const printer = new RowCollector(context.err, { kind: "json" }, false);
  const options = { ...context.options, format: printer.format, quiet: true };
  const owners = new Map(keys.slice(0, -1).map((key) => [key.name, input.words(key.name)]));
  await list({ ...context, printer, options }, new Input("list", owners, new Map()), derivation);
  const rows = printer.rows.filter((row) => row.name === name || row.cells.get("ID") === name);
  if (rows.length > 1) {
    throw new VirtxError(
      "ambiguous_name",
      `${JSON.stringify(name)} matches more than one ${derivation.kind.what}`,
    );
  }
  return { name, row: rows[0], names: printer.rows.map((row) => row.name) };
}
