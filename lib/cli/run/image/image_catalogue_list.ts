// SPDX-License-Identifier: GPL-2.0-or-later
import { catalogueImages } from "../../changes/catalogue.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { amount } from "../../output/human.ts";

/** `image catalogue list`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  await context.printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name, minWidth: 20 },
      { heading: "ALIASES", text: ({ aliases }) => aliases.join(", ") || "-", minWidth: 10 },
      { heading: "VERSION", text: ({ version }) => version, spare: 1 },
      { heading: "DOWNLOAD", text: ({ bytes }) => amount(Math.ceil(bytes / 2 ** 20)), right: true, spare: 2 },
      { heading: "URL", text: ({ url }) => url, wide: true },
    ],
    record: (image) => ({ ...image }),
  }, await catalogueImages(await context.cluster(), input));
  return ExitCode.ok;
}
