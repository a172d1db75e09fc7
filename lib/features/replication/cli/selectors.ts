// SPDX-License-Identifier: GPL-2.0-or-later
import { uuidsOf } from "../../../cli/changes/job_input.ts";
import { selectorOf, selectorText } from "../../../cli/changes/stored_selector.ts";
import type { Context } from "../../../cli/core/command.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import type { Finder } from "../../../client/directory.ts";
import type { BodyOf } from "../../../client/routes.ts";

/**
 * Stores the selector of `vm replicate` with its remote, so that it covers the VMs that match later.
 * @returns the UUIDs of the VMs that it leaves out
 */
export async function storeSelector(
  { cluster: connect, err, options }: Context,
  input: Input,
  directory: Finder,
  { remote: given, ...settings }: BodyOf<"PUT /vms/{uuid}/replication">,
): Promise<readonly string[]> {
  const cluster = await connect();
  const text = input.strings("selector").join(",");
  const selector = await selectorOf(directory, text);
  const exclude = input.flag("exclude")
    ? await uuidsOf(input.strings("exclude").filter((vm) => vm !== "none"), cluster)
    : undefined;
  const stored = (await cluster.call("GET /remotes")).items
    .flatMap(({ name, selections }) => selections.map((selection) => ({ ...selection, remote: name })))
    .find((selection) => selectorText(selection.selector) === selectorText(selector));
  const name = given ?? stored?.remote;
  // Without a remote, it only changes the settings of VMs that are replicated already.
  if (name === undefined) return exclude ?? [];
  await cluster.call("PUT /remotes/{name}", { name, body: { select: { ...settings, selector, exclude } } });
  if (!options.quiet) {
    const end = `virtx remote update ${name} --remove-selector ${text}`;
    err.line(sanitize(`VMs that match later are replicated too. To end that: ${end}`));
  }
  return exclude ?? stored?.exclude ?? [];
}
