// SPDX-License-Identifier: GPL-2.0-or-later
import { requestFor } from "../../../client/routes.ts";
import { isAbsolute } from "../../../posix/local_path.ts";
import { looseFields } from "../../../std/fields.ts";
import { changeEach } from "../../changes/bulk.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { type Architecture, architectureNamed } from "../../../model/architecture.ts";
import { catalogueArchitecture, catalogueImages, chooseImage } from "../../changes/catalogue.ts";
import { withUpload } from "../../changes/upload.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sourcePath } from "../../core/source_path.ts";
import { formatSize } from "../../output/units.ts";

async function recordedArchitecture(cluster: Cluster, input: Input): Promise<Architecture | undefined> {
  if (!input.flag("arch") && !input.flag("catalogue")) return undefined;
  return architectureNamed(await catalogueArchitecture(cluster, input));
}

/** `image add`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const [name, from] = [input.required("name"), input.required("from")];
  const cluster = await context.cluster();
  const offered = input.flag("catalogue")
    ? chooseImage(await catalogueImages(cluster, input), from)
    : undefined;
  const arch = await recordedArchitecture(cluster, input);
  const source = offered?.url ?? (URL.canParse(from) && !isAbsolute(from) ? from : sourcePath(from));
  return await withUpload(context, input, source, async (source) => {
    const request = requestFor("POST /images", {
      body: {
        name,
        from: source,
        checksum: input.string("checksum") ?? offered?.sha256 ?? "",
        ...arch && { arch },
      },
    });
    if (input.flag("dry-run")) {
      await cluster.dryRun(request);
      context.printer.done({ name }, `${name}: can be added; nothing was done`);
      return ExitCode.ok;
    }
    return await changeEach({ context, input, cluster, vms: [{ uuid: "", name }] }, (vm) => ({
      vm,
      title: `Adding ${name}`,
      ...request,
      done: (result, warning) => {
        const image = looseFields(result), format = image.text("source_format");
        const found = format ? ` (${format}, ${formatSize(image.number("size") ?? 0)})` : "";
        return `added${found}${warning && `; ${warning}`}`;
      },
      begun: "adding",
    }));
  });
}
