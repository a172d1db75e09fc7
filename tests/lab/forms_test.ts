// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { chooseForm } from "../../scripts/build/form.ts";
import { pack } from "../../scripts/build/pack.ts";
import { must } from "../../scripts/command.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { TempDir } from "../support/temp_dir.ts";

/** Packs the last build's bundle with this program in the place of denort. */
async function packWith(denort: string, form: string, output: string) {
  const notes: string[] = [];
  const progress = { ...silentProgress, note: (line: string) => void notes.push(line) };
  const env = { ...Deno.env.toObject(), DENORT_BIN: denort };
  const choice = await chooseForm(["--form", form], new Map(Object.entries(env)));
  assert.equal(choice.form, "compiled");
  return { form: await pack(choice, output, progress, env), notes: notes.join("\n") };
}

Deno.test("if the compiled form fails its smoke test, auto builds the other one and says why", async () => {
  await using dir = await TempDir.create();
  await assert.rejects(packWith("/bin/false", "compiled", dir.at("virtxd")), /--self-test/);
  assert.ok(!existsSync(dir.at("virtxd")));

  const { form, notes } = await packWith("/bin/false", "auto", dir.at("virtxd"));
  assert.equal(form, "self-extracting");
  assert.match(
    notes,
    /NOTE: building the self-extracting form, because the compiled form failed .*--self-test/,
  );
  assert.match(await must([dir.at("virtxd"), "--version"]), /^virtxd \d/);
});

Deno.test("if deno compile fails, auto builds the other form and says why", async () => {
  await using dir = await TempDir.create();
  await Deno.writeTextFile(dir.at("denort"), "#!/bin/sh\nexit 1\n", { mode: 0o755 });
  const { form, notes } = await packWith(dir.at("denort"), "auto", dir.at("virtxd"));
  assert.equal(form, "self-extracting");
  assert.match(notes, /because the compiled form failed \(\S+ compile .*error: /);
});
