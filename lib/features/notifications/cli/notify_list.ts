// SPDX-License-Identifier: GPL-2.0-or-later
import { problemsIfKnown, withProblems } from "../../../cli/views/object_problems.ts";
import type { NotifyTarget } from "../../../model/api.gen.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import { span } from "../../../cli/output/human.ts";
import type { View } from "../../../cli/output/printer.ts";

/** `notify list`. */
export async function run({ cluster, printer, err, options }: Context): Promise<ExitCode> {
  const { items, senders } = await (await cluster()).call("GET /notify/targets");
  const view: View<NotifyTarget> = {
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name },
      { heading: "URL", text: ({ url }) => url, minWidth: 15 },
      { heading: "TO", text: ({ to }) => to.join(", ") || "-", minWidth: 10 },
      { heading: "SEVERITY", text: ({ severity }) => severity },
      { heading: "ONLY", text: ({ only }) => only.join(", ") || "-", minWidth: 5 },
      { heading: "EXCEPT", text: ({ except }) => except.join(", ") || "-", minWidth: 6 },
      { heading: "SENDERS", text: () => senders.join(", "), wide: true },
      { heading: "FORMAT", text: (target) => formatOf(target) ?? "-", wide: true },
      { heading: "ALSO", text: extrasOf, spare: 1 },
    ],
    record(target) {
      const { name, url, to, from = null, user = null, plaintext = false, severity, only, except } = target;
      return {
        name,
        url,
        to,
        from,
        user,
        plaintext,
        severity,
        only,
        except,
        senders,
        format: formatOf(target),
        remind: target.remind || null,
        summary: target.summary ?? false,
        heartbeat: target.heartbeat ?? null,
      };
    },
  };
  if (items.length === 0 && options.format.kind === "table" && !options.quiet) {
    err.line("No notification targets.");
  } else {
    const problems = await problemsIfKnown(await cluster());
    await printer.list(withProblems(view, problems, ({ name }) => `notify/${name}`), items);
  }
  return ExitCode.ok;
}

function extrasOf({ remind, summary, heartbeat }: NotifyTarget): string {
  const extras = [
    heartbeat && `heartbeat ${span(1_000 * heartbeat)}`,
    remind && `remind ${span(1_000 * remind)}`,
    summary && "summary",
  ];
  return extras.filter(Boolean).join(", ") || "-";
}

/** Null for mail. */
function formatOf({ to, format = "generic" }: NotifyTarget): string | null {
  return to.length > 0 ? null : format;
}
