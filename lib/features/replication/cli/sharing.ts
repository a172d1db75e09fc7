// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { age, amount, counted, instant, instantOrNull } from "../../../cli/output/human.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { reasonsText } from "../../../cli/views/problem_list.ts";
import { subjectsText } from "../../../model/problem_groups.ts";
import { runstateStyle } from "../../../cli/views/states.ts";
import { runstateWord } from "../../../client/words.ts";
import { problemGroupsOn, problemsOn, vmsOn } from "../client/overview.ts";

/** `remote overview`. A list that lacks a server ends with an error code. */
export async function overview(
  { cluster, printer, err, options, now }: Context,
  input: Input,
): Promise<ExitCode> {
  const { items: servers } = await (await cluster()).call("GET /remote-overview");
  const problems = problemsOn(servers);
  if (input.flag("problems") && options.format.kind === "table") {
    await printer.list({
      name: ([{ code }]) => code,
      columns: [
        { heading: "SERVER", text: ([{ server }]) => server },
        { heading: "SEVERITY", text: ([{ severity, muted }]) => muted ? `${severity}, muted` : severity },
        { heading: "CODE", text: ([{ code }]) => code, spare: 2 },
        { heading: "SUBJECT", text: subjectsText, minWidth: 8 },
        { heading: "AGE", text: ([{ since }]) => age(since, now()), right: true, spare: 1 },
        { heading: "REASON", text: reasonsText, minWidth: 20, wraps: true },
      ],
      record: ([problem]) => ({ ...problem }),
    }, problemGroupsOn(servers));
  } else if (input.flag("problems")) {
    await printer.list({
      name: ({ code }) => code,
      columns: [
        { heading: "SERVER", text: ({ server }) => server },
        { heading: "SEVERITY", text: ({ severity }) => severity },
        { heading: "CODE", text: ({ code }) => code, spare: 2 },
        { heading: "AGE", text: ({ since }) => age(since, now()), right: true, spare: 1 },
        { heading: "REASON", text: ({ reason }) => reason, minWidth: 20, wraps: true },
      ],
      record: (problem) => ({ ...problem, since: instant(problem.since) }),
    }, problems);
  } else {
    await printer.list({
      name: ({ name }) => name,
      columns: [
        { heading: "NAME", text: ({ name }) => name },
        { heading: "SERVER", text: ({ server }) => server },
        {
          heading: "STATE",
          text: ({ runstate }) => runstateWord(runstate),
          style: ({ runstate }) => runstateStyle(runstate),
        },
        { heading: "VCPUS", text: ({ vcpus }) => String(vcpus), right: true, spare: 1 },
        { heading: "MEMORY", text: ({ memory }) => memory ? amount(memory) : "", right: true, spare: 1 },
        { heading: "HOST", text: ({ host }) => host, wide: true },
        { heading: "UUID", text: ({ uuid }) => uuid, wide: true },
      ],
      record: ({ runstate, memory = null, ...vm }) => ({ ...vm, state: runstateWord(runstate), memory }),
    }, vmsOn(servers));
  }
  const hints = [
    servers.length === 1 &&
    "No remote is shared with this cluster; run virtx remote update NAME --share ROLE there.",
    !input.flag("problems") && problems.length > 0 &&
    `See --problems for ${counted(problems.length, "problem")}.`,
  ];
  for (const hint of options.quiet ? [] : hints) if (hint) err.line(hint);
  for (const { name, error, incomplete } of servers) {
    if (error || incomplete) err.line(sanitize(error ? `Not listed: ${error}` : `${name}: ${incomplete}`));
  }
  return servers.some(({ error }) => error) ? ExitCode.unavailable : ExitCode.ok;
}

/** `remote login`. */
export async function login({ cluster, printer, err, options }: Context, input: Input): Promise<ExitCode> {
  const name = input.required("name");
  const { url, expires } = await (await cluster()).call("POST /remotes/{name}/login", { name, body: {} });
  const record = { url, expires: instantOrNull(expires) };
  await printer.one({ name: () => url, record: () => record }, url, () => `${sanitize(url)}\n`);
  if (!options.quiet) {
    err.line(expires ? "It works once, within five minutes." : "Sign in there with your own account.");
  }
  return ExitCode.ok;
}
