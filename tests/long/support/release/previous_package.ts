// SPDX-License-Identifier: GPL-2.0-or-later
import { buildIn, checkOut } from "../../../../scripts/checkout.ts";
import { must } from "../../../../scripts/command.ts";
import { exists } from "../../../../scripts/files.ts";
import { ROOT } from "../../../../scripts/paths.ts";
import { PREVIOUS_RELEASE } from "../version_before.ts";

const PACK = `
import { layOut } from "./scripts/distribution/contents.ts";
import { buildDeb } from "./scripts/distribution/deb.ts";
await layOut(Deno.cwd() + "/dist/root");
await Deno.rename(await buildDeb("dist/root", "dist"), "dist/previous.deb");`;

/** The .deb of the previous release, made by that release's own scripts. It is kept for the next time. */
export async function previousPackage(): Promise<string> {
  const path = `${ROOT}/.lab/cache/virtxd-${PREVIOUS_RELEASE.commit}.deb`;
  if (await exists(path)) return path;
  await using source = await checkOut(PREVIOUS_RELEASE.commit);
  await buildIn(source.directory);
  await must([Deno.execPath(), "eval", PACK], { cwd: source.directory, timeoutMs: 600_000 });
  await must(["install", "-D", "--mode=644", `${source.directory}/dist/previous.deb`, `${path}.new`]);
  await Deno.rename(`${path}.new`, path);
  return path;
}
