// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { VirtxError } from "../../../../lib/model/error.ts";
import { stagingPools, unlessPoolHangs } from "../../../../lib/vm/backups/staging.ts";
import { run } from "../../../support/run.ts";
import { SharedStorage } from "../../../support/shared_storage.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const { signal } = new AbortController();

Deno.test("a staged increment keeps its parent's data, and its own zeros", async () => {
  await using shared = await SharedStorage.create();
  const store = await shared.storage().backups(), vm = numberedUuid(1), bytes = 1 << 20;
  const io = (file: string, ...commands: string[]) =>
    run("qemu-io", "-f", "qcow2", ...commands.flatMap((one) => ["-c", one]), file);
  const backUp = async (name: string, parent: string | undefined, ...writes: string[]): Promise<string> => {
    const image = await store.createImage({ pool: "/vms", vm, name }, 0, bytes, parent);
    const stage = await store.createStage("/vms", vm, 0, bytes, false);
    await io(stage, ...writes);
    await store.unstage(stage, image, parent !== undefined, signal);
    await store.discardStages(vm, ["/vms", "/vms/ds/../.."]);
    await assert.rejects(Deno.stat(stage), Deno.errors.NotFound);
    return image;
  };
  const full = await backUp("20260101-000000", undefined, "write -P 1 0 1M");
  const next = await backUp(
    "20260102-000000",
    full,
    "write -z 64k 64k",
    "write -P 0 128k 64k",
    "write -P 2 256k 64k",
  );
  await io(
    next,
    "read -P 1 0 64k",
    "read -P 0 64k 128k",
    "read -P 1 192k 64k",
    "read -P 2 256k 64k",
    "read -P 1 320k 704k",
  );
  await io(full, "read -P 1 0 1M");
});

Deno.test("staging never fills a pool", async () => {
  let free = 100;
  const warnings: string[] = [];
  const staging = await stagingPools(
    [{ pool: "a", mib: 50 }, { pool: "b", mib: 30 }, { pool: "b", mib: 30 }],
    (mib) => mib <= free ? Promise.resolve() : Promise.reject(new VirtxError("no_space", "full")),
    (text) => warnings.push(text),
  );
  assert.deepEqual([staging.has("a"), staging.has("b")], [true, false]);
  assert.match(warnings.join(), /cannot be staged in b: full$/);
  free = 50;
  await staging.requireReserve();
  free = 24;
  await assert.rejects(staging.requireReserve(), { code: "no_space" });
});

Deno.test("a backup outlasts short hangs of its pool, and is aborted by a long one", async () => {
  let looks = 0, given: AbortSignal | undefined;
  const store = {
    probe: () => Promise.resolve({ answering: [], hung: [8, 16].includes(++looks) ? [] : ["p"] }),
  };
  const stuck = (signal: AbortSignal) => new Promise(() => given = signal);
  await assert.rejects(unlessPoolHangs(store, "p", signal, stuck, 1), /pool p has stopped answering/);
  assert.deepEqual([looks, given?.aborted], [26, true]);
});
