// SPDX-License-Identifier: GPL-2.0-or-later
import { IMAGE_FIELD } from "../../../model/storage/image.ts";
import { listed } from "../../../std/listed.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import { definitionTree } from "../../definition/print.ts";
import { isForPeople } from "../../output/format.ts";
import { amount, instant, instantOrNull } from "../../output/human.ts";

/** `image list`. */
export async function run(context: Context): Promise<ExitCode> {
  const cluster = await context.cluster();
  const [{ items: images }, made] = await Promise.all([
    cluster.call("GET /images"),
    cluster.vms({ "custom.name": IMAGE_FIELD }),
  ]);
  const { format, quiet } = context.options;
  if (images.length === 0 && isForPeople(format) && !quiet) {
    context.err.line("No images. Add one with virtx image add.");
    return ExitCode.ok;
  }
  const vmsOf = (image: string) =>
    made.filter(({ custom }) => custom?.value === image).map(({ name }) => name);
  await context.printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "NAME", text: ({ name }) => name, minWidth: 8 },
      { heading: "KIND", text: ({ vmdef, iso }) => iso ? "iso" : vmdef ? "template" : "disk", spare: 3 },
      { heading: "SIZE", text: ({ size }) => size === 0 ? "damaged" : amount(size), right: true },
      { heading: "ON STORAGE", text: ({ physical }) => amount(physical), right: true, spare: 2 },
      { heading: "ADDED", text: ({ added }) => instant(added), spare: 1 },
      { heading: "VMS", text: ({ name }) => listed(vmsOf(name), 3) || "-", minWidth: 5 },
      { heading: "OWNER", text: ({ owner }) => owner ?? "-", wide: images.every(({ owner }) => !owner) },
      { heading: "FROM", text: ({ origin }) => origin, wide: true },
    ],
    record: ({ vmdef, ...image }) => ({
      ...image,
      ...vmdef && { def: definitionTree(vmdef) },
      added: instantOrNull(image.added),
      vms: vmsOf(image.name),
    }),
  }, images);
  return ExitCode.ok;
}
