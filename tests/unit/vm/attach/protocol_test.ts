// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { DRY_RUN, type Mode } from "../../../../lib/model/dry_run.ts";
import { attach, type Attachment } from "../../../../lib/vm/attach/protocol.ts";

async function calls(mode: Mode, refusing?: string): Promise<string> {
  const made: string[] = [];
  const step = (name: string): Attachment => ({
    check: () => name === refusing ? Promise.reject(new Error("refused")) : made.push(`check ${name}`),
    acquire: () => Promise.resolve(made.push(`acquire ${name}`)),
    hold: (rest) => rest().finally(() => made.push(`release ${name}`)),
  });
  await attach([step("a"), step("b")], mode).catch((error) => made.push(error.message));
  return made.join(", ");
}

Deno.test("steps acquire in order, and release in reverse, also after a refusal", async () => {
  assert.equal(await calls({}), "check a, acquire a, check b, acquire b, release b, release a");
  assert.equal(await calls({}, "b"), "check a, acquire a, release a, refused");
});

Deno.test("a dry run makes the same checks, and acquires nothing", async () => {
  assert.equal(await calls(DRY_RUN), "check a, check b");
  assert.equal(await calls(DRY_RUN, "b"), "check a, refused");
});
