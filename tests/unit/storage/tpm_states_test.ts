// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TpmStates } from "../../../lib/storage/tpm_states.ts";
import { SharedStorage } from "../../support/shared_storage.ts";

const TPM = { vm: "00000000-0000-4000-8000-000000000001", version: "2.0" } as const;

Deno.test("TPM state follows its VM, and a fenced host cannot roll it back", async () => {
  await using shared = await SharedStorage.create();
  const host = (name: string) => new TpmStates(shared.tree, name, `${shared.root}/${name}`);
  const [a, b, c] = [host("a"), host("b"), host("c")];
  const write = (at: TpmStates, text: string) => at.install(TPM, new TextEncoder().encode(text));
  const fetched = async (at: TpmStates, when: "arriving" | "missing" = "arriving") => {
    await at.fetch(TPM, when);
    return await Deno.readTextFile(at.path(TPM));
  };
  await write(a, "one");
  await a.publish(TPM);
  await write(a, "not mirrored yet");
  assert.equal(await fetched(a), "not mirrored yet");
  await a.publish(TPM, async () => { // it stalls right after its check
    assert.equal(await fetched(b), "one");
    await write(b, "two");
    return await b.publish(TPM);
  });
  assert.equal(await a.publish(TPM, () => Promise.resolve(false)), false);
  assert.equal(await fetched(c), "two");
  assert.deepEqual([await c.isMirroredBy("a", TPM), await c.isMirroredBy("b", TPM)], [false, true]);
  assert.equal(await fetched(a, "missing"), "not mirrored yet");
  assert.equal(await fetched(a), "two");
  const home = `${shared.root}/a/${TPM.vm}`;
  const kept = [...Deno.readDirSync(home)].filter(({ isFile }) => isFile);
  assert.ok(kept.some(({ name }) => Deno.readTextFileSync(`${home}/${name}`) === "not mirrored yet"));

  await Deno.truncate(b.path(TPM)); // by a power failure
  await b.publish(TPM);
  assert.equal(await fetched(b, "missing"), "two");
  await b.retire(TPM, "now");
  assert.equal(await host("d").read(TPM), undefined);
});
