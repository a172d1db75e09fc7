// SPDX-License-Identifier: GPL-2.0-or-later
import type { Argument, Command, DerivedVerbs } from "../core/command.ts";

/** The commands, each followed by the standard verbs that it derives. */
export function withDerivedVerbs(commands: readonly Command[]): readonly Command[] {
  return commands.flatMap((command) => {
    const { derives } = command;
    return [command, ...derives?.verbs.map((verb) => derive(command, derives, verb)) ?? []];
  });
}

function derive(base: Command, kind: DerivedVerbs, verb: DerivedVerbs["verbs"][number]): Command {
  const keys = (base.arguments ?? []).slice(0, kind.keyLength ?? 1).map((key, at, all): Argument => ({
    name: key.name,
    kind: key.kind,
    summary: at === all.length - 1 && key.kind !== "host" ? `The ${kind.what}` : key.summary,
  }));
  const path = base.path.with(-1, verb);
  const load: Command["load"] = async () => {
    const { list, get, create, update } = await import("../changes/standard_verbs.ts");
    const runners = { list, get, create, update };
    return { run: (context, input) => runners[verb](context, input, { base, kind, keys }) };
  };
  if (verb === "list") return { path, load, summary: `List the ${kind.what}s`, examples: [] };
  if (verb === "get") {
    return {
      path,
      load,
      summary: `Show one ${kind.what}`,
      safety: "harmless",
      arguments: keys,
      examples: [],
    };
  }
  const baseName = base.path.join(" ");
  const isCreate = verb === "create";
  return {
    path,
    load,
    ...base.safety && { safety: base.safety },
    summary: `${
      isCreate ? "Create a" : kind.replaces ? "Replace all settings of a" : "Change a"
    } ${kind.what}`,
    description:
      `Like ${baseName}, but fails if the ${kind.what} ${isCreate ? "already exists" : "does not exist"}.` +
      (!isCreate && kind.keptFlags ? " Flags that you omit keep their values." : ""),
    arguments: [...keys, ...base.arguments?.slice(keys.length) ?? []],
    flags: base.flags ?? [],
    examples: base.examples.slice(0, isCreate ? 1 : 0).map(({ command, summary }) => ({
      command: command.replace(baseName, path.join(" ")),
      summary,
    })),
  };
}
