// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `deno task build [--form compiled|self-extracting|auto]`: builds dist/virtxd, with `deno compile` or as a
 * script that unpacks this Deno runtime. Both are single files that are used in the same way. `auto` compiles
 * if the runtime for that is available and the result works. An executable that fails its smoke test is
 * discarded.
 */
import { createHash } from "node:crypto";
import { bundle } from "./build/bundle.ts";
import { billOfMaterials, type Component } from "./build/components.ts";
import { chooseForm } from "./build/form.ts";
import { BUNDLE, pack } from "./build/pack.ts";
import { withProvenance } from "./build/provenance.ts";
import { ROOT } from "./paths.ts";
import { printedProgress as progress } from "./progress.ts";
import { handingBack } from "./root.ts";

const dist = `${ROOT}/dist`;
const output = `${dist}/virtxd`;

const choice = await chooseForm(Deno.args, Deno.env).catch((error: Error) => {
  progress.note(error.message);
  Deno.exit(1);
});

await using _files = handingBack(); // the user's next build must be able to replace them
await Deno.mkdir(dist, { recursive: true });
using directory = await Deno.open(dist);
await directory.lock(true); // concurrent builds would disturb each other

let components: readonly Component[] = [];
const form = await withProvenance(ROOT, async () => {
  components = await progress.step("bundle the program", async () => {
    await Deno.remove(BUNDLE, { recursive: true }).catch(() => {});
    return await bundle(ROOT, BUNDLE);
  });
  return await pack(choice, output, progress);
});
const sha256 = await sha256Of(output);
const bill = billOfMaterials(components, sha256);
await Deno.writeTextFile(`${output}.cdx.json`, bill);
await Deno.writeTextFile(
  `${dist}/SHA256SUMS`,
  `${sha256}  virtxd\n${createHash("sha256").update(bill).digest("hex")}  virtxd.cdx.json\n`,
);
const { size } = await Deno.stat(output);
progress.note(`built ${output}: ${(size / 1e6).toFixed(1)} MB, ${form}`);

async function sha256Of(path: string): Promise<string> {
  const hash = createHash("sha256");
  using file = await Deno.open(path);
  for await (const piece of file.readable) hash.update(piece);
  return hash.digest("hex");
}
