// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { compile } from "../../../scripts/build/compile.ts";
import { chooseForm } from "../../../scripts/build/form.ts";
import { RUNTIME_FLAGS } from "../../../scripts/build/runtime_flags.ts";
import { tryDaemon, tryProgram } from "../../../scripts/build/smoke_test.ts";
import { TempDir } from "../../support/temp_dir.ts";

const valuesOf = (flag: string) =>
  RUNTIME_FLAGS.find((one) => one.startsWith(`${flag}=`))?.slice(flag.length + 1).split(",");

Deno.test("deno compile bakes in our flags, no code cache, and nothing of the builder's environment", async () => {
  await using dir = await TempDir.create();
  await Deno.mkdir(dir.at("bundle"));
  await Deno.writeTextFile(dir.at("bundle/main.js"), "");
  await Deno.writeTextFile(dir.at("bundle/browser-page.html.gz"), "an embedded page");
  // With the full Deno in the place of denort the result ignores the program, but has the real metadata.
  const env = { ...Deno.env.toObject(), DENORT_BIN: Deno.execPath(), OTEL_DENO: "true", DENO_COMPAT: "1" };
  await compile(dir.at("bundle"), dir.at("virtxd"), env);

  const bytes = readFileSync(dir.at("virtxd"));
  const at = bytes.lastIndexOf('{"argv":');
  const baked = JSON.parse(bytes.toString("utf8", at, at + Number(bytes.readBigUInt64LE(at - 8))));
  assert.equal(baked.code_cache_key, null);
  const { allow_import: _default, ...permissions } = baked.permissions;
  assert.deepEqual(Object.fromEntries(Object.entries(permissions).filter(([, value]) => value !== null)), {
    allow_env: [],
    allow_net: [],
    allow_ffi: [],
    allow_read: [],
    allow_run: valuesOf("--allow-run"),
    allow_write: valuesOf("--allow-write"),
    prompt: false,
  });
  assert.ok(permissions.allow_run.includes("/proc/self/exe"));
  assert.deepEqual(baked.v8_flags.slice(-4), valuesOf("--v8-flags"));
  assert.deepEqual(baked.unstable_config.features, ["net"]);
  assert.deepEqual(
    [baked.ca_stores, baked.ca_data, baked.unsafely_ignore_certificate_errors],
    [null, null, null],
  );
  assert.deepEqual([baked.otel_config.tracing_enabled, baked.otel_config.metrics_enabled], [false, false]);
  assert.ok(bytes.includes("an embedded page", at));

  await assert.rejects(tryProgram(dir.at("virtxd")), /--self-test/);
  await assert.rejects(tryDaemon(dir.at("virtxd")), /the daemon did not start/);
});

Deno.test("the user chooses the form, and only auto falls back", async () => {
  const choose = (args: string[], form = "", denort = "/nonexistent") =>
    chooseForm(args, new Map([["DENORT_BIN", denort], ["VIRTX_BUILD_FORM", form]]));
  assert.deepEqual(await choose([], "", "/bin/false"), { form: "compiled", mayFallBack: true });
  assert.deepEqual(await choose([], "self-extracting", "/bin/false"), { form: "self-extracting" });
  assert.deepEqual(await choose(["--form=self-extracting"], "compiled"), { form: "self-extracting" });
  assert.match((await choose([])).fallback ?? "", /DENORT_BIN/);
  await assert.rejects(choose(["--form", "compiled"]), /Cannot build the compiled form: DENORT_BIN/);
  await assert.rejects(choose(["--form", "zip"]), /Unknown form "zip"/);
});
